package keyrings

import (
	"context"
	"encoding/binary"
	"io"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/erasure"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

const (
	// maxClockEra keeps a wrong clock from using up the epochs of leaves. It is in the year 2242.
	maxClockEra = 1 << 33
	// maxClockLag is by how many seconds a right clock may be behind the last era.
	maxClockLag = 60
	// blindEraStep is the least by which an era grows without a right clock. It is more than the
	// views that a recovery loses.
	blindEraStep = 1 << 16
)

// nextEra returns an era beyond the views that a recovery has lost with the ledger's end, and one
// that no other recovery of this ledger has. The clock sees to both. If that is wrong or was wrong,
// a long step does, whose length depends on the service's key.
func nextEra(last uint64, now time.Time, service string) uint64 {
	clock := uint64(min(max(now.Unix(), 0), maxClockEra))
	if clock+maxClockLag >= last {
		return max(last+1, clock)
	}
	digest := keyring.ServiceDigest(service)
	return last + blindEraStep + uint64(binary.BigEndian.Uint16(digest[:]))
}

// beginEra makes ledger and keyring agree on which leaves are gone, and moves on to leaves that no
// lost transaction can have used.
func (k *Keeper) beginEra(ctx context.Context, service string, acceptsLoss bool) error {
	record := k.committed.record
	var file *keyring.File
	if record.Ready {
		nodes := k.pollNodes(ctx, append([]string{k.cfg.NodeID}, k.cfg.Peers.FileSources()...),
			pollTimeout)
		var err error
		if file, err = k.chooseFile(ctx, nodes, acceptsLoss); err != nil {
			return err
		}
		for _, o := range k.listOffers(nodes) {
			record.Era = max(record.Era, o.name.Era)
		}
	}
	return k.submit(func(tx *kv.Tx, now time.Time) (err error) {
		if file == nil {
			if file, err = k.drawKeyring(tx); err != nil {
				return err
			}
			record = record.WithID(file.Name.ID)
		}
		k.search.proposed = file
		punctured := file.Ring.Punctured()
		record.Era = max(nextEra(record.Era, now, service),
			erasure.EraAfter(punctured, k.roundView))
		record.Service, record.Grace = service, gracePeriod(readRule(tx))
		record.Write(tx)
		if !record.Ready { // no leaf that was given has its key in a new tree
			punctured = keyring.Spans{{To: keyring.Leaves}}.Without(erasure.UnusedLeaves(tx))
		}
		erased := punctured.Without(k.committed.unneededLeaves(tx)).Count()
		if erased > 0 {
			k.cfg.Log.Warn("the keyring lacks keys of the recovered ledger, whose subjects are erased now", "subjects", erased)
		}
		punctured = punctured.Union(erasure.MoveStripes(tx, record.Era, k.roundView)...)
		erasure.EndEra(tx, k.committed.record.Era, uint64(now.UnixMilli()),
			punctured.Without(k.committed.punctured), erased)
		return nil
	})
}

// drawKeyring makes a new tree, and writes its file key. The key of names is drawn only once, since
// applications' tables have keys that follow from it.
func (k *Keeper) drawKeyring(tx *kv.Tx) (*keyring.File, error) {
	var root, fileKey, nameKey keyring.Secret
	for _, secret := range []*keyring.Secret{&root, &fileKey, &nameKey} {
		if _, err := io.ReadFull(k.cfg.Random, secret[:]); err != nil {
			return nil, err
		}
	}
	table := tx.Map(tables.KeyringSecretsTable)
	table.Put([]byte(fileKeyRow), fileKey[:])
	if !table.Has([]byte(nameKeyRow)) {
		table.Put([]byte(nameKeyRow), nameKey[:])
	}
	return &keyring.File{Name: keyring.Name{ID: keyring.IDOf(fileKey)},
		Ring: keyring.NewRing(root)}, nil
}
