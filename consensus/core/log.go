package core

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
)

// segRef is one raft entry: a segment, or an entry without ledger content (count 0). Its index and
// term are only in memory, and never read from a disk.
type segRef struct {
	entry        *raftpb.Entry // with its bytes; nil once memory dropped them
	data         []byte        // the segment in it
	isConfChange bool          // it changes the group, or leaves a joint one
	// the seqno from which a ledger secret announced in it is valid, 0 for none
	rekey ledger.Seqno
	index uint64
	term  uint64
	first ledger.Seqno
	count int
	size  int // as counted in pendingBytes
	phase Phase

	appendSeq    uint64 // the Append that writes it
	evictedBytes int    // the size of entry when memory dropped it
	unreadable   bool   // the ledger files do not have it as it was written

	// Fields that are used until commit.
	awaited      int // transactions that clients wait for
	start        *ledgerMark
	done         chan struct{}
	votersBefore []uint64 // the voters before it, if it changes them
	unverified   bool     // its signatures are being checked

	snapshotDue, snapshotForced bool
}

func (r *segRef) lastSeqno() ledger.Seqno { return r.first + uint64(r.count) - 1 }

// segmentLog is the raft log in terms of segments, and raft's Storage. It has all appended entries,
// written or not. Raft only asks for entries that it knows to be stable, and learns of them in the
// order of the writes.
type segmentLog struct {
	cfg Config

	baseIndex, baseTerm uint64       // the entry before refs
	baseLast            ledger.Seqno // the ledger up to there
	snapshot            func() (*raftpb.Snapshot, error)
	refs                []*segRef
	stableTo            uint64 // index up to which the own disk has it
	tailBytes           int    // bytes of entries in memory
	evictedTo           uint64 // memory may have dropped entries up to this index
}

func (l *segmentLog) lastIndex() uint64 { return l.baseIndex + uint64(len(l.refs)) }

func (l *segmentLog) lastTerm() uint64 {
	if n := len(l.refs); n > 0 {
		return l.refs[n-1].term
	}
	return l.baseTerm
}

func (l *segmentLog) entryAt(index uint64) *segRef { return l.refs[index-l.baseIndex-1] }

func (l *segmentLog) appendEntry(r *segRef) {
	l.refs = append(l.refs, r)
	l.tailBytes += len(r.entry.GetData())
}

// pop removes the last entry.
func (l *segmentLog) pop() *segRef {
	r := l.refs[len(l.refs)-1]
	l.refs = l.refs[:len(l.refs)-1]
	l.tailBytes -= len(r.entry.GetData())
	l.stableTo = min(l.stableTo, l.lastIndex())
	return r
}

// countUncommitted counts the segments after the commit index.
func (l *segmentLog) countUncommitted(commit uint64) (n int) {
	for i := l.lastIndex(); i > commit; i-- {
		if l.entryAt(i).count > 0 {
			n++
		}
	}
	return n
}

// markStable records that the appends up to seq are on the own disk.
func (l *segmentLog) markStable(seq uint64, phase func(*segRef, Phase)) {
	for l.stableTo < l.lastIndex() && l.entryAt(l.stableTo+1).appendSeq <= seq {
		l.stableTo++
		r := l.entryAt(l.stableTo)
		if r.phase == InLog {
			phase(r, Stable)
		}
	}
}

// compact evicts the bytes of old committed entries from memory, and drops the oldest entries
// completely.
func (l *segmentLog) compact(commit uint64, phase func(*segRef, Phase)) {
	limit := min(commit, l.stableTo)
	for l.tailBytes > l.cfg.TailBytes && l.evictedTo < limit {
		l.evictedTo = max(l.evictedTo, l.baseIndex) + 1
		r := l.entryAt(l.evictedTo)
		if r.isConfChange {
			continue // there are few, and they have more than a segment
		}
		l.tailBytes -= len(r.entry.GetData())
		r.entry, r.data, r.evictedBytes = nil, nil, proto.Size(r.entry)
		phase(r, InChunk)
	}
	drop := len(l.refs) - l.cfg.MaxLogSegments
	if drop <= l.cfg.MaxLogSegments/8 { // not each time, since it copies
		return
	}
	if drop = min(drop, int(l.evictedTo)-int(l.baseIndex)); drop > 0 {
		l.baseTerm, l.baseLast = l.refs[drop-1].term, l.lastSeqnoThrough(drop-1)
		for _, r := range l.refs[:drop] {
			l.tailBytes -= len(r.entry.GetData())
		}
		l.baseIndex += uint64(drop)
		l.refs = append([]*segRef(nil), l.refs[drop:]...)
	}
}

// findBySeqno returns the segment with a seqno, nil if the log has none.
func (l *segmentLog) findBySeqno(s ledger.Seqno) *segRef {
	lo, hi := 0, len(l.refs)
	// finds the first whose ledger ends at or after s; empty ones end where their successor starts
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		if l.lastSeqnoThrough(mid) < s {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if lo < len(l.refs) && l.refs[lo].count > 0 && l.refs[lo].first <= s {
		return l.refs[lo]
	}
	return nil
}

// lastSeqnoThrough returns the last seqno in the log up to refs[i].
func (l *segmentLog) lastSeqnoThrough(i int) ledger.Seqno {
	for ; i >= 0; i-- {
		if l.refs[i].count > 0 {
			return l.refs[i].lastSeqno()
		}
	}
	return l.baseLast
}

// endSeqno returns the end of the ledger at a raft index, 0 if the index is not in the log.
func (l *segmentLog) endSeqno(index uint64) ledger.Seqno {
	if index < l.baseIndex || index > l.lastIndex() {
		return 0
	}
	return l.lastSeqnoThrough(int(index-l.baseIndex) - 1)
}

// markAfter returns the mark after a raft index whose undo data is not pruned; tip is the one after
// the last.
func (l *segmentLog) markAfter(index uint64, tip *ledgerMark) *ledgerMark {
	for i := index + 1; i <= l.lastIndex(); i++ {
		if r := l.entryAt(i); r.count > 0 {
			invariant(r.start != nil, "the mark behind what is committed is kept")
			return r.start
		}
	}
	return tip
}

// votersAt returns the voters after a raft index; newest are those after the last.
func (l *segmentLog) votersAt(index uint64, newest []uint64) []uint64 {
	for i := index + 1; i <= l.lastIndex(); i++ {
		if r := l.entryAt(i); r.votersBefore != nil {
			return r.votersBefore
		}
	}
	return newest
}

// leaveJointAfter returns the newest entry after a raft index that ends a joint configuration.
func (l *segmentLog) leaveJointAfter(index uint64) leaveJointEntry {
	for i := l.lastIndex(); i > index; i-- {
		if r := l.entryAt(i); r.isConfChange && r.count == 0 {
			return leaveJointEntry{r.index, r.term}
		}
	}
	return leaveJointEntry{}
}

// rekeyAfter returns the seqno from which the oldest ledger secret announced after a raft index is
// valid; 0 for none.
func (l *segmentLog) rekeyAfter(index uint64) ledger.Seqno {
	for i := index + 1; i <= l.lastIndex(); i++ {
		if r := l.entryAt(i); r.rekey != 0 {
			return r.rekey
		}
	}
	return 0
}

// resetTo drops everything and continues after an index.
func (l *segmentLog) resetTo(index, term uint64, last ledger.Seqno) {
	l.refs, l.tailBytes = nil, 0
	l.baseIndex, l.baseTerm, l.baseLast, l.stableTo, l.evictedTo = index, term, last, index, index
}

// InitialState implements raft.Storage. Votes are not stored, since an identity ends with its
// process.
func (l *segmentLog) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	o := &l.cfg.Origin
	term, group := o.View-1, Group{Voters: l.cfg.Voters}
	if o.Index > 0 {
		term, group = o.Term, o.Group
	}
	return &raftpb.HardState{
		Term: proto.Uint64(term), Vote: proto.Uint64(0), Commit: proto.Uint64(o.Index),
	}, confState(group), nil
}

// FirstIndex implements raft.Storage.
func (l *segmentLog) FirstIndex() (uint64, error) { return l.baseIndex + 1, nil }

// LastIndex implements raft.Storage.
func (l *segmentLog) LastIndex() (uint64, error) { return l.lastIndex(), nil }

// Term implements raft.Storage.
func (l *segmentLog) Term(i uint64) (uint64, error) {
	switch {
	case i == l.baseIndex:
		return l.baseTerm, nil
	case i < l.baseIndex:
		return 0, raft.ErrCompacted
	case i > l.lastIndex():
		return 0, raft.ErrUnavailable
	}
	return l.entryAt(i).term, nil
}

// Entries implements raft.Storage, from memory alone: a segment that memory has dropped is a stub
// (read.go). Raft applies none of those, and only sends them.
func (l *segmentLog) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	if lo <= l.baseIndex {
		return nil, raft.ErrCompacted
	}
	if hi > l.lastIndex()+1 {
		return nil, raft.ErrUnavailable
	}
	var out []*raftpb.Entry
	var size uint64
	for i := lo; i < hi; i++ {
		r := l.entryAt(i)
		e, bytes := r.entry, r.evictedBytes
		switch {
		case r.unreadable:
			return nil, raft.ErrCompacted // with ErrUnavailable raft would panic
		case e == nil:
			e = stubOf(r)
		default:
			bytes = proto.Size(e)
		}
		if size += uint64(bytes); size > maxSize && len(out) > 0 {
			break
		}
		out = append(out, e)
	}
	return out, nil
}

// Snapshot implements raft.Storage. It returns a pointer snapshot: a Descriptor in place of a
// state.
func (l *segmentLog) Snapshot() (*raftpb.Snapshot, error) { return l.snapshot() }
