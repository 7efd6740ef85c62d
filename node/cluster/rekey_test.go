package cluster

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// fakeSequencer is a ledger that accepts transactions, or does not.
type fakeSequencer struct {
	store     *kv.Store
	leads     atomic.Bool
	refuses   atomic.Bool
	submitted atomic.Int64
	applies   ledger.WriteSet // what a transaction writes
}

func (b *fakeSequencer) CanReplicate() bool { return b.leads.Load() }
func (b *fakeSequencer) Begin() *kv.Tx      { return b.store.Begin() }
func (b *fakeSequencer) Submit(tx *kv.Tx) (ledger.TxID, error) {
	tx.Release()
	if b.refuses.Load() {
		return ledger.TxID{}, errors.New("conflict")
	}
	b.submitted.Add(1)
	if b.applies != nil {
		b.store.Apply(ledger.TxID{View: 2, Seqno: 1}, b.applies)
	}
	return ledger.TxID{View: 2, Seqno: 9}, nil
}

// TestRekeyer: only the primary acts, when it is woken and there is a reason. A transaction that
// was not sequenced is tried again. A fault that members have to correct is logged once.
func TestRekeyer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeSequencer{store: memory.Store(t)}
		var why string
		var forbidden error
		var log bytes.Buffer
		r := NewRekeyer(func(*kv.Tx) (string, error) {
			return why, forbidden
		}, slog.New(slog.NewTextHandler(&log, nil)))
		go r.Run(t.Context(), b) // ends with the test
		step := func(what string, change func(), want int64) {
			t.Helper()
			synctest.Wait()
			change()
			r.Wake()
			synctest.Wait()
			fixture.Equal(t, b.submitted.Load(), want, what, "new secrets")
		}
		step("a backup", func() { why = "somebody left" }, 0)
		step("the primary", func() { b.leads.Store(true) }, 1)
		step("without a reason", func() { why = "" }, 1)
		step("a conflict", func() { why = "somebody left"; b.refuses.Store(true) }, 1)
		b.refuses.Store(false)
		time.Sleep(2 * rekeyRetryDelay)
		synctest.Wait()
		if b.submitted.Load() < 2 {
			t.Error("a conflict was not tried again")
		}
		count := b.submitted.Load()
		for range 3 {
			step("too few members", func() { forbidden = errors.New("too few members") }, count)
		}
		if n := strings.Count(log.String(), "cannot get one yet"); n != 1 {
			t.Errorf("members are told %d times:\n%s", n, log.String())
		}

	})
}

// An election takes back a new secret. The next primary makes one again, even if it is the same
// node. The same holds for a secret that was due while there was no primary.
func TestElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeSequencer{store: memory.Store(t)}
		b.leads.Store(true)
		renew := func(tx *kv.Tx) (why string, err error) {
			if !tx.Map("renewed").Has([]byte("k")) {
				why = "somebody left"
			}
			return why, nil
		}
		b.applies = ledger.WriteSet{{Name: "renewed", Writes: []ledger.Write{{Key: []byte("k")}}}}
		r := NewRekeyer(renew, fixture.Quiet)
		r.RegisterHooks(b.store)
		go r.Run(t.Context(), b) // ends with the test
		for want := int64(1); want <= 3; want++ {
			time.Sleep(2 * rekeyRetryDelay)
			synctest.Wait()
			if b.submitted.Load() != want {
				t.Fatalf("%d new secrets, want %d", b.submitted.Load(), want)
			}
			b.leads.Store(false)
			b.store.Rollback(0)
			synctest.Wait() // it sees that there is no primary
			b.leads.Store(true)
		}

	})
}
