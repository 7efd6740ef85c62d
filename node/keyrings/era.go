package keyrings

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strconv"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/erasure"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

const (
	// gatherTimeout is how long a new era waits for a file with more erasures than the best one so
	// far. A silent node may have it, or an operator may still be copying it.
	gatherTimeout = 15 * time.Second
	// maxClockEra keeps a wrong clock from using up the epochs of leaves. It is in the year 2242.
	maxClockEra = 1 << 33
	// maxClockLag is by how many seconds a right clock may be behind the last era.
	maxClockLag = 60
	// blindEraStep is the least by which an era grows without a right clock. It is more than the
	// views that a recovery loses.
	blindEraStep = 1 << 16
)

// endedEras has the last generation of each earlier era of this ledger.
var endedEras = tables.Rows[uint64]{Name: "ccf.internal.concordat.keyring_eras"}

func eraKey(era uint64) string { return strconv.FormatUint(era, 10) }

var (
	errIncomplete = errors.New("a trusted node has not shown its keyring: start it, mend its keyring.directory, or have members remove it")
	errNotSent    = errors.New("a node lists a file of the keyring that the service needs, but does not send it: copy its newest file into this node's keyring.directory, or stop that node to go on without it")
	errGathering  = errors.New("a file of the keyring fits, and the service waits some seconds for a newer one")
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
			record.ID, record.Ready = file.Name.ID, false
		}
		k.search.proposed = file
		err = endedEras.Put(tx, eraKey(k.committed.record.Era), keyring.ReadGeneration(tx))
		punctured := file.Ring.Punctured()
		record.Era = max(nextEra(record.Era, now, service),
			erasure.EraAfter(punctured, k.roundView))
		record.Service, record.Grace = service, gracePeriod(readRule(tx))
		record.Write(tx)
		if !record.Ready { // no leaf that was given has its key in a new tree
			punctured = keyring.Spans{{To: keyring.Leaves}}.Without(erasure.UnusedLeaves(tx))
		}
		punctured = punctured.Union(erasure.MoveStripes(tx, record.Era, k.roundView)...)
		erasure.AppendPuncture(tx, uint64(now.UnixMilli()),
			punctured.Without(k.committed.punctured))
		return err
	})
}

// chooseFile returns the file with which an era begins. It returns nil if members have accepted a
// loss and no file is left.
func (k *Keeper) chooseFile(ctx context.Context, nodes []keyring.NodeStatus,
	acceptsLoss bool) (*keyring.File, error) {
	tx := k.cfg.Ledger().Begin()
	unneeded, trusted := k.committed.punctured.Union(erasure.UnusedLeaves(tx)...), trustedNodes(tx)
	tx.Release()
	offers := k.listOffers(nodes)
	file, missed := k.findFile(ctx, offers, unneeded)
	isIncomplete := false
	for _, id := range trusted {
		i := slices.IndexFunc(nodes, func(n keyring.NodeStatus) bool { return n.NodeID == id })
		isIncomplete = isIncomplete || i < 0 || nodes[i].Silent || nodes[i].DiskError ||
			nodes[i].Loaded && file == nil ||
			file != nil && slices.ContainsFunc(nodes[i].Damaged, k.committed.isBehind)
	}
	switch {
	case file == nil && len(missed) > 0, slices.ContainsFunc(missed, k.committed.isBehind):
		return nil, errNotSent
	case file != nil:
		if (isIncomplete || k.search.wasLost) &&
			k.search.timeSinceFound(file.Name, k.cfg.Now()) < gatherTimeout {
			return nil, errGathering
		}
		return file, nil
	case isIncomplete:
		return nil, errIncomplete
	case !acceptsLoss:
		k.search.wasLost = true
		return nil, errLost
	case len(offers) == 0:
		return nil, nil
	}
	lostKeys := func(o offer) uint64 { return k.search.unfit[o.name].Without(unneeded).Count() }
	return k.openOffer(ctx, slices.MinFunc(offers,
		func(a, b offer) int { return cmp.Compare(lostKeys(a), lostKeys(b)) }))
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
