package recoverytx_test

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/recovered"
)

// recorded is the ledger of a CCF service, one entry after the other.
type recorded struct {
	*testing.T
	dir     string
	entries []*ledger.Entry
	secrets *recovered.Secrets
	store   *kv.Store
	root    ledger.Digest // the last signed one
	last    ledger.TxID   // the transaction that signed it
	seen    int           // recoveries that the test has checked
}

// recoveries calls f for every recorded service, with a state to be filled.
func recoveries(t *testing.T, f func(r *recorded)) {
	seen := 0
	for _, dir := range append(fixture.Glob(t, "ccf-services/*/ledger"),
		fixture.Glob(t, "ccf-ledgers/*/ledger")...) {
		t.Run(filepath.Base(filepath.Dir(dir)), func(t *testing.T) {
			r := open(t, filepath.Dir(dir))
			f(r)
			seen += r.seen
		})
	}
	if seen < 7 && !t.Failed() {
		t.Errorf("only %d recorded recoveries were seen", seen)
	}
}

func open(t *testing.T, service string) *recorded {
	t.Helper()
	r := &recorded{T: t, dir: service, store: kv.New(kv.NewMemBase(),
		kv.Options{CacheBytes: kv.MinCacheBytes})}
	t.Cleanup(func() { _ = r.store.Close() })
	d := fixture.Must(chunk.OpenDir(filepath.Join(service, "ledger")))(t)
	fixture.Check(t, d.Entries(func(_ ledger.Seqno, b []byte) error {
		e, err := ledger.ParseEntry(bytes.Clone(b))
		r.entries = append(r.entries, e)
		return err
	}))
	r.secrets = recovered.Open(t, service, r.entries)
	return r
}

// replay calls f for every entry, with the state before it.
func (r *recorded) replay(f func(tx *kv.Tx, e *ledger.Entry)) {
	r.Helper()
	for _, e := range r.entries {
		tx := r.store.Begin()
		f(tx, e)
		tx.Release()
		r.store.Apply(e.ID(), e.Public.Writes)
		var s tables.Signature
		if recovered.Row(r.T, e, tables.SignaturesTable, &s) {
			r.last = e.ID()
			copy(r.root[:], fixture.Must(hex.DecodeString(s.Root))(r))
		}
	}
}

func row[V any](t *testing.T, e *ledger.Entry, table, key string) (v V, ok bool) {
	t.Helper()
	m, _ := e.Public.Writes.Map(table)
	for _, w := range m.Writes {
		if string(w.Key) == key {
			fixture.Decode(t, w.Value, &v)
			return v, true
		}
	}
	return v, false
}

// Writes the first entry of every recovered service again, from the knowledge of its node. The
// bytes must be the same.
func TestCreateAsRecorded(t *testing.T) {
	recoveries(t, func(r *recorded) {
		r.replay(func(tx *kv.Tx, e *ledger.Entry) {
			info, ok := row[tables.ServiceInfo](r.T, e, tables.ServiceInfoTable, string(tables.Z8))
			if !ok || info.Status != tables.ServiceRecovering {
				return
			}
			r.seen++
			r.checkCreate(tx, e, info)
		})
	})
}

func (r *recorded) checkCreate(tx *kv.Tx, e *ledger.Entry, info tables.ServiceInfo) {
	r.Helper()
	c := recoverytx.Create{
		ServiceCert: info.Cert, ServiceData: info.ServiceData, Last: r.last, Root: r.root,
		Trust: trustOf(r.T, e),
	}
	certs, _ := e.Public.Writes.Map(tables.NodesEndorsedCerts)
	for _, w := range certs.Writes {
		c.NodeID, c.EndorsedCert = string(w.Key), string(w.Value)
	}
	c.Node, _ = row[tables.NodeInfo](r.T, e, tables.NodesInfo, c.NodeID)
	fixture.Equal(r, c.ID(), e.ID(), "the id of the entry")
	pending := r.nodes(tx, tables.NodePending)
	fixture.Check(r, c.Write(tx))
	want := r.asWritten(e.Public.Writes, info)
	for id := range pending {
		want = drop(want, tables.NodesInfo, id)
	}
	equal(r.T, e.ID(), tx.WriteSet(), want)
}

func (r *recorded) nodes(tx *kv.Tx, status tables.NodeStatus) map[string]bool {
	found := map[string]bool{}
	fixture.Check(r, tables.Nodes.Each(tx, func(id string, n tables.NodeInfo) bool {
		if n.Status == status {
			found[id] = true
		}
		return true
	}))
	return found
}

// asWritten removes the differences between old and new releases.
func (r *recorded) asWritten(ws ledger.WriteSet,
	info tables.ServiceInfo) ledger.WriteSet {
	var out ledger.WriteSet
	for _, m := range ws {
		c := ledger.MapWrites{Name: m.Name, Removes: m.Removes}
		for _, w := range m.Writes {
			if m.Name == tables.ServiceInfoTable && *info.PreviousServiceIdentityVersion == 18 {
				// Releases of that time counted every change of the service's row.
				first := uint64(1)
				info.PreviousServiceIdentityVersion = &first
				w.Value = marshal(r.T, info)
			}
			c.Writes = append(c.Writes, w)
		}
		out = append(out, c)
	}
	return out
}

func drop(ws ledger.WriteSet, table, key string) ledger.WriteSet {
	for i := range ws {
		if ws[i].Name != table {
			continue
		}
		ws[i].Writes = slices.DeleteFunc(ws[i].Writes, func(w ledger.Write) bool {
			return string(w.Key) == key
		})
		ws[i].Removes = append(ws[i].Removes, []byte(key))
	}
	return ws
}

func trustOf(t *testing.T, e *ledger.Entry) (trust governance.Trust) {
	t.Helper()
	if m, ok := e.Public.Writes.Map(tables.NodesVirtualMeasurements); ok {
		trust.VirtualMeasurement = string(m.Writes[0].Key)
	}
	if m, ok := e.Public.Writes.Map(tables.NodesVirtualHostData); ok {
		trust.VirtualHostData = string(m.Writes[0].Key)
	}
	return trust
}

func equal(t *testing.T, id ledger.TxID, got, want ledger.WriteSet) {
	t.Helper()
	for _, m := range want {
		if m.Name == tables.NodesCodeIDs {
			continue // old platforms
		}
		g, _ := got.Map(m.Name)
		fixture.SlicesEqual(t, ledger.AppendMaps(nil, ledger.WriteSet{g}, true),
			ledger.AppendMaps(nil, ledger.WriteSet{m}, true), id, m.Name, g, m)
	}
	for _, m := range got {
		if _, ok := want.Map(m.Name); !ok {
			t.Errorf("%v: %s is written", id, m.Name)
		}
	}
}

// Submits the members' shares of every recorded service again, at the entry where CCF unsealed the
// secrets. The result must be the same secrets, and all of them.
func TestUnsealAsRecorded(t *testing.T) {
	recoveries(t, func(r *recorded) {
		r.replay(func(tx *kv.Tx, e *ledger.Entry) {
			parts, ok := row[map[string][]tables.NodeSecret](r.T, e,
				tables.EncryptedSecretsTable, string(tables.Z8))
			if !ok || len(parts) == 0 {
				return
			}
			for _, part := range parts {
				if part[0].Version == nil {
					return // a rekey
				}
				r.seen++
				r.checkUnseal(tx, part)
				return
			}
		})
		tx := r.store.Begin()
		defer tx.Release()
		links := r.unseal(tx, r.secrets.Reshares[len(r.secrets.Reshares)-1])
		if got, want := starts(links), r.secrets.Starts(); !slices.Equal(got, want) {
			r.Errorf("the end of the ledger leads to the secrets from %v, the service had %v",
				got, want)
		}
		r.checkSecrets(links)
	})
}

// Checks the last signature before each recorded recovery with the newest secret of its time.
// Somebody with the signing keys but without the secret cannot make one that passes. A genuine one
// of another ledger does not pass either.
func TestVerifyLastSignature(t *testing.T) {
	recoveries(t, func(r *recorded) {
		r.replay(func(tx *kv.Tx, e *ledger.Entry) {
			if info, ok := row[tables.ServiceInfo](r.T, e, tables.ServiceInfoTable,
				string(tables.Z8)); ok && info.Status == tables.ServiceRecovering {
				r.seen++
				r.checkGenuine(tx, r.entries[r.last.Seqno-1])
			}
		})
	})
}

// checkGenuine is called with the last signature before a recovery.
func (r *recorded) checkGenuine(tx *kv.Tx, last *ledger.Entry) {
	r.Helper()
	err := tables.PreviousRoot.Put(tx, r.root.Hex())
	key, ok := r.secrets.At(last.Seqno)
	if err != nil || !ok {
		r.Fatal(err, ok)
	}
	if err := recoverytx.VerifyLastSignature(tx, key, last.Raw); err != nil {
		r.Errorf("%v: %v", last.ID(), err)
	}
	thief := fixture.Must(secret.Generate(rand.Reader))(r)
	forged := bytes.Clone(last.Raw)
	copy(forged[ledger.HeaderSize:], thief.Seal(nil, last.IV, nil, last.PublicRaw))
	other := r.entries[0].Raw
	for what, raw := range map[string][]byte{
		"forged": forged, "no signature": other,
		"cut off": last.Raw[:len(last.Raw)-1], "nothing": nil,
	} {
		fixture.Fails(r, recoverytx.VerifyLastSignature(tx, key, raw), recoverytx.ErrForged,
			last.ID(),
			what)
	}
	tx.Map(tables.PreviousRootTable).Put(tables.Z8, marshal(r.T, ledger.Digest{1}.Hex()))
	fixture.Fails(r, recoverytx.VerifyLastSignature(tx, key, last.Raw), recoverytx.ErrForged,
		last.ID(),
		"of another ledger")
}

// entryRow reads a row that the state no longer has.
func (r *recorded) entryRow(stored ledger.Seqno) ([]byte, error) {
	if b := recovered.Cell(r.entries[stored-1], tables.HistoricalSecretTable); b != nil {
		return b, nil
	}
	return nil, errors.New("there is no such row")
}

func (r *recorded) unseal(tx *kv.Tx, shares recovered.Reshare) []secret.Link {
	r.Helper()
	parts, full := shares.Shares()
	var links []secret.Link
	for _, submitted := range [][][]byte{parts, full} {
		if len(submitted) == 0 {
			continue
		}
		links = fixture.Must(recoverytx.Unseal(tx, submitted, shares.Threshold, r.entryRow))(r)
	}
	return links
}

func (r *recorded) checkSecrets(links []secret.Link) {
	r.Helper()
	for _, l := range links {
		if s, ok := r.secrets.At(l.Start); !ok || !s.Equal(l.Secret) {
			r.Errorf("the secret from %d is not the one of the service", l.Start)
		}
	}
}

func starts(links []secret.Link) (starts []ledger.Seqno) {
	for _, l := range links {
		starts = append(starts, l.Start)
	}
	return starts
}

// checkUnseal compares the result with the secrets that CCF gave to a node.
func (r *recorded) checkUnseal(tx *kv.Tx, theirs []tables.NodeSecret) {
	r.Helper()
	at := tx.Snapshot()
	var shares recovered.Reshare
	for _, s := range r.secrets.Reshares {
		if s.Entry.Seqno <= at {
			shares = s
		}
	}
	all := r.unseal(tx, shares)
	r.checkSecrets(all)
	links := all[len(all)-len(theirs):] // a node that started from a snapshot lacked older ones
	for i, p := range theirs {
		if l := links[i]; l.Start != *p.Version ||
			*l.PreviousStored != *p.PreviousSecretStoredVersion {
			r.Errorf("at %d: secret %d is from %d, kept at %d; CCF says %d, %d", at+1, i, l.Start,
				*l.PreviousStored, *p.Version, *p.PreviousSecretStoredVersion)
		}
	}
	r.checkHand(tx, all)
}

// checkHand hands out the secrets, and checks that only trusted nodes get them.
func (r *recorded) checkHand(tx *kv.Tx, links []secret.Link) {
	r.Helper()
	trusted := r.nodes(tx, tables.NodeTrusted)
	fixture.Check(r, recoverytx.DistributeSecrets(tx, links, rand.Reader))
	got, _, err := tables.EncryptedSecrets.Get(tx)
	if err != nil || !maps.EqualFunc(got, trusted, func(part []tables.NodeSecret, _ bool) bool {
		return len(part) == len(links)
	}) {
		r.Errorf("secrets are handed to %v, %v; trusted are %v", slices.Sorted(maps.Keys(got)), err,
			slices.Sorted(maps.Keys(trusted)))
	}
}

// Opens every recorded service again. The rows must be the same, except for random numbers and the
// signatures of a key that is not published.
func TestFinishAsRecorded(t *testing.T) {
	recoveries(t, func(r *recorded) {
		r.replay(func(tx *kv.Tx, e *ledger.Entry) {
			before, _, err := tables.Service.Get(tx)
			fixture.Check(r, err)
			after, ok := row[tables.ServiceInfo](r.T, e, tables.ServiceInfoTable, string(tables.Z8))
			if ok && before.Status == tables.ServiceWaiting && after.Status == tables.ServiceOpen {
				r.seen++
				r.checkFinish(tx, e)
			}
		})
	})
}

func (r *recorded) checkFinish(tx *kv.Tx, e *ledger.Entry) {
	r.Helper()
	n, old := r.node(e)
	replaced, _, err := tables.Endorsement.Get(tx)
	fixture.Check(r, err)
	fixture.Check(r, recoverytx.Finish(tx, n, old))
	ours := &ledger.Entry{Public: ledger.Public{Writes: tx.WriteSet()}}
	for _, table := range []string{tables.ServiceInfoTable, tables.SubmittedSharesTable} {
		got, _ := ours.Public.Writes.Map(table)
		want, _ := e.Public.Writes.Map(table)
		if table == tables.ServiceInfoTable &&
			*mustRow[tables.ServiceInfo](r.T, e,
				table).PreviousServiceIdentityVersion != *mustRow[tables.ServiceInfo](r.T, ours,
				table).PreviousServiceIdentityVersion {
			continue // old releases counted every change of the row
		}
		equal(r.T, e.ID(), ledger.WriteSet{got}, ledger.WriteSet{want})
	}
	r.checkFinishSecrets(ours, e, n, old)
	r.checkFinishIdentity(ours, e, n)
	var names, theirs []string
	for _, m := range ours.Public.Writes {
		names = append(names, m.Name)
	}
	for _, m := range e.Public.Writes {
		theirs = append(theirs, m.Name)
	}
	if replaced.EpochEnd != "" { // beyond CCF, from the second recovery on
		theirs = append(theirs, tables.EarlierEndorsementsTable)
		slices.Sort(theirs)
	}
	if !slices.Equal(names, theirs) {
		r.Errorf("%v: tables %v, recorded %v", e.ID(), names, theirs)
	}
	tx.Release()
}

// node returns the node that wrote the opening entry, with another service key.
func (r *recorded) node(e *ledger.Entry) (*governance.Node, secret.Link) {
	r.Helper()
	h := mustRow[tables.HistoricalSecret](r.T, e, tables.HistoricalSecretTable)
	chain := &secret.Chain{}
	fresh, _ := r.secrets.At(*h.NextVersion)
	fixture.Check(r, chain.Add(*h.NextVersion, fresh, nil))
	key := pki.Key(r)
	past, _ := r.secrets.At(*h.NextVersion - 1)
	n := &governance.Node{ServiceKey: key, Secrets: chain,
		Rekeys: &governance.Rekeys{Secrets: chain}, Rand: rand.Reader, Now: func() time.Time {
			return time.Unix(1e9, 0)
		}}
	return n, secret.Link{Start: h.PreviousLedgerSecret.Version, Secret: past}
}

func (r *recorded) checkFinishSecrets(ours, e *ledger.Entry, n *governance.Node, old secret.Link) {
	r.Helper()
	got, want := mustRow[tables.HistoricalSecret](r.T, ours, tables.HistoricalSecretTable),
		mustRow[tables.HistoricalSecret](r.T, e, tables.HistoricalSecretTable)
	fresh, _ := n.Secrets.Latest()
	for _, p := range []*tables.PreviousSecret{
		got.PreviousLedgerSecret, want.PreviousLedgerSecret,
	} {
		plain, err := secret.OpenBlob(fresh.Secret.Bytes(), p.EncryptedData)
		if err != nil || !bytes.Equal(plain, old.Secret.Bytes()) {
			r.Errorf("%v: the old secret is not in the row: %v", e.ID(), err)
		}
		p.EncryptedData = nil
	}
	fixture.SlicesEqual(r, marshal(r.T, got), marshal(r.T, want), e.ID(), "historical secret")
	a, b := mustRow[tables.RecoveryShares](r.T, ours, tables.RecoverySharesTable),
		mustRow[tables.RecoveryShares](r.T, e, tables.RecoverySharesTable)
	if !slices.Equal(slices.Sorted(maps.Keys(a.EncryptedShares)),
		slices.Sorted(maps.Keys(b.EncryptedShares))) || a.PreviousSecretStoredVersion != nil ||
		b.PreviousSecretStoredVersion != nil {
		r.Errorf("%v: shares differ: %v, %v", e.ID(), a, b)
	}
}

func (r *recorded) checkFinishIdentity(ours, e *ledger.Entry, n *governance.Node) {
	r.Helper()
	got, want := mustRow[tables.IdentityEndorsement](r.T, ours, tables.IdentityEndorsementTable),
		mustRow[tables.IdentityEndorsement](r.T, e, tables.IdentityEndorsementTable)
	a, err := cose.ParseIdentity(got.Endorsement)
	if err == nil {
		err = a.Verify(n.ServiceKey.Public())
	}
	fixture.Check(r, err)
	b := fixture.Must(cose.ParseIdentity(want.Endorsement))(r)
	self := bytes.Equal(b.Key, want.EndorsingKey)
	if self != bytes.Equal(a.Key, got.EndorsingKey) || !self && !bytes.Equal(a.Key, b.Key) ||
		!bytes.Equal(got.EndorsingKey, n.ServiceKey.SPKI()) {
		r.Errorf("%v: another key is endorsed", e.ID())
	}
	if a.Start != b.Start || a.End != b.End || a.EndRoot != b.EndRoot {
		r.Errorf("%v: the stretch is %v to %v (%v), recorded %v to %v (%v)", e.ID(), a.Start, a.End,
			a.EndRoot, b.Start, b.End, b.EndRoot)
	}
	got.Endorsement, got.EndorsingKey, want.Endorsement, want.EndorsingKey = nil, nil, nil, nil
	fixture.SlicesEqual(r, marshal(r.T, got), marshal(r.T, want), e.ID(), "endorsement")
}

func mustRow[V any](t *testing.T, e *ledger.Entry, table string) V {
	t.Helper()
	v, ok := row[V](t, e, table, string(tables.Z8))
	if !ok {
		t.Fatalf("%v does not write %s", e.ID(), table)
	}
	return v
}

func marshal(t *testing.T, v any) []byte {
	t.Helper()
	return fixture.Must(jsondoc.Marshal(v))(t)
}
