package core

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
	"concordat/ledger/prefix"
)

// appendReplicated executes a segment of another leader, which Step has checked. It is never one
// that this node made itself in an earlier view: such a segment either was overwritten or is still
// in the log.
func (c *Core) appendReplicated(e *raftpb.Entry, job *Append) {
	invariant(len(c.prepared) > 0 && c.prepared[0].index == e.GetIndex() &&
		c.prepared[0].term == e.GetTerm(),
		"I11: what is appended was checked")
	p := &c.prepared[0]
	c.prepared = c.prepared[1:]
	invariant(p.start.Last == c.tip.Last, "I4: what is appended follows what is there")
	ref := p.ref
	ref.appendSeq = job.seq
	if ref.count > 0 {
		start := p.start
		ref.start = &start
		c.applyToState(p.checked)
		c.pendingBytes += int64(ref.size)
		job.Segments = append(job.Segments, ref.data[segmentHeaderSize:])
		c.requestVerification(ref, &p.checked[len(p.checked)-1])
	}
	c.tip = p.end
	c.setVoters(p.voters)
	c.log.appendEntry(ref)
}

// applyToState applies checked entries to the state.
func (c *Core) applyToState(list []prefix.VerifiedEntry) {
	for i := range list {
		id := list[i].Entry.ID()
		invariant(id.Seqno == c.nextSeqno, "I4: seqnos have no gap")
		c.nextSeqno++
		c.views.observe(id)
		c.cfg.State.Apply(id, list[i].Writes)
	}
}

// VerifyJob asks for a check of the two signatures over a root. That takes more than a millisecond,
// so it runs outside the core. The entries under the signatures are reported as committed only
// after it. Everything in the job is constant.
type VerifyJob struct {
	ID   ledger.TxID // of the signature transaction
	Root ledger.Digest
	// Writes are the tables of the signature transaction.
	Writes ledger.WriteSet

	ref *segRef
}

func (c *Core) requestVerification(ref *segRef, x *prefix.VerifiedEntry) {
	ref.unverified = true
	c.effects.Verify = append(c.effects.Verify, &VerifyJob{
		ID: x.Entry.ID(), Root: x.Root, Writes: x.Writes, ref: ref,
	})
}

// Verified completes a job whose signatures are valid. If they are invalid, the replica must be
// stopped instead: the leader that made them is broken.
func (c *Core) Verified(j *VerifyJob) {
	j.ref.unverified = false
	c.processReady()
}

// ErrStale means that a fetch is no longer needed.
var ErrStale = errors.New("the fetched entries are no longer needed")

// Fetch asks for committed entries that raft does not send any more. They come from a peer's
// ledger, outside of raft, and go to Install.
type Fetch struct {
	Peer uint64 // the peer that made the offer
	From ledger.Seqno
	To   Descriptor

	message *Message
}

// handleSnapshotOffer handles a pointer snapshot: the leader's position, in place of entries that
// it no longer has. Raft gets it only after all entries up to there are local.
func (c *Core) handleSnapshotOffer(m *Message) error {
	meta := m.GetSnapshot().GetMetadata()
	d, err := prefix.ParseDescriptor(m.GetSnapshot().GetData())
	if err != nil {
		return prefix.Forgedf("%016x offers no starting point: %v", m.GetFrom(), err)
	}
	if d.Index != meta.GetIndex() || d.Term != meta.GetTerm() || d.Term > m.GetTerm() ||
		!d.Group.Has(c.cfg.ID) ||
		!proto.Equal(confState(d.Group), meta.GetConfState()) {
		return prefix.Forgedf("%016x offers a starting point that contradicts itself", m.GetFrom())
	}
	c.lastHeard[m.GetFrom()] = c.ticks
	s := c.rawNode.BasicStatus()
	if term, err := c.log.Term(d.Index); m.GetTerm() < s.GetTerm() || d.Index <= s.GetCommit() ||
		err == nil && term == d.Term {
		_ = c.rawNode.Step(m) // late, or the log has it: raft responds to the leader
		c.processReady()
		return nil
	}
	if d.Last.Seqno < c.groupCommit.Seqno {
		return prefix.Forgedf("%016x offers a starting point before %v, which is committed",
			m.GetFrom(), c.groupCommit)
	}
	if c.fetching != nil {
		return nil
	}
	c.fetching = &Fetch{Peer: m.GetFrom(), From: c.groupCommit.Seqno + 1, To: d, message: m}
	if d.Last.Seqno == c.groupCommit.Seqno {
		// Only raft's own entries are missing.
		if err := c.Install(c.fetching, nil); !errors.Is(err, ErrStale) {
			return err
		}
		return nil
	}
	c.effects.Fetch = c.fetching
	return nil
}

// unwrittenRun has committed entries that are not in the log and not yet on the disk. The disk may
// still have rolled-back entries in their place.
type unwrittenRun struct {
	entries   []byte
	first     ledger.Seqno
	count     int
	appendSeq uint64
}

// retainUnwritten retains the entries that are not on the disk yet, which would be lost when the
// log is reset.
func (c *Core) retainUnwritten() {
	for i := c.log.stableTo + 1; i <= c.log.lastIndex(); i++ {
		if ref := c.log.entryAt(i); ref.count > 0 {
			c.unwritten = append(c.unwritten, unwrittenRun{
				entries: ref.data[segmentHeaderSize:], first: ref.first, count: ref.count,
				appendSeq: ref.appendSeq,
			})
		}
	}
}

// pruneUnwritten drops the runs that appends up to seq have written.
func (c *Core) pruneUnwritten(seq uint64) {
	c.unwritten = slices.DeleteFunc(c.unwritten, func(u unwrittenRun) bool {
		return u.appendSeq <= seq
	})
}

// FetchFailed gives up a fetch; the leader will offer another one.
func (c *Core) FetchFailed(f *Fetch) {
	if c.fetching == f {
		c.fetching = nil
	}
}

// Install replaces all entries after this node's commit point by fetched ones, back to back from
// f.From to f.To.Last. Raft then continues from there. The entries are checked like any others,
// against the views and the root that the peer named. The caller has checked the last signature.
func (c *Core) Install(f *Fetch, entries []byte) error {
	if c.fetching != f {
		return ErrStale
	}
	c.fetching = nil
	s := c.rawNode.BasicStatus()
	term, err := c.log.Term(f.To.Index)
	if f.From != c.groupCommit.Seqno+1 || f.message.GetTerm() < s.GetTerm() ||
		f.To.Index <= s.GetCommit() || err == nil && term == f.To.Term ||
		s.RaftState == raft.StateLeader {
		return ErrStale
	}
	list, end, err := c.verifyFetched(f, entries)
	if err != nil {
		return err
	}
	c.appendSeq++
	job := &Append{seq: c.appendSeq}
	for c.log.lastIndex() > c.commitIndex {
		if ref := c.log.entryAt(c.log.lastIndex()); ref.first <= f.To.Last.Seqno {
			c.deferWaiters(ref) // the new entries decide
		}
		c.popLogEntry(job)
	}
	c.retainUnwritten()
	c.rollbackToTip()
	c.applyToState(list)
	c.tip = end
	c.setVoters(f.To.Group.Voters)
	if len(entries) > 0 {
		job.Segments = [][]byte{entries}
		c.unwritten = append(c.unwritten, unwrittenRun{
			entries: entries, first: f.From, count: len(list), appendSeq: job.seq,
		})
	}
	c.requestAppend(job)
	c.installing = &f.To
	_ = c.rawNode.Step(f.message)
	// Not earlier: raft would find the point in the log, and install nothing.
	c.log.resetTo(f.To.Index, f.To.Term, f.To.Last.Seqno)
	c.processReady()
	invariant(c.installing == nil, "I9: raft goes on where it was told to")
	return nil
}

func (c *Core) verifyFetched(f *Fetch, entries []byte) (list []prefix.VerifiedEntry, end ledgerMark,
	err error) {
	at := *c.log.markAfter(c.commitIndex, &c.tip)
	secrets := c.secretsAfter(c.commitIndex)
	run := prefix.NewAfter(at, &secrets, c.cfg.SnapshotTxCount, f.To.ViewAt)
	for len(entries) > 0 {
		entry, rest, err := ledger.Cut(entries)
		if err != nil {
			return nil, end, prefix.Forgedf("the fetched entries end in the middle of one after %v",
				run.Last())
		}
		x, err := run.VerifyNext(entry)
		if err != nil {
			return nil, end, err
		}
		list, entries = append(list, x), rest
	}
	end = run.Mark()
	if run.Last() != f.To.Last || end.Last != f.To.Last || end.Root() != f.To.Root {
		return nil, end, prefix.Forgedf("the fetched entries lead to %v and not to the root at %v",
			run.Last(), f.To.Last)
	}
	return list, end, nil
}

// finishInstall records that raft continues after the fetched entries.
func (c *Core) finishInstall(s *raftpb.Snapshot) {
	to := c.installing
	invariant(to != nil && s.GetMetadata().GetIndex() == to.Index,
		"I9: raft restarts where the fetched entries end")
	c.installing = nil
	c.setGroup(s.GetMetadata().GetConfState())
	c.applied, c.appliedMark = to.Index, c.tip
	c.commitIndex, c.groupCommit, c.undoPrunedTo = to.Index, to.Last, to.Index
	c.cfg.State.Commit(to.Last.Seqno)
}
