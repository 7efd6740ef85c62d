//go:build integration

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/soak"
	"concordat/tests/service"
)

const (
	clients         = 64
	keys            = 7 // few enough that writes conflict all the time
	sampledReceipts = 50
)

// Lets 64 clients increment shared counters. At the end the values must equal the number of
// acknowledged increments, each acknowledged transaction must be committed, and sampled receipts
// must verify.
func TestConflictingWritersLoseNothing(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 1, App: "tests/e2e/testdata/counter", ChunkSize: "5MB",
	})
	c := s.Client(s.Nodes()[0])
	acks := incrementConcurrently(t, c, soak.Choose(8*time.Second, 30*time.Second))
	checkCounters(t, c, acks)
	checkCommitted(t, c, acks)
	checkReceipts(t, c, s.Cert(), acks)
}

// ack is one acknowledged increment.
type ack struct {
	key string
	id  ledger.TxID
}

func incrementConcurrently(t *testing.T, c *client.Client, length time.Duration) []ack {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), length)
	defer cancel()
	var mu sync.Mutex
	var acks []ack
	var failed error
	var wg sync.WaitGroup
	for n := range clients {
		wg.Go(func() {
			for i := n; ctx.Err() == nil; i++ {
				key := fmt.Sprintf("k%d", i%keys)
				a, err := c.Do(context.Background(), http.MethodPost, "/app/counter/"+key, nil, nil)
				mu.Lock()
				switch {
				case err != nil:
					failed = errors.Join(failed, err)
				case a.Status == http.StatusOK:
					acks = append(acks, ack{key, a.TxID()})
				case a.Status != http.StatusServiceUnavailable:
					// 503 is "try again": nothing was written
					failed = errors.Join(failed, a.Err())
				}
				stop := failed != nil
				mu.Unlock()
				if stop {
					return
				}
			}
		})
	}
	wg.Wait()
	fixture.Check(t, failed)
	if len(acks) < clients {
		t.Fatalf("only %d writes were acknowledged", len(acks))
	}
	t.Logf("%d writes acknowledged in %s", len(acks), length)
	return acks
}

func checkCounters(t *testing.T, c *client.Client, acks []ack) {
	t.Helper()
	want := map[string]int{}
	for _, a := range acks {
		want[a.key]++
	}
	for key, n := range want {
		var got struct{ Value, Total int }
		fixture.Check(t, c.GetJSON(t.Context(), "/app/counter/"+key, &got))
		if got.Value != n || got.Total != len(acks) {
			t.Errorf("%s is %d of %d in all, want %d of %d", key, got.Value,
				got.Total, n, len(acks))
		}
	}
}

func checkCommitted(t *testing.T, c *client.Client, acks []ack) {
	t.Helper()
	seen := map[ledger.TxID]bool{}
	var last ledger.TxID
	for _, a := range acks {
		if seen[a.id] {
			t.Fatalf("two writes were acknowledged as %s", a.id)
		}
		seen[a.id] = true
		if a.id.Seqno > last.Seqno {
			last = a.id
		}
	}
	fixture.Check(t, c.WaitCommitted(t.Context(), last))
	for _, a := range acks {
		fixture.Check(t, c.WaitCommitted(t.Context(), a.id))
	}
}

func checkReceipts(t *testing.T, c *client.Client, cert []byte, acks []ack) {
	t.Helper()
	for i := 0; i < len(acks); i += max(1, len(acks)/sampledReceipts) {
		b := fixture.Must(c.Receipt(t.Context(), acks[i].id))(t)
		// the receipt must be of this transaction
		if v, err := receipt.Verify(b, cert, receipt.Options{TxID: acks[i].id}); err != nil ||
			v.TxID != acks[i].id {
			t.Errorf("receipt of %s: %+v, %v", acks[i].id, v, err)
		}
	}
}
