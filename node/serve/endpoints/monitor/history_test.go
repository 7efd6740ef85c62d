package monitor

import (
	"context"
	"io"
	"log/slog"
	"reflect"
	"testing"
	"time"

	"concordat/node/host/metrics"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// TestHistory: each moment has what came since the one before, and a node without a ledger has some
// too.
func TestHistory(t *testing.T) {
	var answers metrics.Answers
	var l frontend.Ledger
	now := int64(1000)
	r := &Recorder{
		Connections: func() int64 { return 4 },
		FrontendMetrics: func() frontend.Metrics {
			return frontend.Metrics{Answers: map[string]*metrics.Answers{"app": &answers}}
		},
		Ledger: func() frontend.Ledger { return l },
		Now:    func() time.Time { return time.Unix(now, 0) },
	}
	r.recordSample()
	l, now = newMemLedger(t), now+10
	answers.Add(200, time.Millisecond)
	answers.Add(200, time.Millisecond)
	answers.Add(500, time.Second)
	r.recordSample()
	front := fixture.Must(frontend.New(frontend.Config{
		Actors: []frontend.Actor{{Name: "app", Endpoints: []frontend.Endpoint{{
			Verb: "GET", Path: "/history", Mode: frontend.NoTx, Handler: r.ServeHistory,
		}}}},
		Ledger: func() frontend.Ledger { return l },
		Log:    slog.New(slog.NewTextHandler(io.Discard, nil)),
	}))(t)
	ask := func(query string) (status int, body []byte) {
		var resp server.Response
		resp.Reset()
		front.Handle(context.Background(), server.NewSession(&server.Interface{}, "", nil),
			&server.Request{Method: "GET", Target: "/app/history" + query, Proto: "HTTP/1.1"}, &resp)
		return resp.Status, resp.Body
	}
	var got historyColumns
	_, body := ask("")
	fixture.Decode(t, body, &got)
	for _, m := range got.Memory {
		if m == 0 {
			t.Error("the node has no memory")
		}
	}
	got.Memory = nil
	want := historyColumns{
		At: []int64{1000, 1010}, Committed: []uint64{0, 1}, Uncommitted: []uint32{0, 0},
		Connections: []uint32{4, 4}, Answers: map[string][]uint32{
			"2xx": {0, 2}, "3xx": {0, 0}, "4xx": {0, 0}, "5xx": {0, 1},
		}, Middle: []float32{0, 0.001024}, Slow: []float32{0, 1.048576},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	_, body = ask("?since=1000")
	fixture.Decode(t, body, &got)
	if len(got.At) != 1 || got.At[0] != 1010 {
		t.Errorf("since 1000: %s", body)
	}
	if status, body := ask("?since=today"); status != 400 {
		t.Errorf("since=today: %d %s", status, body)
	}
}
