package faults

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/public"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
	"concordat/tests/sim/simfs"
)

// chunkSize is small, so that there are many files with few transactions.
const chunkSize = 12 << 10

// ledgerBuilder writes a ledger. It is a value: a copy can continue in another way.
type ledgerBuilder struct {
	t     testing.TB
	who   *notary.Identity
	truth map[ledger.TxID][]byte // every entry ever made, including those rolled back
	id    ledger.TxID
	tree  merkle.Frontier
	// Since the last signature.
	leaves   []ledger.Digest
	from     ledger.Seqno
	peaks    merkle.Frontier
	rotation chunk.Rotation
}

func newLedgerBuilder(t testing.TB, who *notary.Identity) *ledgerBuilder {
	return &ledgerBuilder{
		t: t, who: who, truth: map[ledger.TxID][]byte{}, id: ledger.TxID{View: 2},
		tree:   merkle.New(),
		leaves: []ledger.Digest{{}}, rotation: chunk.Rotation{ChunkSize: chunkSize},
	}
}

// next returns the book of a service that continues a recovered ledger.
func (b *ledgerBuilder) next(t testing.TB, who *notary.Identity, o *public.Result) *ledgerBuilder {
	tree := o.Origin.Mark()
	return &ledgerBuilder{
		t: t, who: who, truth: maps.Clone(b.truth),
		id: ledger.TxID{View: o.Origin.View, Seqno: o.Origin.Last.Seqno}, tree: tree.Tree(),
		from: o.Origin.Last.Seqno, peaks: o.Origin.Peaks,
		leaves:   []ledger.Digest{o.Origin.LastLeaf},
		rotation: chunk.Rotation{ChunkSize: chunkSize},
	}
}

func (b *ledgerBuilder) branch() *ledgerBuilder {
	c := *b
	c.leaves = slices.Clone(b.leaves)
	return &c
}

func (b *ledgerBuilder) add(flags ledger.Flags, claims ledger.Digest,
	maps ...ledger.MapWrites) []byte {
	b.t.Helper()
	slices.SortFunc(maps, func(x, y ledger.MapWrites) int {
		return bytes.Compare([]byte(x.Name), []byte(y.Name))
	})
	b.id.Seqno++
	raw, _, leaf, err := ledger.AppendEntry(nil, b.id, flags, claims, maps, b.who.Secret)
	fixture.Check(b.t, err)
	raw = slices.Clip(raw)
	if before, ok := b.truth[b.id]; ok && !bytes.Equal(before, raw) &&
		flags&ledger.FlagChunkBefore == 0 {
		b.t.Fatalf("%v is made twice", b.id)
	}
	b.truth[b.id] = raw
	b.tree.Append(leaf)
	b.leaves = append(b.leaves, leaf)
	b.rotation.Add(flags, uint64(len(raw)))
	return raw
}

func (b *ledgerBuilder) data() []byte {
	key := fmt.Sprint(b.id.Seqno + 1)
	return b.add(0, ledger.Digest{}, notary.Row("public:records", key, "public "+b.id.String()),
		notary.Row("records", key, "private "+b.id.String()))
}

func (b *ledgerBuilder) sign() []byte {
	b.t.Helper()
	id, root := ledger.TxID{View: b.id.View, Seqno: b.id.Seqno + 1}, b.tree.Root()
	rows := b.who.Sign(b.t, id, root, merkle.MarshalTable(b.from, b.peaks, b.leaves))
	var flags ledger.Flags
	if b.rotation.Due() {
		flags = ledger.FlagChunkAfter
	}
	before := b.tree
	raw := b.add(flags, ledger.Digest{}, rows...)
	b.peaks, b.from, b.leaves = before, b.id.Seqno, b.leaves[len(b.leaves)-1:]
	return raw
}

// segment returns some transactions and their signature.
func (b *ledgerBuilder) segment(n int) (s []byte) {
	for range n {
		s = append(s, b.data()...)
	}
	return append(s, b.sign()...)
}

func (b *ledgerBuilder) info(status string) ledger.MapWrites {
	row := fixture.Encode(b.t, map[string]any{
		"cert": string(b.who.ServiceCert), "status": status,
		"current_service_create_txid": b.id.String(), "recovery_count": 0,
	})
	return notary.Row(tables.ServiceInfoTable, ledger.SingleKey, string(row))
}

// create returns the first entry of a service.
func (b *ledgerBuilder) create(status string, flags ledger.Flags) []byte {
	return b.add(flags, ledger.Digest{}, b.info(status),
		notary.Row(tables.NodesInfo, b.who.Node.ID(), `{"status":"Trusted"}`))
}

const ledgerDir = "ledger"

// recoveryAttempt is a recovery of the files on a disk.
type recoveryAttempt struct {
	*public.Result
	state *kv.Store
}

func recoverFrom(t testing.TB, disk *simfs.FS, who *notary.Identity) (*recoveryAttempt, error) {
	t.Helper()
	a := &recoveryAttempt{state: kv.NewMemory()}
	t.Cleanup(func() { _ = a.state.Close() })
	serviceCert := func() string {
		tx := a.state.Begin()
		defer tx.Release()
		info, _, err := tables.Service.Get(tx)
		fixture.NoError(t, err)
		return info.Cert
	}
	var err error
	a.Result, err = public.Recover(context.Background(), public.Config{
		Dir: ledgerDir, FS: disk, State: a.state, Service: who.Cert,
		Verifier:    &membership.Signatures{Service: who.Cert},
		ServiceCert: serviceCert, Log: fixture.Quiet,
		Now: time.Now,
	})
	return a, err
}

// diskFiles returns the files on a disk, by name.
func diskFiles(disk *simfs.FS) map[string]string {
	files := map[string]string{}
	disk.Files(func(name string, data []byte) { files[name] = string(data) })
	return files
}
