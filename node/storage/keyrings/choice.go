// choice.go chooses the keys with which an era begins.

package keyrings

import (
	"context"
	"errors"
	"slices"
	"time"

	"concordat/js-apps/erasure"
	"concordat/ledger/keyring"
)

// gatherTimeout is how long a new era waits for a file with more erasures than the best one so far.
// A silent node may have it, or an operator may still be copying it.
const gatherTimeout = 15 * time.Second

var (
	errLost       = errors.New("no node has a file of the keyring: copy the files in the folder keyring of a follower or a backup into keyring.directory, or have members vote for accept_keyring_loss")
	errDropped    = errors.New("the best file of the keyring lacks keys of subjects that nobody has erased: copy older files of a follower or a backup into keyring.directory, or have members vote for accept_keyring_loss, which erases only those subjects")
	errIncomplete = errors.New("a trusted node has not shown its keyring: start it, mend its keyring.directory, or have members remove it")
	errNotSent    = errors.New("a node lists a file of the keyring that the service needs, but does not send it: copy its newest file into this node's keyring.directory, or stop that node to go on without it")
	errGathering  = errors.New("the service has a file of the keyring, and waits some seconds for a better one")
)

// chooseFile returns nil if members have accepted a loss and no file is left. Without that vote it
// takes no file that lacks the key of a live subject.
func (k *Keeper) chooseFile(ctx context.Context, nodes []keyring.NodeStatus,
	acceptsLoss bool) (*keyring.File, error) {
	tx := k.cfg.Ledger().Begin()
	unneeded, trusted := k.committed.unneededLeaves(tx), trustedNodes(tx)
	tx.Release()
	found := k.compareFiles(ctx, k.listOffers(nodes), unneeded)
	isWhole, isIncomplete := found.isWhole(), false
	for _, id := range trusted {
		i := slices.IndexFunc(nodes, func(n keyring.NodeStatus) bool { return n.NodeID == id })
		isIncomplete = isIncomplete || i < 0 || nodes[i].Silent || nodes[i].DiskError ||
			nodes[i].Loaded && !isWhole ||
			isWhole && slices.ContainsFunc(nodes[i].Damaged, k.committed.isBehind)
	}
	switch {
	case !isWhole && len(found.missed) > 0, slices.ContainsFunc(found.missed, k.committed.isBehind):
		return nil, errNotSent
	case !isWhole && isIncomplete:
		return nil, errIncomplete
	case found.best == nil && acceptsLoss:
		return nil, nil
	case found.best == nil:
		k.search.wasLost = true
		return nil, errLost
	case !isWhole && !acceptsLoss:
		k.search.wasLost, k.search.dropped = true, found.dropped
		return nil, errDropped
	case (isIncomplete || k.search.wasLost || !isWhole) &&
		k.search.timeSinceFound(found.best.name, k.cfg.Now()) < gatherTimeout:
		return nil, errGathering
	}
	file, err := k.openOffer(ctx, *found.best)
	if err != nil {
		delete(k.search.lacks, found.best.name) // the next round asks the other nodes too
		return nil, errNotSent
	}
	file.Ring = file.Ring.Puncture(found.erased)
	return file, nil
}

// missingKeys are the keys of a ledger's subjects that a file lacks.
type missingKeys struct {
	erased keyring.Spans
	// dropped counts the others. A recovery of a shorter ledger, such as a rehearsal, drops the
	// keys of all later subjects.
	dropped uint64
}

// comparison is what the files of all nodes add up to.
type comparison struct {
	// best is the newest of those that have dropped the fewest keys, nil if there is no file.
	best    *offer
	dropped uint64
	erased  keyring.Spans  // by any of them
	missed  []keyring.Name // could not be read
}

func (c *comparison) isWhole() bool { return c.best != nil && c.dropped == 0 }

func (k *Keeper) compareFiles(ctx context.Context, offers []offer,
	unneeded keyring.Spans) (c comparison) {
	var lastEra uint64
	for _, o := range offers {
		if c.isWhole() && (o.name.Era == lastEra || !k.committed.isBehind(o.name)) {
			continue // it has no further erasure
		}
		lacks, err := k.examineFile(ctx, o, unneeded)
		if err != nil {
			c.missed = append(c.missed, o.name)
			continue
		}
		c.missed = slices.DeleteFunc(c.missed, func(n keyring.Name) bool { return n == o.name })
		c.erased, lastEra = c.erased.Union(lacks.erased...), o.name.Era
		if c.best == nil || lacks.dropped < c.dropped {
			c.best, c.dropped = &o, lacks.dropped
		}
	}
	return c
}

func (k *Keeper) examineFile(ctx context.Context, o offer,
	unneeded keyring.Spans) (missingKeys, error) {
	if lacks, ok := k.search.lacks[o.name]; ok {
		return lacks, nil
	}
	file, err := k.openOffer(ctx, o)
	if err != nil {
		return missingKeys{}, err
	}
	lacking := file.Ring.Punctured().Without(unneeded)
	erased := k.committed.erasedBy(file, lacking)
	if k.search.lacks == nil {
		k.search.lacks = map[keyring.Name]missingKeys{}
	}
	k.search.lacks[o.name] = missingKeys{erased, lacking.Count() - erased.Count()}
	return k.search.lacks[o.name], nil
}

// erasedBy returns those of the leaves that a file lacks which were given before its history and
// the ledger's parted. An older file has only erasures that members have undone.
func (c *committedState) erasedBy(file *keyring.File, lacking keyring.Spans) keyring.Spans {
	if !c.isBehind(file.Name) {
		return nil
	}
	if c.isOfEra(file) {
		return lacking
	}
	var unknown keyring.Spans
	var common uint64 // the last era of both
	for _, end := range slices.Backward(file.EraEnds) {
		isSame := func(own keyring.EraEnd) bool { return own.Era == end.Era }
		if common == 0 && (end.Era == c.record.Era || slices.ContainsFunc(c.eraEnds, isSame)) {
			common = end.Era
		}
		if end.Era == common {
			unknown = unknown.Union(erasure.LeavesAfter(end))
		}
	}
	// Of 0.5.0 only this is known: each erasure has a generation, and so has the recovery.
	if common == 0 && file.Name.Generation <= c.generation+lacking.Count() {
		return nil
	}
	return lacking.Without(unknown)
}
