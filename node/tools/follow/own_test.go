package follow

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/tools/operate/ownnode"
	"concordat/node/tools/recover/backup"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// organisationAt returns one whose folder has a node with a published address.
func organisationAt(t *testing.T, published string) Organisation {
	return Organisation{Dir: fixture.Tree(t, t.TempDir(), map[string]string{
		ownnode.ConfigFile: fmt.Sprintf(`{"network": {
			"node_to_node_interface": {"bind_address": "127.0.0.1:0"},
			"rpc_interfaces": {"a": {"bind_address": %q}}},
			"command": {"type": "Join", "join": {"target_rpc_address": "127.0.0.1:1"}}}`, published),
	})}
}

// The other node has each signature three seconds earlier, and is the first source.
func TestTheOwnNodeIsRead(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	organisation := organisationAt(t, "127.0.0.1:2")
	synctest.Test(t, func(t *testing.T) {
		own, other := r.node("https://127.0.0.1:2").upTo(1), r.node("other").upTo(1)
		var reads atomic.Int64
		served := r.node("served").upTo(1)
		other.respond = func(ctx context.Context, from ledger.Seqno) ([]byte, error) {
			reads.Add(1)
			return served.Entries(ctx, from, 0)
		}
		o := r.options(t, other, own)
		o.Organisation = organisation
		f := openFollower(t, o)
		runInBackground(t, f.Run)
		last := len(r.signs) - 1
		for i := range last {
			served.upTo(i + 1)
			other.upTo(i + 1)
			time.Sleep(3 * time.Second)
			if i > 0 {
				fixture.Equal(t, f.Head().ID, r.signs[i-1])
			}
			own.upTo(i + 1)
			awaitHead(t, f, r.signs[i], time.Second)
		}
		if n := reads.Load(); n > int64(last) { // those of comparisons
			t.Errorf("the other node had %d requests for entries", n)
		}
		served.upTo(last + 1) // the own node hides this one
		other.upTo(last + 1)
		awaitHead(t, f, r.end(), 25*time.Second)
		r.checkCopy(t, f)
	})
}

// serveRecording runs a node, and returns it with the bytes of entries that it has sent.
func serveRecording(t *testing.T, r *recording) (*Node, *atomic.Int64) {
	service, sent := pki.Service(t, keys.ValidForDays(time.Now(), 1)), new(atomic.Int64)
	edges := witness.LedgerEdges(func(from ledger.Seqno, use func(*ledger.Entry) error) error {
		for _, raw := range r.entries[from-1:] {
			if err := use(fixture.Must(ledger.ParseEntry(raw))(t)); err != nil {
				return err
			}
		}
		return nil
	})
	s := pki.Host(t, "node", service).Serve(t, func(w http.ResponseWriter, q *http.Request) {
		seqno, _ := strconv.ParseUint(q.FormValue("since")+q.FormValue("seqno"), 10, 64)
		switch q.URL.Path {
		case "/node/commit", "/node/network":
			fmt.Fprintf(w, `{"transaction_id":%q}`, r.end().String())
		case "/node/service/edge":
			fixture.Check(t, json.NewEncoder(w).Encode(fixture.Must(edges(seqno))(t)))
		case "/node/ledger_entries":
			n, _ := w.Write(bytes.Join(r.entries[seqno-1:r.end().Seqno], nil))
			sent.Add(int64(n))
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	})
	n := fixture.Must(NewNode(s.URL, service.PEM))(t)
	t.Cleanup(n.Close)
	return n, sent
}

func TestOtherNodesAreComparedByTheirRoots(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	other, fromOther := serveRecording(t, r)
	fork, _ := serveRecording(t, loadRecording(t, "trio_log"))
	own, fromOwn := serveRecording(t, r)
	o := r.options(t, other, fork, own)
	o.Organisation = organisationAt(t, strings.TrimPrefix(own.String(), "https://"))
	f := openFollower(t, o)
	fixture.Fails(t, f.CatchUp(t.Context()), ErrRefused)
	r.checkCopy(t, f)
	fixture.Equal(t, fromOwn.Load(), int64(len(bytes.Join(r.entries[:r.end().Seqno], nil))))
	fixture.Equal(t, fromOther.Load(), 0)
	fixture.Equal(t, sourceFaultKind(f, other.String()), "")
	fixture.Equal(t, sourceFaultKind(f, fork.String()), Differs)
}

// slowNode sends an entry at a time, each of which takes half a minute. Every third request fails.
type slowNode struct {
	*mockNode
	requests int
	sent     map[ledger.Seqno]int
}

func (n *slowNode) resume(ctx context.Context, t *backup.Transfer, from ledger.Seqno,
	limit int) ([]byte, error) {
	if n.requests++; n.requests%3 == 0 || from > n.signs[n.signatures.Load()-1].Seqno {
		return nil, errors.New("connection reset")
	}
	for range 30 {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Second):
			t.OnBytes(50_000)
		}
	}
	n.sent[from]++
	return n.entries[from-1], nil
}

func TestASlowReadGoesOnAndShowsProgress(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	synctest.Test(t, func(t *testing.T) {
		node := &slowNode{mockNode: r.node("slow").upTo(4), sent: map[ledger.Seqno]int{}}
		var said atomic.Pointer[string]
		o := r.options(t, node)
		o.OnTransfer = func(text string) { said.Store(&text) }
		f := openFollower(t, o)
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- f.Run(ctx) }()
		awaitHead(t, f, r.signs[3], time.Hour)
		stop()
		fixture.Check(t, <-done)
		fixture.Contains(t, *said.Load(), "fetching the ledger from slow at 50 kB/s")
		for seqno, times := range node.sent {
			fixture.Equal(t, times, 1, seqno)
		}
	})
}
