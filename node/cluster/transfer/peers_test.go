package transfer

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/cluster/peer"
	"concordat/node/storage/archive"
	"concordat/tests/fixture"
	"concordat/tests/fixture/httparchive"
)

// prunedCluster is one node that has removed the files that it is asked for.
type prunedCluster struct{}

func (prunedCluster) Peers() []peer.Address { return []peer.Address{{NodeID: "n0"}} }

func (prunedCluster) Call(context.Context, peer.Address, peer.Kind, []byte,
	func([]byte) error) error {
	return errors.New("no such file")
}

// Nodes remove files while another one joins, or it finds no snapshot that it can use.
func TestAJoinerReadsWhatOnlyTheArchiveHas(t *testing.T) {
	dir := fixture.Must(chunk.OpenDir(fixture.Dir(t, "ccf-services", "trio_log", "ledger")))(t)
	var entries [][]byte
	for s := range ledger.Seqno(20) {
		entries = append(entries, fixture.Must(dir.ReadEntry(s+1))(t))
	}
	server := httparchive.Start(t)
	server.Put(httparchive.Encode(1, entries[:10]))
	server.Put(httparchive.Encode(11, entries[10:]))
	a := archive.New(t.Context(), archive.Config{
		URL: server.URL, MaxEntry: 1 << 20, Now: time.Now, Log: fixture.Quiet,
	})
	fixture.Check(t, a.Refresh(t.Context()))
	j := NewJoiner(Config{Cluster: prunedCluster{}, Archive: a})
	read := func(first, last ledger.Seqno) (isRight bool, err error) {
		var got []byte
		err = j.source.Entries(t.Context(), first, last, func(piece []byte) error {
			got = append(got, piece...)
			return nil
		})
		return bytes.Equal(got, bytes.Join(entries[first-1:min(last, 20)], nil)), err
	}
	fixture.Equal(t, fixture.Must(read(3, 15))(t), true)
	fetched := j.Fetched()
	fixture.Equal(t, fetched > 0, true, "pieces are counted")
	refuse := func([]byte) error { return errors.New("no space") }
	fixture.Fails(t, j.source.Entries(t.Context(), 3, 15, refuse), "no space")
	fixture.Equal(t, j.Fetched(), fetched, "a refused piece is no progress")

	isRight, err := read(15, 30)
	fixture.Equal(t, isRight, true, "as far as the archive reaches")
	fixture.Fails(t, err, "no such file")

	entries[4][len(entries[4])-1] ^= 1
	server.Put(httparchive.Encode(1, entries[:10]))
	fixture.Equal(t, fixture.Must(read(3, 15))(t), true, "a repeated request gets fresh bytes")
}
