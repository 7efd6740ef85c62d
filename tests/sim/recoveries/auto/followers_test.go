package auto

import (
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/witness"
)

type followerMode string

const (
	current followerMode = "current"
	behind  followerMode = "behind" // it notes checkpoints of an open service, and fetches nothing
	down    followerMode = "down"
)

type follower struct {
	name string
	side side
	mode followerMode
	folder
	backup      folder
	wasRestored bool
}

func (f *follower) String() string { return f.name }

// folder is what a follower stores. A copy of the value is a backup.
type folder struct {
	root   *entry
	memory witness.Memory
	knowledge
}

// knowledge is what a follower was shown and has done. The product does not see it.
type knowledge struct {
	shown  []*entry // the ends of ledgers
	helped []*service
}

func (k *knowledge) note(e *entry) {
	if !k.knows(e) {
		k.shown = append(slices.DeleteFunc(slices.Clone(k.shown), e.has), e)
	}
}

func (k *knowledge) knows(e *entry) bool {
	return slices.ContainsFunc(k.shown, func(end *entry) bool { return end.has(e) })
}

func (w *world) stepFollower(f *follower) {
	for _, n := range w.running {
		switch {
		case f.mode == down || !f.side.reaches(n.side) || n.log == nil || w.isDelayed():
		case n.committed.isOpen():
			f.follow(n.committed)
		case n.leads && n.log.status == tables.ServiceRecovering && n.log.count.HasQuorum():
			w.consider(f, n)
		}
	}
}

// follow takes what a node of an open service has committed.
func (f *follower) follow(e *entry) {
	if f.root.has(e) {
		return
	}
	f.note(e)
	if f.mode == behind || !e.has(f.root) ||
		f.memory.Decide(f.candidate(e)).Outcome == witness.Loses {
		f.memory.Unverified = witness.MergeCheckpoints(f.memory.Unverified, e.checkpoint())
		return
	}
	f.verify(e)
}

// verify moves the root to a later entry.
func (f *follower) verify(e *entry) {
	f.note(e)
	f.root, f.memory.Verified = e, e.checkpoint()
	for s := e.service; s.previous != nil; s = s.previous.service {
		f.memory.Unverified = witness.Opening{
			Service: s.key, Began: s.first.id.Seqno,
			PreviousBegan: s.previous.service.first.id.Seqno,
		}.DropSiblings(f.memory.Unverified)
	}
	f.memory.Unverified = f.memory.Pending(func(c witness.Checkpoint) bool {
		return e.at(c.ID.Seqno).tree() == c.Tree
	})
}

func (f *follower) candidate(e *entry) *witness.Candidate {
	return &witness.Candidate{
		Service: e.service.key, Began: e.service.first.id.Seqno,
		Tree: func(seqno ledger.Seqno) (ledger.Digest, error) { return e.at(seqno).tree(), nil },
		Missing: func() (gap *witness.Gap, _ error) {
			for lost := f.root; !e.has(lost); lost = lost.before {
				gap = &witness.Gap{From: lost.id.Seqno, Exact: true}
			}
			return gap, nil
		},
	}
}

// examine returns what a follower finds out about the successor of a primary. Its copy of the
// ledger may be fetched anew, so only its memory can refuse an older one.
func (w *world) examine(f *follower, p *node) *witness.Findings {
	s, tally := p.service, w.tally(p.committed)
	found := &witness.Findings{
		Candidate: f.candidate(s.first), AfterHead: true, OwnNodeSpoke: true,
	}
	if err := tally.CheckAllowed(); err != nil {
		found.NotAllowed = err.Error()
	}
	if err := tally.CheckApprovable(); err != nil {
		found.NoQuorum = err.Error()
	}
	if status := w.status(p); !status.Ready {
		found.NotReady = status.WaitingFor
	}
	if s.unlisted {
		found.Unlisted = "its code is not listed"
	}
	found.Running = w.findRunning(f)
	return found
}

// findRunning returns the nodes that show a member an open service with a primary.
func (w *world) findRunning(f *follower) (list []witness.Running) {
	for _, n := range w.running {
		if f.side.reaches(n.side) && w.hasWorkingPrimary(n) && n.log.isOpen() {
			list = append(list, witness.Running{Service: n.service.key, Address: n.id})
		}
	}
	return list
}

// noteHelp keeps the voted checkpoint of a successor.
func (f *follower) noteHelp(s *service) {
	point := s.first.checkpoint()
	point.Voted = true
	f.memory.Unverified = witness.MergeCheckpoints(f.memory.Unverified, point)
	f.helped = append(slices.Clip(f.helped), s)
}

// consider lets a follower approve a successor. The checkpoint and the approval are two steps.
func (w *world) consider(f *follower, p *node) {
	s := p.service
	if slices.Contains(p.log.approved, f.name) || !slices.Contains(p.log.members, f) {
		return
	}
	if s.previous != f.root && s.previous.has(f.root) {
		f.verify(s.previous)
	}
	found := w.examine(f, p)
	if refusal := f.memory.DecideApproval(found); refusal != nil {
		w.noteRefusal(found, refusal)
		return
	}
	if !slices.Contains(f.helped, s) {
		f.noteHelp(s)
		w.stepf("%s notes %s", f.name, s.key)
		return
	}
	w.checkApproval(f, s)
	s.approvers[f] = f.knowledge
	e := w.newEntry(p.log, p.view)
	e.approved = append(slices.Clip(e.approved), f.name)
	p.write(e)
	w.stepf("%s approves %s", f.name, s.key)
}

func (w *world) noteRefusal(found *witness.Findings, r *witness.Refusal) {
	switch {
	case r.Objection == witness.NotYet:
	case r.Objection == witness.Rollback:
		w.reached[refusesRollback]++
	case found.Unlisted != "":
		w.reached[refusesCode]++
	case strings.Contains(r.Reason, "is open and has a primary"):
		w.reached[refusesBesidePrevious]++
	case found.NotAllowed == "":
		w.reached[refusesSibling]++
	}
}
