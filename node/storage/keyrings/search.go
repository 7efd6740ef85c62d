package keyrings

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"concordat/ledger/base/silence"
	"concordat/ledger/keyring"
)

// fetchIdleTimeout ends the transfer of a file from a node that sends nothing for that long.
const fetchIdleTimeout = 20 * time.Second

// fileSearch is what a node remembers between rounds while it has no ring.
type fileSearch struct {
	// proposed is the file with which this node has asked to begin an era.
	proposed *keyring.File
	// unfit has the leaves that files lacked, so that those are not fetched again.
	unfit map[keyring.Name]keyring.Spans
	// lacks is the same for a new era, and has all files that were read.
	lacks map[keyring.Name]missingKeys
	// foundAt has the time at which a file was first the best one for a new era.
	foundAt map[keyring.Name]time.Time
	// wasLost: no node had a whole file, so any later one is being copied in by hand.
	wasLost bool
	// dropped counts the subjects for whose keys the last round has waited as the primary.
	dropped uint64
}

// timeSinceFound counts from its first call for a file.
func (s *fileSearch) timeSinceFound(name keyring.Name, now time.Time) time.Duration {
	if s.foundAt == nil {
		s.foundAt = map[keyring.Name]time.Time{}
	}
	s.foundAt[name] = cmp.Or(s.foundAt[name], now)
	return now.Sub(s.foundAt[name]).Abs()
}

// offer is a file of the committed keyring, and a node that has it.
type offer struct {
	name keyring.Name
	node string
}

// listOffers puts the newer files first.
func (k *Keeper) listOffers(nodes []keyring.NodeStatus) (offers []offer) {
	for _, node := range nodes {
		names := node.Files
		if node.Current != nil && !slices.Contains(names, *node.Current) {
			names = append(slices.Clip(names), *node.Current)
		}
		for _, name := range names {
			if k.committed.record.Fits(name) {
				offers = append(offers, offer{name, node.NodeID})
			}
		}
	}
	slices.SortStableFunc(offers, func(a, b offer) int { return b.name.Compare(a.name) })
	return offers
}

func (k *Keeper) openOffer(ctx context.Context, o offer) (*keyring.File, error) {
	ctx, timer := silence.WithTimeout(ctx, fetchIdleTimeout)
	defer timer.Stop()
	var content []byte
	var err error
	if o.node == k.cfg.NodeID {
		content, err = k.FileForPeer(o.name)
	} else {
		content, err = k.cfg.Peers.FetchKeyring(ctx, o.node, o.name)
	}
	if err != nil {
		return nil, err
	}
	return keyring.Open(content, k.committed.secrets.fileKey)
}

// findFile returns the first file that is of the record's era, or lacks only punctured leaves.
func (k *Keeper) findFile(ctx context.Context, offers []offer) *keyring.File {
	for _, o := range offers {
		if len(k.search.unfit[o.name].Without(k.committed.punctured)) > 0 {
			continue
		}
		file, err := k.openOffer(ctx, o)
		if err != nil {
			continue
		}
		lacking := file.Ring.Punctured().Without(k.committed.punctured)
		if k.committed.isOfEra(file) || len(lacking) == 0 {
			return file
		}
		if k.search.unfit == nil {
			k.search.unfit = map[keyring.Name]keyring.Spans{}
		}
		k.search.unfit[o.name] = lacking
	}
	return nil
}

// loadRing takes any file that has all live keys. Its age does not matter, so a host gains nothing
// by putting an older one back.
func (k *Keeper) loadRing(ctx context.Context) error {
	c, file := &k.committed, k.search.proposed
	if file == nil || file.Name.ID != c.record.ID ||
		len(file.Ring.Punctured().Without(c.punctured)) > 0 {
		own := keyring.NodeStatus{
			NodeID: k.cfg.NodeID, Files: slices.Collect(maps.Keys(k.folder.verified)),
		}
		file = k.findFile(ctx, k.listOffers([]keyring.NodeStatus{own}))
	}
	if file == nil {
		nodes := k.pollNodes(ctx, k.cfg.Peers.FileSources(), pollTimeout)
		file = k.findFile(ctx, k.listOffers(nodes))
	}
	if file == nil {
		if c.record.Ready {
			return errNotFetched
		}
		return nil // the primary has yet to store it, or will make another
	}
	k.ring, k.loadedGeneration, k.search = file.Ring.Puncture(c.punctured), 0, fileSearch{}
	if c.isOfEra(file) {
		k.loadedGeneration = file.Name.Generation
	}
	return nil
}

var errNotFetched = errors.New("this node has no keyring that fits the ledger, and got none from another node yet: run `concordat status` if that lasts")
