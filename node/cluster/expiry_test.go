package cluster

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/consensus"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// When a certificate is committed, the self-signed one changes, too. Operators see both at once,
// and not only after the next timed check.
func TestCertificatesAreCheckedOnChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := memory.Store(t)
		key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
		var shown atomic.Pointer[string]
		show := func(from time.Time) {
			pem := fixture.Must(keys.NodeSelfCert(rand.Reader, key, "CN=Node", nil,
				keys.ValidForDays(from, 365)))(t)
			shown.Store(new(string(pem)))
		}
		cfg := &Config{
			Key: key, Ledger: func() *consensus.Replica { return nil },
			SelfSigned: func() string { return *shown.Load() },
			Now:        time.Now, Log: fixture.Quiet,
		}
		e := &ExpiryMonitor{cfg: cfg, nodes: &Nodes{
			cfg: cfg, state: state,
		}, wake: make(chan struct{}, 1)}
		e.registerHooks(state)
		show(time.Now())
		go e.WatchCertificates(t.Context()) // ends with the test
		synctest.Wait()
		if list := e.CertificateWarnings(); len(list) != 0 {
			t.Errorf("warnings of a certificate that ends in a year: %v", list)
		}
		show(time.Now().AddDate(-2, 0, 0))
		memory.Write(state, func(tx *kv.Tx) {
			tables.EndorsedCerts.Put(tx, key.ID(), []byte("a certificate"))
		})
		state.Commit(1)
		synctest.Wait()
		if list := e.CertificateWarnings(); len(list) != 1 {
			t.Errorf("a certificate that has ended was committed: %v", list)
		}
	})
}

// TestRenewalErrorIsLoggedOnce: it is tried again each minute, and a new reason is news.
func TestRenewalErrorIsLoggedOnce(t *testing.T) {
	var out bytes.Buffer
	e := &ExpiryMonitor{cfg: &Config{Log: slog.New(slog.NewTextHandler(&out, nil))}}
	a, b := errors.New("reason a"), errors.New("reason b")
	for _, err := range []error{a, a, b, nil, b} {
		e.logRenewalError(err)
	}
	if got := out.String(); strings.Count(got, "reason a") != 1 ||
		strings.Count(got, "reason b") != 2 {
		t.Error(got)
	}
}

// TestRetiredNodesArePruned: only those whose complete retirement is committed, with both rows.
func TestRetiredNodesArePruned(t *testing.T) {
	n := &Nodes{state: memory.Store(t)}
	memory.Write(n.state, func(tx *kv.Tx) {
		for id, row := range map[string]tables.NodeInfo{
			"trusted": {Status: tables.NodeTrusted}, "pending": {Status: tables.NodePending},
			"retiring": {Status: tables.NodeRetired},
			"retired":  {Status: tables.NodeRetired, RetiredCommitted: true},
		} {
			row.LedgerSecretSeqno = new(uint64(1))
			tables.EndorsedCerts.Put(tx, id, []byte("a certificate"))
			fixture.Check(t, tables.Nodes.Put(tx, id, row))
		}
	})
	fixture.DeepEqual(t, fullyRetiredIDs(n.Members()), []string{"retired"}, "completed are")
	all := []string{"trusted", "pending", "retiring", "retired", "gone"}
	memory.Write(n.state, func(tx *kv.Tx) {
		if ids, err := removeRetiredRows(tx, all, 0); err != nil || len(ids) > 0 || tx.Wrote() {
			t.Errorf("before it is committed: %v, %v", ids, err)
		}
		fixture.DeepEqual(t, fixture.Must(removeRetiredRows(tx, all, 1))(t), []string{"retired"},
			"forgotten")
	})
	tx := n.state.Begin()
	defer tx.Release()
	if keys := tables.EndorsedCerts.Keys(tx); !slices.Equal(keys,
		[]string{"pending", "retiring", "trusted"}) || len(n.Members().Members) != 3 {
		t.Errorf("certificates of %v, %d rows", keys, len(n.Members().Members))
	}
}
