// unopened.go lets a founding go on whose nodes lost their quorum before the opening. Such a ledger
// has nothing that the invitation lacks, so the founder's node begins again with a new key. The
// other nodes join once their members have verified that attempt, and named its certificate.

package boot

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/foreign"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
)

// hasOpenedLedger reports whether a waiting node's files may show an opening.
func (a *Answer) hasOpenedLedger() bool { return !a.Floor.IsZero() && a.Unopened.Service == "" }

// showsOpening reports whether a node is in a service that has opened, or has the ledger of one.
func (s *Seen) showsOpening() bool {
	return s.Phase == Open || s.isSuccessor() || s.hasOpenedLedger()
}

// mayHaveOpened reports whether another disk may have the opening that this node's ledger lacks.
// Members vote once all seats are taken. From then on, each seat must show that it has no opening:
// a node that has one joins no other attempt, which could therefore never open.
func (v *View) mayHaveOpened() bool {
	waits := func(s *Seen) bool { return s.Phase == Waiting }
	return v.find((*Seen).showsOpening) != nil ||
		v.Self.Unopened.HasAllSeats && len(v.missingSeats(waits)) > 0
}

// mayFoundAgain reports whether the founder's unopened service has ended for good. Half of its
// voters then wait, so the others have no quorum, and one of those that wait knows the last group.
// The ledger here may be old, so the largest group that any of them knows counts. A node may get
// its seat before it has a ledger. It knows no group then, and counts only if all seats wait.
func (v *View) mayFoundAgain() bool {
	own := v.Self.Unopened
	ended, voters := map[string]bool{v.Self.Node: true}, own.Voters
	for _, s := range v.Seen {
		if s.Unopened.Service == own.Service && s.Unopened.HasEnded {
			ended[s.Node], voters = true, max(voters, s.Unopened.Voters)
		}
	}
	hasLeft := func(s *Seen) bool {
		return ended[s.Node] || s.Phase == Waiting && s.Unopened.Service != own.Service
	}
	count := len(ended)
	if len(v.missingSeats(hasLeft)) == 0 {
		count = max(count, own.Voters)
	}
	return v.Self.IsFounder && own.Service != "" && !v.mayHaveOpened() && 2*count >= voters
}

// isOtherAttempt reports whether a founder has begun this node's service again, after another one.
func (a *Answer) isOtherAttempt(service string) bool {
	return a.Attempt > 0 && a.Recoveries == 0 && a.Service != service
}

// isUnopened reports whether no file here shows more than a service that has yet to open.
func (d *Disk) isUnopened() bool {
	return d.err == nil && d.serviceRow().Status == tables.ServiceOpening && d.floor == d.position
}

// SetUnopened describes the ledger of a waiting node as one without an opening. That has nothing
// which a ledger with the opening lacks, so the node joins a successor of any position.
func (s *Self) SetUnopened(hasAllSeats bool) {
	s.Floor = Position{Service: s.Ledger.Service}
	s.Unopened = Unopened{
		Service: s.Ledger.Service, Voters: countVoting(s.Seats), HasAllSeats: hasAllSeats,
	}
}

// DiscardUnsigned empties the folder of a ledger whose power failed before its first signature. It
// leaves any other ledger as it is.
func (f *Folders) DiscardUnsigned(ctx context.Context) error {
	files, err := listFiles(f.Ledger)
	if err != nil || len(files) != 1 || files[0].name != (chunk.Name{First: 1}) {
		return err
	}
	isSigned := false
	files[0].walk(ctx, func(e *ledger.Entry) { isSigned = isSigned || prefix.IsSignature(e) })
	if isSigned || ctx.Err() != nil {
		return ctx.Err()
	}
	return f.discard()
}

// prepareNextAttempt leaves a folder from which the next start founds. After a power cut at any
// step, that start either founds or comes here again.
func (b *Boot) prepareNextAttempt() error {
	tx := b.disk.state.Begin()
	attempt, _, err := tables.FoundingAttempt.Get(tx)
	tx.Release()
	if err != nil {
		return err
	}
	if err := b.cfg.Node.InstructFounding(attempt + 1); err != nil {
		return err
	}
	return b.cfg.Folders.discard()
}

// discard empties the folder of an unopened ledger. If that were only set aside, a later boot could
// take it for a longer version of the next attempt's ledger.
func (f *Folders) discard() error {
	dir := f.Ledger
	files, errFiles := listFiles(dir)
	entries, err := foreign.ReadDir(dir)
	err = errors.Join(err, errFiles)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		isLedger := slices.ContainsFunc(files, func(l file) bool { return l.path == path })
		if err == nil && !isLedger {
			err = os.RemoveAll(path)
		}
	}
	for _, l := range slices.Backward(files) { // the last one first, so that there is no gap
		if err == nil {
			err = os.Remove(l.path)
		}
	}
	return errors.Join(err, chunk.OS.SyncDir(dir))
}
