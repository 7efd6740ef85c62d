// choice.go chooses the keys with which an era begins.

package keyrings

import (
	"cmp"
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
	errIncomplete = errors.New("a trusted node has not shown its keyring: start it, mend its keyring.directory, or have members remove it")
	errNotSent    = errors.New("a node lists a file of the keyring that the service needs, but does not send it: copy its newest file into this node's keyring.directory, or stop that node to go on without it")
	errGathering  = errors.New("the service has a file of the keyring, and waits some seconds for a better one")
)

// chooseFile returns nil if members have accepted a loss and no file is left.
func (k *Keeper) chooseFile(ctx context.Context, nodes []keyring.NodeStatus,
	acceptsLoss bool) (*keyring.File, error) {
	tx := k.cfg.Ledger().Begin()
	unneeded, trusted := k.committed.unneededLeaves(tx), trustedNodes(tx)
	tx.Release()
	offers := k.listOffers(nodes)
	file, missed := k.mergeFiles(ctx, offers, unneeded)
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
	case len(offers) > 0:
		return k.chooseOfOtherBranches(ctx, offers)
	case !acceptsLoss:
		k.search.wasLost = true
		return nil, errLost
	}
	return nil, nil
}

// mergeFiles returns the newest file, without the keys that the newest of another era lacks. It
// passes over files of other branches. It also returns those that it could not read.
func (k *Keeper) mergeFiles(ctx context.Context, offers []offer,
	unneeded keyring.Spans) (merged *keyring.File, missed []keyring.Name) {
	var lastEra uint64
	for _, o := range offers {
		if k.search.ofOtherBranch[o.name] > 0 ||
			merged != nil && (o.name.Era == lastEra || !k.committed.isBehind(o.name)) {
			continue
		}
		file, err := k.openOffer(ctx, o)
		if err != nil {
			missed = append(missed, o.name)
			continue
		}
		missed = slices.DeleteFunc(missed, func(n keyring.Name) bool { return n == o.name })
		punctured := file.Ring.Punctured()
		switch lacking := punctured.Without(unneeded).Count(); {
		case lacking > 0 && !k.committed.couldBecome(file.Name, punctured, lacking):
			k.noteOtherBranch(o.name, lacking)
		case merged == nil:
			merged, lastEra = file, o.name.Era
		default:
			merged.Ring, lastEra = merged.Ring.Puncture(punctured), o.name.Era
		}
	}
	return merged, missed
}

// couldBecome reports whether later erasures explain a file that lacks the keys of some subjects. A
// rehearsal from an older ledger drops the keys of all later subjects, and has erased none of them.
func (c *committedState) couldBecome(file keyring.Name, punctured keyring.Spans,
	lacking uint64) bool {
	least := c.generation + min(lacking, erasure.MaxEraGenerations)
	if file.Era != c.record.Era {
		least++
	}
	return c.isBehind(file) && file.Generation >= least && len(c.punctured.Without(punctured)) == 0
}

func (k *Keeper) noteOtherBranch(name keyring.Name, lacking uint64) {
	if k.search.ofOtherBranch == nil {
		k.search.ofOtherBranch = map[keyring.Name]uint64{}
	}
	k.search.ofOtherBranch[name] = lacking
	k.cfg.Log.Warn("a file of the keyring is from another recovery of this service, and is used only if there is no other",
		"file", name.String(), "lacks_subjects", lacking)
}

// chooseOfOtherBranches returns the file that lacks the fewest keys.
func (k *Keeper) chooseOfOtherBranches(ctx context.Context, offers []offer) (*keyring.File, error) {
	best := slices.MinFunc(offers, func(a, b offer) int {
		return cmp.Compare(k.search.ofOtherBranch[a.name], k.search.ofOtherBranch[b.name])
	})
	if k.search.timeSinceFound(best.name, k.cfg.Now()) < gatherTimeout {
		return nil, errGathering
	}
	return k.openOffer(ctx, best)
}
