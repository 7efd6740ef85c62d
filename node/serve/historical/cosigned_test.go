package historical

import (
	"errors"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cosign"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
)

// appendCosignatures appends a transaction with co-signatures of some signature transactions.
func (b *memLedger) appendCosignatures(t *testing.T, signatures ...ledger.Seqno) ledger.Seqno {
	t.Helper()
	s := &cosign.Signed{Statement: cosign.Statement{Nodes: []string{strings.Repeat("0", 64)}}}
	for _, at := range signatures {
		e := fixture.Must(ledger.ParseEntry(b.entries[at-1]))(t)
		covering := fixture.Must(receipt.ParseCovering(e.Public.Writes))(t)
		s.Roots = append(s.Roots, cosign.Root{ID: e.ID(), Root: covering.Node.Root})
	}
	row := fixture.Must(jsondoc.Marshal(s))(t)
	id := ledger.TxID{View: view, Seqno: uint64(len(b.entries) + 1)}
	key, _ := b.secrets.At(id.Seqno)
	raw, _, _, err := ledger.AppendEntry(nil, id, 0, ledger.Digest{},
		ledger.WriteSet{{Name: cosign.Table, Writes: []ledger.Write{{Key: z8, Value: row}}}}, key)
	fixture.Check(t, err)
	b.entries = append(b.entries, raw)
	return id.Seqno
}

// Signatures are at 4, 8 and 12; those of the first two are co-signed at 13, the last one at 14.
func TestCosignaturesAreFound(t *testing.T) {
	b := newLedger(t, 9)
	first, second := b.appendCosignatures(t, 4, 8), b.appendCosignatures(t, 12)
	for _, c := range []struct {
		name  string
		known []ledger.Seqno // transactions with co-signatures that the node saw commit
		of    ledger.Seqno
		want  ledger.Seqno // the signature transaction that they cover, 0 for none
		err   error
	}{
		{"by the list", []ledger.Seqno{first, second}, 2, 4, nil},
		{"the next one", []ledger.Seqno{first, second}, 10, 12, nil},
		{"a signature's own", []ledger.Seqno{first, second}, 8, 8, nil},
		{"not yet", []ledger.Seqno{first}, 10, 0, nil},
		{"from before the node's list", []ledger.Seqno{second}, 6, 8, nil},
		{"a service without any", nil, 2, 0, ErrNotCosigned},
	} {
		cache, _ := newTestCache(t, b, 0)
		for _, at := range c.known {
			cache.Stated(at)
		}
		tx := fixture.Must(cache.Fetch(t.Context(), c.of))(t)
		s, err := cache.Cosignatures(tx)
		if !errors.Is(err, c.err) || (s != nil) != (c.want != 0) ||
			s != nil && !s.Has(tx.Cover.Node.Root) {
			t.Errorf("%s: %+v, %v", c.name, s, err)
		}
	}
	late := newLedger(t, 9)
	cache, _ := newTestCache(t, late, 0)
	cache.Stated(late.appendCosignatures(t, 12))
	tx := fixture.Must(cache.Fetch(t.Context(), 2))(t)
	if s, err := cache.Cosignatures(tx); !errors.Is(err, ErrNotCosigned) {
		t.Errorf("signed before there were co-signatures: %+v, %v", s, err)
	}
}

// Any client may ask again and again for a transaction older than all co-signatures.
func TestTheSearchForCosignaturesIsMadeOnce(t *testing.T) {
	b := newLedgerSignedEvery(t, 3000, 100)
	b.appendCosignatures(t, 101)
	late := b.appendCosignatures(t, 303)
	for of, want := range map[ledger.Seqno]error{50: nil, 150: ErrNotCosigned} {
		cache, src, _ := newTrackingCache(t, b, 0)
		cache.Stated(late)
		tx := fixture.Must(cache.Fetch(t.Context(), of))(t)
		for try := range 3 {
			src.read()
			s, err := cache.Cosignatures(tx)
			if !errors.Is(err, want) || (s == nil) != (want != nil) {
				t.Errorf("%d: %+v, %v", of, s, err)
			}
			if n := len(src.read()); try > 0 && n > 2 {
				t.Errorf("%d: %d entries are read once more", of, n)
			}
		}
	}
}
