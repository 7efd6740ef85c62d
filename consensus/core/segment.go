package core

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/chunk"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
)

// Phase is a step in the life of a segment.
type Phase uint8

// The phases of a segment; see nextPhases. Held is a segment that raft refused for now, Discarded
// one that was never in the log, RolledBack one that was.
const (
	Open Phase = iota
	Closed
	Signing
	Ready
	Held
	InLog
	Stable
	Committed
	InChunk
	Discarded
	RolledBack
)

var phaseNames = [...]string{
	"Open", "Closed", "Signing", "Ready", "Held", "InLog", "Stable", "Committed", "InChunk",
	"Discarded", "RolledBack",
}

func (p Phase) String() string { return phaseNames[p] }

// nextPhases has all allowed transitions of a segment; assertTransition enforces them.
//
//	Open       takes transactions, until closeSegment
//	Closed     its signature has a seqno; waits for its leaves and the signature before it
//	Signing    the signer has its root, until Signed
//	Ready      signed; proposed when it is the first of the pipeline
//	Held       raft refused it; Ready again after a tick or a newly applied entry
//	InLog      appended to raft's log; a follower's segments start here
//	Stable     on the own disk; skipped when a majority of others commits first
//	Committed  committed by raft and, if another node signed it, verified
//	InChunk    only means that memory dropped the segment
//
// A segment before InLog is Discarded when the leader steps down. One that is InLog or Stable is
// RolledBack when a newer leader or a fetch replaces it. Invariant: segments enter the log in seqno
// order and unchanged, and a committed one is never rolled back.
var nextPhases = [...][]Phase{
	Open:      {Closed, Discarded},
	Closed:    {Signing, Discarded},
	Signing:   {Ready, Discarded},
	Ready:     {InLog, Held, Discarded},
	Held:      {Ready, Discarded},
	InLog:     {Stable, Committed, RolledBack},
	Stable:    {Committed, RolledBack},
	Committed: {InChunk},
	InChunk:   {}, Discarded: {}, RolledBack: {},
}

// SegmentEvent is one step of a segment, for Trace.
type SegmentEvent struct {
	First, Last ledger.Seqno // Last is the signature transaction, 0 while the segment is open
	View        ledger.View
	From, To    Phase
}

// ledgerMark has everything that is needed to continue the ledger after a signature transaction, or
// at its very start. To undo a segment, the mark before it is enough.
type ledgerMark = prefix.Mark

// Slot holds one sequenced transaction in the open segment. Between Sequence and the end of Seal it
// belongs to the caller of Sequence, then to the core again.
type Slot struct {
	id     ledger.TxID
	flags  ledger.Flags
	claims ledger.Digest
	stamp  bool
	answer bool
	ws     ledger.WriteSet
	secret Secret

	entry  []byte // the sealed entry; its memory is reused
	leaf   ledger.Digest
	sealed atomic.Bool

	awaited bool // a client waits for the commit; always used by the core only
}

// ID returns the transaction's id.
func (s *Slot) ID() ledger.TxID { return s.id }

// Seal encodes, encrypts and hashes the transaction. It is the expensive part of a write, and runs
// outside the core, on the goroutine that submits it. After an error the ledger has a gap that
// cannot be filled, and the node must stop.
func (s *Slot) Seal() (err error) {
	claims := s.claims
	if s.stamp {
		claims = ledger.StampFor(claims, s.id, s.secret)
	}
	if s.answer {
		evidence := ledger.CommitEvidence(s.id, s.secret.CommitNonce(s.id))
		claims = answer.Stamp(claims, ledger.CommitEvidenceDigest(evidence))
	}
	s.entry, _, s.leaf, err = ledger.AppendEntry(s.entry[:0], s.id, s.flags, claims, s.ws, s.secret)
	if err != nil {
		return fmt.Errorf("entry %v was sequenced but cannot be written: %w", s.id, err)
	}
	s.sealed.Store(true)
	return nil
}

const (
	// slotsPerBlock is the number of slots allocated at once. Slots never move.
	slotsPerBlock = 64
	// maxRetainedEntry is the size of the largest entry whose memory a slot retains.
	maxRetainedEntry = 4 << 10
	// maxRetainedBuffer is the size of the largest buffer that a segment retains.
	maxRetainedBuffer = 2 << 20
)

// segment is a segment before it is in the log.
type segment struct {
	phase Phase
	view  ledger.View
	first ledger.Seqno

	// Fields of the open segment.
	slots         []*[slotsPerBlock]Slot
	count         int // transactions, without the signature transaction
	bytes         int // their entries
	awaited       int // number of them whose clients wait for commit
	backlog       backlog
	since         time.Duration
	sinceSet      bool // since is set
	forceChunk    bool // a transaction requested the end of the chunk
	forceSnapshot bool // a transaction requested a snapshot
	// rekey is the seqno from which the first ledger secret announced in it is valid.
	rekey ledger.Seqno
	// changes are the changes of the group by one of its transactions; at most one has any.
	changes      []NodeChange
	votersBefore []uint64 // the voters before it

	// Set at close.
	sig ledger.TxID

	// Set when everything before it is signed: the segment is being folded.
	foldBegun bool
	start     ledgerMark
	tree      merkle.Frontier // over start and the folded leaves
	rotation  chunk.Rotation
	leaves    []ledger.Digest // start's leaf, then the folded ones
	folded    int
	data      []byte // header and folded entries

	// Set when it is signed.
	end         ledgerMark
	snapshotDue bool

	done chan struct{} // closed at commit or discard; nil until a caller waits
}

func (s *segment) slotAt(i int) *Slot { return &s.slots[i/slotsPerBlock][i%slotsPerBlock] }

// addSlot adds one slot and returns it.
func (s *segment) addSlot() *Slot {
	if s.count == len(s.slots)*slotsPerBlock {
		s.slots = append(s.slots, new([slotsPerBlock]Slot))
	}
	s.count++
	return s.slotAt(s.count - 1)
}

// recycle empties a segment whose slots are no longer being sealed.
func (s *segment) recycle() *segment {
	for i := range s.count {
		slot := s.slotAt(i)
		slot.ws, slot.secret = nil, nil
		slot.sealed.Store(false)
		if cap(slot.entry) > maxRetainedEntry {
			slot.entry = nil
		}
	}
	data := s.data
	if cap(data) > maxRetainedBuffer {
		data = nil
	}
	return &segment{slots: s.slots, leaves: s.leaves[:0], data: data[:0]}
}

// Header of a segment in a raft entry. The entries follow in the form of the ledger files; their
// own headers have their lengths.
const (
	segmentHeaderSize = 16
	segmentMagic      = 0xC5
	segmentVersion    = 1
)

func appendSegmentHeader(dst []byte, first ledger.Seqno, count int) []byte {
	dst = append(dst, segmentMagic, segmentVersion, 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(count))
	return binary.LittleEndian.AppendUint64(dst, first)
}

// parseSegmentHeader returns the numbers in a header that this node has made.
func parseSegmentHeader(b []byte) (first ledger.Seqno, count int) {
	return binary.LittleEndian.Uint64(b[8:]), int(binary.LittleEndian.Uint32(b[4:]))
}

// parsedSegment has the parts of a raft entry's data.
type parsedSegment struct {
	first   ledger.Seqno
	entries [][]byte
}

// parseSegment splits the data of a raft entry. It checks all bounds, but not the entries
// themselves.
func parseSegment(b []byte) (p parsedSegment, ok bool) {
	if len(b) < segmentHeaderSize || b[0] != segmentMagic || b[1] != segmentVersion ||
		b[2] != 0 || b[3] != 0 {
		return p, false
	}
	count := binary.LittleEndian.Uint32(b[4:])
	p.first = binary.LittleEndian.Uint64(b[8:])
	b = b[segmentHeaderSize:]
	if count == 0 || uint64(count) > uint64(len(b)/ledger.HeaderSize) || p.first == 0 {
		return p, false
	}
	p.entries = make([][]byte, 0, count)
	for range count {
		entry, rest, err := ledger.Cut(b)
		if err != nil {
			return p, false
		}
		p.entries, b = append(p.entries, entry), rest
	}
	return p, len(b) == 0
}
