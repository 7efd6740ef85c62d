package peers

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/node/tools/develop/load"
	"concordat/tests/fixture"
)

// Uses the standard library's HTTP/2 as a server. It answers like gRPC: a message, and a trailer
// with the status.
func TestCallsOfGRPC(t *testing.T) {
	t.Run("small", func(t *testing.T) { testCalls(t, strings.Repeat("v", 300)) })
	t.Run("larger than the windows", func(t *testing.T) { testCalls(t, strings.Repeat("v", 3<<20)) })
}

func testCalls(t *testing.T, value string) {
	var calls atomic.Int64
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		text, _ := protoField(b[5:], 2)
		if err != nil || r.URL.Path != "/a.B/C" ||
			r.Header.Get("content-type") != "application/grpc" ||
			string(text) != value {
			t.Errorf("the server got %s %v %.400q: %v", r.URL.Path, r.Header, b, err)
		}
		w.Header().Set("Trailer", "Grpc-Status")
		answer := appendField(nil, 1, []byte("yes"))
		_, _ = w.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(answer))),
			answer...))
		status := "0"
		if calls.Add(1)%10 == 0 {
			status = "14"
		}
		w.Header().Set("Grpc-Status", status)
	}))
	s.EnableHTTP2 = true
	s.StartTLS()
	defer s.Close()
	conn := fixture.Must(dialServer(s.Listener.Addr().String(),
		&tls.Config{
			ServerName: "127.0.0.1",
			RootCAs:    s.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs,
			NextProtos: []string{"h2"},
		}))(t)
	g := fixture.Must(newGRPC(conn))(t)
	defer g.Close()
	g.Method, g.Next = "/a.B/C", func() []byte {
		return appendField(nil, 2, []byte(value))
	}
	seen := fixture.Must(load.ClosedLoop([]load.Caller{g}, 1, 200*time.Millisecond))(t)
	if n := int(calls.Load()); len(seen.Times) == 0 || len(seen.Times)+seen.Refused != n ||
		seen.Refused != n/10 {
		t.Errorf("%d answers and %d refusals of %d calls", len(seen.Times), seen.Refused, n)
	}
	if text, _ := protoField(g.Message, 1); string(text) != "yes" {
		t.Errorf("the last answer is %q", g.Message)
	}
}

func TestRatiosAreOfTheSameRound(t *testing.T) {
	r := &Report{}
	for _, row := range []Row{
		{Round: 1, System: "a", Operation: "w", Shape: "64", PerSecond: 100, ServerCPU: 10}, {Round: 1, System: "b", Operation: "w", Shape: "64", PerSecond: 50, ServerCPU: 40},
		// a failed in this round
		{Round: 2, System: "b", Operation: "w", Shape: "64", PerSecond: 1, ServerCPU: 1},
		{Round: 3, System: "b", Operation: "w", Shape: "64", PerSecond: 100, ServerCPU: 40}, {Round: 3, System: "a", Operation: "w", Shape: "64", PerSecond: 400, ServerCPU: 10},
	} {
		row.P50, row.P99 = row.ServerCPU, row.PerSecond
		r.addRow(row)
	}
	var out strings.Builder
	r.Ratios(&out, []Ratio{{
		Name: "a / b", Over: [3]string{"a", "w", "64"}, Under: [3]string{"b", "w", "64"},
	}, {Name: "gone", Over: [3]string{"c", "w", "64"}}})
	if want := "| a / b | 4.00 (2.00–4.00) | 0.25 (0.25–0.25) | 0.25 (0.25–0.25) | 4.00 (2.00–4.00) |\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("the ratios are %s, want %s", out.String(), want)
	}
}
