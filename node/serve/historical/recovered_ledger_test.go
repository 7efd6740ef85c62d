package historical_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/node/serve/historical"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/recovered"
)

// recoveredLedger is a recorded ledger of CCF, continued by a service of this project that
// recovered it.
type recoveredLedger struct {
	*testing.T
	dir     string
	raw     [][]byte
	entries []*ledger.Entry
	// recorded is the last seqno of the recorded ledger, a signature transaction.
	recorded ledger.Seqno
	secrets  *recovered.Secrets
	fresh    *secret.Secret
	state    *kv.Store
	service  keys.Issuer
	cert     []byte // PEM of the service
	damage   func(raw []byte, s ledger.Seqno) []byte

	node         *keys.PrivateKey
	nodeCert     []byte
	tree         merkle.Frontier // over all entries
	peaks        merkle.Frontier // of those before the last signature transaction
	leaves       []ledger.Digest // since
	from         ledger.Seqno
	lastRoot     ledger.Digest
	reads        []ledger.Seqno
	chain        *secret.Chain
	newestSealed ledger.Seqno
}

// recordedLedgerDirs returns the folders of the recorded ledgers.
func recordedLedgerDirs(t *testing.T) (dirs []string) {
	for _, dir := range append(fixture.Glob(t, "ccf-services/*/ledger"),
		fixture.Glob(t, "ccf-ledgers/*/ledger")...) {
		dirs = append(dirs, filepath.Dir(dir))
	}
	return dirs
}

// loadRecorded reads a recorded ledger up to its last signature transaction.
func loadRecorded(t *testing.T, dir string) *recoveredLedger {
	t.Helper()
	s := &recoveredLedger{
		T: t, dir: dir, state: kv.New(kv.NewMemBase(), kv.Options{CacheBytes: kv.MinCacheBytes}),
		tree:   merkle.New(),
		leaves: []ledger.Digest{{}}, chain: &secret.Chain{},
	}
	t.Cleanup(func() { _ = s.state.Close() })
	d := fixture.Must(chunk.OpenDir(filepath.Join(dir, "ledger")))(t)
	var all []*ledger.Entry
	var raws [][]byte
	fixture.Check(t, d.Entries(func(_ ledger.Seqno, b []byte) error {
		raw := bytes.Clone(b)
		e, err := ledger.ParseEntry(raw)
		all, raws = append(all, e), append(raws, raw)
		if err == nil && receipt.IsSignature(e.Public.Writes) {
			s.recorded = e.Seqno
		}
		return err
	}))
	s.secrets = recovered.Open(t, dir, all)
	for i, e := range all[:s.recorded] {
		s.appendEntry(raws[i], e)
	}
	return s
}

// appendEntry appends an entry to the ledger and applies its public part.
func (s *recoveredLedger) appendEntry(raw []byte, e *ledger.Entry) {
	s.raw, s.entries = append(s.raw, raw), append(s.entries, e)
	if receipt.IsSignature(e.Public.Writes) {
		s.lastRoot = s.tree.Root()
		s.peaks, s.leaves, s.from = s.tree, nil, e.Seqno
	}
	if _, ok := e.Public.Writes.Single(tables.HistoricalSecretTable); ok {
		s.newestSealed = e.Seqno
	}
	s.leaves = append(s.leaves, e.Leaf())
	s.tree.Append(e.Leaf())
	s.state.Apply(e.ID(), e.Public.Writes)
}

// last returns the id of the newest entry.
func (s *recoveredLedger) last() ledger.TxID { return s.entries[len(s.entries)-1].ID() }

// add writes the next entry under the current ledger secret.
func (s *recoveredLedger) add(view ledger.View, ws ledger.WriteSet) ledger.TxID {
	s.Helper()
	id := ledger.TxID{View: view, Seqno: s.last().Seqno + 1}
	slices.SortFunc(ws, func(a, b ledger.MapWrites) int { return strings.Compare(a.Name, b.Name) })
	raw, _, _, err := ledger.AppendEntry(nil, id, 0, ledger.Digest{}, ws, s.fresh)
	fixture.Check(s, err)
	s.appendEntry(raw, fixture.Must(ledger.ParseEntry(raw))(s))
	return id
}

func row(t testing.TB, table string, v any) ledger.MapWrites {
	t.Helper()
	return ledger.MapWrites{Name: table, Writes: []ledger.Write{{
		Key: tables.Z8, Value: fixture.Encode(t, v),
	}}}
}

// sign writes a signature transaction.
func (s *recoveredLedger) sign(view ledger.View) {
	s.Helper()
	id, root := ledger.TxID{View: view, Seqno: s.last().Seqno + 1}, s.tree.Root()
	der := fixture.Must(s.node.SignDigestDER(rand.Reader, root[:]))(s)
	signature := fixture.Must(cose.SignRoot(rand.Reader, s.service.Key,
		cose.RootHeader{IssuedAt: 1, TxID: id}, root))(s)
	own := &receipt.NodeSignature{
		Cert: string(s.nodeCert), NodeID: s.node.ID(), Root: root, TxID: id, Signature: der,
	}
	one := func(table string, v []byte) ledger.MapWrites {
		return ledger.MapWrites{Name: table, Writes: []ledger.Write{{Key: tables.Z8, Value: v}}}
	}
	s.add(view, ledger.WriteSet{
		one(receipt.COSESignaturesTable, receipt.MarshalCOSERow(signature)),
		one(receipt.SignaturesTable, own.Marshal()),
		one(receipt.TreeTable, merkle.MarshalTable(s.from, s.peaks, s.leaves)),
	})
}

// recover continues the ledger with a service in recovery.
func (s *recoveredLedger) recover() (before tables.ServiceInfo, created ledger.TxID) {
	s.Helper()
	last := s.last()
	view := last.View + 2
	w := keys.ValidForDays(time.Date(2026, 11, 24, 0, 0, 0, 0, time.UTC), 30)
	service := pki.Service(s, w)
	s.service, s.cert, s.node = service.Issuer, service.PEM, pki.Key(s)
	s.nodeCert = service.Endorse(s, s.node, w).PEM
	s.fresh = fixture.Must(secret.Generate(rand.Reader))(s)
	tx := s.state.Begin()
	defer tx.Release()
	before, _, err := tables.Service.Get(tx)
	fixture.Check(s, err)
	previous := ledger.Seqno(1)
	if id, err := ledger.ParseTxID(before.CurrentServiceCreateTxID); err == nil {
		previous = id.Seqno
	}
	created = ledger.TxID{View: view, Seqno: last.Seqno + 1}
	info := tables.ServiceInfo{
		Cert: string(s.cert), CurrentServiceCreateTxID: created.String(),
		PreviousServiceIdentityVersion: &previous, RecoveryCount: new(uint64(1)),
		Status: tables.ServiceRecovering,
	}
	root := s.lastRoot
	s.add(view, ledger.WriteSet{
		row(s, tables.PreviousServiceIdentityTable, before.Cert),
		row(s, tables.ServiceInfoTable, info),
		row(s, "public:ccf.internal.previous_service_last_signed_root", root.Hex()),
	})
	s.sign(view)
	return info, created
}

// open ends a recovery: the service endorses the one before it, and stores that one's ledger secret
// under its own.
func (s *recoveredLedger) open(info tables.ServiceInfo, created ledger.TxID) {
	s.Helper()
	old, _ := s.secrets.Latest()
	tx := s.state.Begin()
	defer tx.Release()
	was, known, err := tables.Endorsement.Get(tx)
	fixture.Check(s, err)
	end := ledger.TxID{View: created.View - 2, Seqno: created.Seqno - 1}
	row1 := tables.IdentityEndorsement{
		EndorsingKey: s.service.Key.SPKI(), EpochBegin: created.String(),
	}
	id := cose.Identity{IssuedAt: 1, Start: created, Key: row1.EndorsingKey}
	if known {
		id = cose.Identity{
			IssuedAt: 1, Start: fixture.Must(ledger.ParseTxID(was.EpochBegin))(s), End: end,
			EndRoot: s.rootAt(end.Seqno), Key: was.EndorsingKey,
		}
		if was.EpochEnd != "" {
			e := fixture.Must(ledger.ParseTxID(was.EpochEnd))(s)
			id.Start = ledger.TxID{View: e.View + 2, Seqno: e.Seqno + 1}
		}
		at, _ := tx.Map(tables.IdentityEndorsementTable).Version(tables.Z8)
		row1.EpochBegin, row1.EpochEnd, row1.PreviousVersion = id.Start.String(), end.String(), &at
	}
	row1.Endorsement = fixture.Must(cose.SignIdentity(rand.Reader, s.service.Key, id))(s)
	info.Status = tables.ServiceOpen
	next := created.Seqno
	stored := s.newestSealed
	sealed := &tables.PreviousSecret{EncryptedData: secret.SealBlob(s.fresh.Bytes(),
		make([]byte, ledger.IVSize), old.Secret.Bytes()), Version: old.Start}
	if stored != 0 {
		sealed.PreviousSecretStoredVersion = &stored
	}
	s.add(created.View, ledger.WriteSet{
		row(s, tables.ServiceInfoTable, info),
		row(s, tables.HistoricalSecretTable,
			tables.HistoricalSecret{NextVersion: &next, PreviousLedgerSecret: sealed}),
		row(s, tables.IdentityEndorsementTable, row1),
	})
	s.add(created.View, ledger.WriteSet{{
		Name: "records", Writes: []ledger.Write{{Key: []byte("new"), Value: []byte("value")}},
	}})
	s.sign(created.View)
	fixture.Check(s, s.chain.Add(created.Seqno, s.fresh, nil))
}

// rootAt returns the root that the signature transaction at a seqno signed.
func (s *recoveredLedger) rootAt(seqno ledger.Seqno) ledger.Digest {
	s.Helper()
	return fixture.Must(receipt.ParseCovering(s.entries[seqno-1].Public.Writes))(s).Node.Root
}

// ReadEntry implements history.Source.
func (s *recoveredLedger) ReadEntry(at ledger.Seqno) ([]byte, error) {
	if at == 0 || at > uint64(len(s.raw)) {
		return nil, errors.New("no such entry")
	}
	s.reads = append(s.reads, at)
	raw := bytes.Clone(s.raw[at-1])
	if s.damage != nil {
		raw = s.damage(raw, at)
	}
	return raw, nil
}

// ReadRun implements history.RunSource.
func (s *recoveredLedger) ReadRun(first, last ledger.Seqno, _ int) ([]byte, ledger.Seqno, error) {
	return bytes.Join(s.raw[first-1:last], nil), last, nil
}

func (s *recoveredLedger) ViewAt(at ledger.Seqno) (ledger.View, bool) {
	if at == 0 || at > uint64(len(s.entries)) {
		return 0, false
	}
	return s.entries[at-1].View, true
}

func (s *recoveredLedger) reader() historical.Reader {
	return historical.Reader{Source: s, Secrets: s.chain, ViewAt: s.ViewAt,
		NewestSecretRow: func() ledger.Seqno {
			return s.newestSealed
		}}
}

func (s *recoveredLedger) identities() *historical.Resolver {
	reader := s.reader()
	return historical.NewIdentities(historical.IdentitiesConfig{
		State: s.state.Begin, Service: func() (keys.Issuer, error) { return s.service, nil },
		Read: reader.Public, Rand: rand.Reader,
	})
}

func (s *recoveredLedger) cache() *historical.Cache {
	return historical.New(historical.Config{
		Reader: s.reader(), Committed: s.last, Identities: s.identities(), Now: time.Now,
	})
}

// fetch reads a transaction with its signature transaction.
func (s *recoveredLedger) fetch(c *historical.Cache, at ledger.Seqno) *historical.Transaction {
	s.Helper()
	return fixture.Must(c.Fetch(s.Context(), at))(s, at)
}

// openRecovered returns a recorded ledger, recovered and open.
func openRecovered(t *testing.T, dir string) *recoveredLedger {
	s := loadRecorded(t, dir)
	s.open(s.recover())
	return s
}

// forEachRecovered runs f for that of each recorded ledger.
func forEachRecovered(t *testing.T, f func(s *recoveredLedger)) {
	for _, dir := range recordedLedgerDirs(t) {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			f(openRecovered(t, dir))
		})
	}
}

func name(tx *historical.Transaction) string { return fmt.Sprintf("transaction %s", tx.ID) }
