// checkpoints.go has what a follower remembers of transactions that it cannot verify, so that a
// memory that is stuck does not agree with a service that drops them.

package follow

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/alert"
)

// checkpointAt returns the checkpoint of an audited point.
func checkpointAt(at *audit.Point) witness.Checkpoint {
	return witness.Checkpoint{
		Service: keyID(at.ServiceCert()), Began: at.Began(), ID: at.Last, Tree: at.Root,
	}
}

// addCheckpoints notes how far services have come. The Watcher makes that durable.
func (f *Follower) addCheckpoints(list ...witness.Checkpoint) {
	list = slices.DeleteFunc(slices.Clone(list),
		func(c witness.Checkpoint) bool { return !c.Valid() })
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.checkpoints = witness.MergeCheckpoints(f.mu.checkpoints, list...)
}

// keepCheckpoints drops those of some checkpoints that are no longer pending.
func (f *Follower) keepCheckpoints(of, pending []witness.Checkpoint) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ended := func(c witness.Checkpoint) bool {
		return slices.Contains(of, c) && !slices.Contains(pending, c)
	}
	f.mu.checkpoints = slices.DeleteFunc(slices.Clone(f.mu.checkpoints), ended)
}

// checkpoints returns a list that does not change.
func (f *Follower) checkpoints() []witness.Checkpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.checkpoints
}

// noteClaim makes a checkpoint of what a node of an open service has committed, if that is a
// recovered service which the follower does not follow, or its own one while it is stuck. It takes
// the node's word: whatever keeps the follower from verifying must not keep it from remembering.
func (f *Follower) noteClaim(ctx context.Context, v *view, s *source, claim Claim, stuck bool) {
	id := keyID(claim.Service)
	successor := !v.knows(claim.Service) && claim.Began.Seqno > 1
	behind := stuck && id == keyID(v.trusted()) && claim.Commit.Seqno > v.last()
	if !claim.Open || v.last() == 0 || claim.Commit == s.noted || !successor && !behind {
		return
	}
	if edge, err := f.edgesOf(ctx, s).At(claim.Commit.Seqno); err == nil { // else at the next look
		s.noted = claim.Commit
		f.addCheckpoints(witness.Checkpoint{
			Service: id, Began: max(claim.Began.Seqno, 1), ID: claim.Commit, Tree: edge.Root(),
		})
	}
}

// edgesOf returns what a source says about its Merkle tree. A node that serves no entries still
// tells its edges.
func (f *Follower) edgesOf(ctx context.Context, s *source) merkle.Edges {
	inEntries := witness.EdgesOf(func(from ledger.Seqno, use func(*ledger.Entry) error) error {
		run, err := s.Entries(ctx, from, f.o.MaxUnsigned)
		for len(run) > 0 && err == nil {
			var raw []byte
			var e ledger.Entry
			if raw, run, err = ledger.Cut(run); err == nil {
				err = e.Parse(raw)
			}
			if err == nil {
				err = use(&e)
			}
		}
		return err
	})
	return func(index uint64) (*merkle.Branch, error) {
		edge, err := inEntries(index)
		if n, ok := s.Source.(*Node); ok && err != nil {
			return n.line.Load().Client.Edges(ctx)(index)
		}
		return edge, err
	}
}

// dropsCheckpoint returns a fault if a source has a recovered service that lacks what another one
// had committed, unless the organisation accepted that. If the source does not tell, the follower
// goes on, and the checkpoint raises an alert.
func (f *Follower) dropsCheckpoint(ctx context.Context, v *view, s *source, claim Claim) *Fault {
	id := keyID(claim.Service)
	if id == "" || v.knows(claim.Service) || claim.Began.Seqno <= 1 {
		return nil
	}
	for _, c := range f.checkpoints() {
		if c.Voted || c.Service == id {
			continue
		}
		if claim.Began.Seqno > c.ID.Seqno {
			if on, err := c.On(f.edgesOf(ctx, s)); on || err != nil {
				continue
			}
		}
		if !MemoryIn(f.o.Dir).gaveUp(c, id) {
			found := fault(Drops, "%s, and its service %s was recovered from a ledger that lacks that: see `concordat roots check`", c, id)
			found.from = math.MaxUint64 // the copy loses nothing
			return found
		}
	}
	return nil
}

// gaveUp reports whether the organisation accepted that a service goes on without a checkpoint.
func (m *Memory) gaveUp(c witness.Checkpoint, service string) bool {
	root, errRoot := m.Root()
	losses, err := m.Losses()
	return errRoot == nil && err == nil && root.Memory(losses).GaveUp(c, service)
}

// addCheckpoint writes a checkpoint beside the root.
func (m *Memory) addCheckpoint(c witness.Checkpoint) error {
	name := c.Service + ".json"
	if c.Voted {
		name = c.Service + "-voted.json"
	}
	return replaceFile(m.dir, filepath.Join(memoryCheckpoints, name), c.Marshal())
}

// looseCheckpoints reads the checkpoints beside the root, and returns their files too.
func (m *Memory) looseCheckpoints() (list []witness.Checkpoint, files []string, err error) {
	files, err = folderFiles(filepath.Join(m.dir, memoryCheckpoints), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	for _, file := range files {
		c, err := ReadChecked(file, witness.ParseCheckpoint)
		if err == nil {
			list = append(list, *c)
		} else if !errors.Is(err, fs.ErrNotExist) { // else it has just moved into the root's file
			return nil, nil, err
		}
	}
	return list, files, err
}

// rootWithCheckpoints reads the root, and gives it the checkpoints beside it.
func (m *Memory) rootWithCheckpoints() (*witness.Root, error) {
	loose, _, err := m.looseCheckpoints() // first, because a follower moves them into the root
	if err != nil {
		return nil, err
	}
	root, err := m.Root()
	if err != nil {
		return nil, err
	}
	return root.WithCheckpoints(witness.MergeCheckpoints(root.Checkpoints(), loose...)), nil
}

// pending returns those of some checkpoints that a root leaves pending.
func (k *keeper) pending(root *witness.Root, losses []*witness.Loss,
	list []witness.Checkpoint) []witness.Checkpoint {
	var followed []string
	for _, s := range k.f.view.Load().Services {
		followed = append(followed, s.KeyID)
	}
	edges := k.edges()
	return root.WithCheckpoints(list).Memory(losses).Pending(func(c witness.Checkpoint) bool {
		hasRoot, _ := root.On(edges) // after an error the checkpoint stays
		on, _ := c.On(edges)
		return hasRoot && on
	}, followed...)
}

// keepBeside writes checkpoints beside a root that has to stay as it is. The follower's head is one
// of them then.
func (k *keeper) keepBeside(kept []witness.Checkpoint) (err error) {
	if at := k.f.view.Load().Point; at != nil && !at.Recovers() {
		k.f.addCheckpoints(checkpointAt(at))
	}
	for _, c := range k.f.checkpoints() {
		if !slices.Contains(kept, c) {
			err = cmp.Or(err, k.memory.addCheckpoint(c))
		}
	}
	return err
}

// removeMoved removes the files of those checkpoints that were moved into the root's file.
func removeMoved(files []string) (err error) {
	for _, file := range files {
		err = cmp.Or(err, os.Remove(file))
	}
	return err
}

// checkpointAlerts returns an alert for each other service that is ahead of a root or beside it.
// No source needs to show that service any more, so a rollback does not end the alert.
func checkpointAlerts(root *witness.Root, head *Signature) (list []alert.Alert) {
	const check = "`concordat roots check` tells how to go on"
	for _, c := range root.Checkpoints() {
		add := func(kind alert.Kind, text string) {
			list = append(list, alert.New(kind, "service "+c.Service[:8], "%s, %s", c, text))
		}
		beside := root.ID.Seqno >= c.Began && accepted(root.Losses(), root, c.Service) == nil
		switch {
		case c.Service == root.Service || head != nil && c.Service == keyID(head.Service):
		case beside && c.Voted:
			add(alert.Trouble, "and the ledger went on without it: if it opened, its transactions are lost; "+check)
		case beside:
			add(alert.TurnedBack, "and the ledger that this follower verified lacks that: "+check)
		case !c.Voted:
			add(alert.Trouble, "which this follower has not verified: name a source that has it, and give its certificate as --service-cert if members did not vote to open it")
		}
	}
	return list
}
