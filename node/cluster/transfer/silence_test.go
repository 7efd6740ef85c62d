package transfer

import (
	"context"
	"encoding/binary"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/node/cluster/peer"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
)

// callFunc is a Cluster of two nodes.
type callFunc func(ctx context.Context, to string, request []byte, f func([]byte) error) error

func (callFunc) Peers() []peer.Address {
	return []peer.Address{{NodeID: "1", Address: "far"}, {NodeID: "2", Address: "off"}}
}

func (c callFunc) Call(ctx context.Context, a peer.Address, _ peer.Kind, request []byte,
	f func([]byte) error) error {
	return c(ctx, a.Address, request, f)
}

func TestATransferEndsOnlyOnSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pieces = 1000
		cluster := callFunc(func(ctx context.Context, _ string, _ []byte,
			f func([]byte) error) error {
			for range pieces {
				if retry.Sleep(ctx, silenceTimeout-time.Second) == nil {
					fixture.Check(t, f([]byte{1}))
				}
			}
			<-ctx.Done()
			return context.Cause(ctx)
		})
		o, received := &PeerSource{Cluster: cluster, known: cluster.Peers()}, 0
		err := o.Fetch(t.Context(), snapshots.Offer{From: "far"}, 0, func([]byte) error {
			received++
			return nil
		})
		fixture.Fails(t, err, (&silence.Error{After: silenceTimeout}).Error())
		fixture.Equal(t, received, pieces)
	})
}

// Each search for snapshots shuffles the nodes, as in each attempt of a prefetch.
func TestASilentNodeIsAskedLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := map[string]int{}
		isOff := map[string]bool{"off": true}
		o := &PeerSource{Cluster: callFunc(func(ctx context.Context, to string, _ []byte,
			f func([]byte) error) error {
			if isOff[to] {
				<-ctx.Done()
				return context.Cause(ctx)
			}
			return f([]byte("{}"))
		})}
		ask := func() {
			_, _ = o.Offers(t.Context(), 1) // it reports the silent node
			fixture.Check(t, o.callNext(t.Context(), func(a peer.Address) error {
				asked[a.Address]++
				return nil
			}))
		}
		for range 50 {
			ask()
		}
		fixture.Equal(t, asked["off"], 0, "requests to the silent node")
		isOff["far"] = true
		ask() // if all are silent, one is asked anyway
		clear(isOff)
		clear(asked)
		time.Sleep(silentPeerBackoff)
		for range 50 {
			ask()
		}
		fixture.Equal(t, len(asked), 2, "nodes that are asked once both are back")
	})
}

// The first call to the far node takes four seconds, and the prefetch then waits for a minute.
func TestReportsReachAFarNodeBesideASilentOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var held ledger.Seqno
		var heard time.Time
		delay := 4 * time.Second
		cluster := callFunc(func(ctx context.Context, to string, req []byte,
			_ func([]byte) error) error {
			if to == "off" {
				<-ctx.Done()
			} else if retry.Sleep(ctx, delay) == nil {
				mu.Lock()
				defer mu.Unlock()
				held, heard = binary.LittleEndian.Uint64(req), time.Now()
				delay = 300 * time.Millisecond
			}
			return ctx.Err()
		})
		expect := func(want ledger.Seqno, fresh bool) {
			t.Helper()
			time.Sleep(time.Minute)
			mu.Lock()
			defer mu.Unlock()
			fixture.Equal(t, held, want)
			fixture.Equal(t, time.Since(heard) < 2*time.Second, fresh)
		}
		r := &reporter{cluster: cluster, wake: map[peer.Address]chan struct{}{}}
		r.report(t.Context(), cluster.Peers(), 7)
		r.report(t.Context(), cluster.Peers(), 8)
		expect(8, true)
		r.report(t.Context(), nil, 8)
		expect(8, false)
		r.running.Wait()
	})
}
