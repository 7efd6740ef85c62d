package backup

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/node/client"
	"concordat/tests/fixture"
)

// openChunk returns the ledger file of a recorded service that still grew, and its first seqno.
func (s recordedService) openChunk(t *testing.T) (file string, first ledger.Seqno) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(s.ledger, "ledger_*[0-9]"))
	if err != nil || len(names) != 1 {
		t.Fatal(names, err)
	}
	fixture.Must(fmt.Sscanf(filepath.Base(names[0]), "ledger_%d", &first))(t)
	return names[0], first
}

// TestLagCountsMissingTransactions: it counts the signed transactions in the file that still grows,
// torn or not.
func TestLagCountsMissingTransactions(t *testing.T) {
	s := serviceNamed(t, "trio_log")
	want := fixture.Must(audit.Verify([]string{s.ledger}, audit.Options{ServiceCert: s.cert}))(t)
	file, first := s.openChunk(t)
	lag := Lag{Tail: fixture.Must(readTail([]string{s.ledger}, first-1))(t)}
	if lag.Last != want.LastSigned || lag.Missing != want.LastSigned.Seqno-first+1 {
		t.Errorf("the ledger reaches %s, and the lag is %+v", want.LastSigned, lag)
	}
	if age, ok := lag.Age(lag.Since.Add(time.Hour)); !ok || age != time.Hour {
		t.Errorf("after an hour the age is %s, %t", age, ok)
	}

	dir, _ := s.copyFirstChunks(t, 99)
	torn := fixture.File(t, file)
	fixture.Write(t, filepath.Join(dir, filepath.Base(file)), torn[:len(torn)-5])
	if rest, err := readTail([]string{dir}, first-1); err != nil || rest.Since != lag.Since {
		t.Errorf("a torn file: %+v, %v", rest, err)
	}
}

// TestCompleteBackupHasNoLag: its age is 0, however old it is.
func TestCompleteBackupHasNoLag(t *testing.T) {
	s := serviceNamed(t, "trio_log")
	dir, _ := s.copyFirstChunks(t, 99)
	r := fixture.Must(s.runFrom(t, dir, Dir(t.TempDir())))(t)
	if age, ok := r.Lag.Age(r.Lag.Newest.Add(time.Hour)); !ok || age != 0 || r.Lag.Missing != 0 {
		t.Errorf("age %s, %t, %+v", age, ok, r.Lag)
	}
}

// fakeRemote is a node whose answers the test provides.
func fakeRemote(t *testing.T, answer http.HandlerFunc) *Remote {
	t.Helper()
	s := httptest.NewTLSServer(answer)
	t.Cleanup(s.Close)
	c := fixture.Must(client.New(client.Options{
		URL: s.URL, ServiceCert: pem.EncodeToMemory(&pem.Block{
			Type: "CERTIFICATE", Bytes: s.Certificate().Raw,
		}),
	}))(t)
	t.Cleanup(c.Close)
	return &Remote{Client: c}
}

// TestTheLagOfANode: the node tells how far it is, and its entries since when.
func TestTheLagOfANode(t *testing.T) {
	s := serviceNamed(t, "trio_log")
	file, first := s.openChunk(t)
	want := fixture.Must(readTail([]string{s.ledger}, first-1))(t)
	r := fakeRemote(t, func(w http.ResponseWriter, q *http.Request) {
		switch q.URL.String() {
		case "/node/commit":
			fmt.Fprintf(w, `{"transaction_id":"%s"}`, want.Last)
		case "/node/network":
			fmt.Fprint(w, `{"primary_id":null}`)
		case entriesPath(first):
			_, _ = w.Write(fixture.File(t, file)[chunkHeaderSize:])
		default:
			t.Errorf("asked for %s", q.URL)
		}
	})
	if rest, err := r.TailAfter(t.Context(), first-1); err != nil || rest != want {
		t.Errorf("%+v, %v, want %+v", rest, err, want)
	}
	if rest, err := r.TailAfter(t.Context(), want.Last.Seqno); err != nil || rest != (Tail{}) {
		t.Errorf("%+v, %v, where nothing is missing", rest, err)
	}
}

// TestANodeEndsItsChunk: the run continues when the chunk is committed, and at once if the node
// refuses.
func TestANodeEndsItsChunk(t *testing.T) {
	asked, looked := 0, 0
	r := fakeRemote(t, func(w http.ResponseWriter, q *http.Request) {
		switch {
		case q.Method == http.MethodPost:
			if asked++; asked == 1 {
				w.Header().Set("retry-after", "0")
				w.WriteHeader(http.StatusTooManyRequests)
				return
			}
			w.Header().Set(client.TxIDHeader, "2.20")
			w.WriteHeader(http.StatusNoContent)
		case q.Method == http.MethodHead && looked > 0:
			w.Header().Set(chunkRoute.header, "ledger_17-21.committed")
			w.Header().Set("Content-Length", "7")
		default:
			looked++
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w,
				`{"error":{"code":"ResourceNotFound","message":"This node has no committed ledger chunk with seqno 20"}}`)
		}
	})
	for want := range 2 {
		r.EndChunk(t.Context())
		if asked != want+1 || (looked > 0) != (want > 0) {
			t.Errorf("asked %d times, looked %d", asked, looked)
		}
	}
}

// The error names the setting, not a vote that would change nothing.
func TestAnInterfaceWithoutTheFeature(t *testing.T) {
	for _, body := range []string{
		"", `{"error":{"code":"ResourceNotFound","message":"Unknown path: /ledger_chunk."}}`,
	} {
		r := fakeRemote(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, body)
		})
		_, err := r.Chunk(t.Context(), 1)
		if err == nil || errors.Is(err, ErrNotFound) ||
			!strings.Contains(err.Error(), "add LedgerChunkRead to its enabled_operator_features") {
			t.Errorf("%q: %v", body, err)
		}
	}
}
