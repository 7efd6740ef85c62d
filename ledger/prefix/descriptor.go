package prefix

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"concordat/ledger"
)

// Descriptor is a committed point from which a node can enter the group, as a member knows it. It
// is sent instead of a snapshot: the entries up to it are fetched outside of raft.
type Descriptor struct {
	Index, Term uint64        // raft's place of the segment that ends at Last
	Last        ledger.TxID   // a signature transaction
	Root        ledger.Digest // over everything up to and including Last
	Views       []ledger.Seqno
	Group       Group
}

// Limits of a descriptor from a peer.
const (
	maxViews  = 1 << 20
	maxVoters = 1 << 10

	descriptorMagic = 0xCD01
)

// ErrDescriptor means that a descriptor is malformed or contradicts itself.
var ErrDescriptor = errors.New("the descriptor of a starting point is malformed")

// Marshal encodes it: little-endian integers, lists after their length, the view history as pairs
// of view and first seqno.
func (d *Descriptor) Marshal() []byte {
	le := binary.LittleEndian
	b := le.AppendUint16(nil, descriptorMagic)
	for _, v := range []uint64{d.Index, d.Term, d.Last.View, d.Last.Seqno} {
		b = le.AppendUint64(b, v)
	}
	b = append(b, d.Root[:]...)
	for _, list := range [][]uint64{d.Group.Voters, d.Group.Outgoing, d.viewStartPairs()} {
		b = le.AppendUint32(b, uint32(len(list)))
		for _, v := range list {
			b = le.AppendUint64(b, v)
		}
	}
	return b
}

// viewStartPairs returns the history without views that have no entry: view, first seqno, and so
// on. A service that has run for long had many elections without entries.
func (d *Descriptor) viewStartPairs() (list []uint64) {
	for i, first := range d.Views {
		if i+1 == len(d.Views) || d.Views[i+1] != first {
			list = append(list, uint64(i)+1, first)
		}
	}
	return list
}

// ParseDescriptor decodes a descriptor from a peer. It allocates at most a small multiple of the
// input, and checks that the parts match.
func ParseDescriptor(b []byte) (d Descriptor, err error) {
	le := binary.LittleEndian
	const fixed = 2 + 4*8 + len(ledger.Digest{})
	if len(b) < fixed || le.Uint16(b) != descriptorMagic {
		return d, ErrDescriptor
	}
	d.Index, d.Term, d.Last.View, d.Last.Seqno = le.Uint64(b[2:]), le.Uint64(b[10:]),
		le.Uint64(b[18:]), le.Uint64(b[26:])
	copy(d.Root[:], b[34:])
	b = b[fixed:]
	var lists [3][]uint64
	for i := range lists {
		if lists[i], b, err = parseList(b); err != nil {
			return d, err
		}
	}
	if len(b) != 0 || len(lists[0]) > maxVoters || len(lists[1]) > maxVoters {
		return d, ErrDescriptor
	}
	d.Group = Group{Voters: lists[0], Outgoing: lists[1]}
	if d.Views, err = expandViewStarts(lists[2]); err != nil {
		return d, err
	}
	return d, d.validate()
}

func parseList(b []byte) (list []uint64, rest []byte, err error) {
	if len(b) < 4 {
		return nil, nil, ErrDescriptor
	}
	n := uint64(binary.LittleEndian.Uint32(b))
	b = b[4:]
	if n > uint64(len(b)/8) {
		return nil, nil, ErrDescriptor
	}
	for range n {
		list = append(list, binary.LittleEndian.Uint64(b))
		b = b[8:]
	}
	return list, b, nil
}

func expandViewStarts(pairs []uint64) (views []ledger.Seqno, err error) {
	if len(pairs)%2 != 0 {
		return nil, ErrDescriptor
	}
	for i := 0; i < len(pairs); i += 2 {
		view, first := pairs[i], pairs[i+1]
		if view <= uint64(len(views)) || view > maxViews || i > 0 && first <= pairs[i-1] ||
			i == 0 && first != 1 {
			return nil, ErrDescriptor
		}
		for uint64(len(views)) < view {
			views = append(views, first)
		}
	}
	return views, nil
}

func (d *Descriptor) validate() error {
	n := uint64(len(d.Views))
	if d.Index == 0 || d.Term > ledger.MaxView || n == 0 || d.Last.View != n || d.Term < n ||
		d.Last.Seqno < d.Views[n-1] || len(d.Group.Voters) == 0 {
		return fmt.Errorf("%w: %v at raft index %d of term %d with %d views", ErrDescriptor, d.Last,
			d.Index, d.Term, n)
	}
	if !areSortedRaftIDs(d.Group.Voters) || !areSortedRaftIDs(d.Group.Outgoing) {
		return fmt.Errorf("%w: its group is %v and %v", ErrDescriptor,
			d.Group.Voters, d.Group.Outgoing)
	}
	return nil
}

// areSortedRaftIDs reports whether a list has valid raft ids, each once. Raft cannot handle any
// other list. It uses 0 for no node, and the two largest numbers for its threads.
func areSortedRaftIDs(ids []uint64) bool {
	last := uint64(0)
	for _, id := range ids {
		if id <= last || id >= math.MaxUint64-1 {
			return false
		}
		last = id
	}
	return true
}

// ViewAt returns the view of a seqno up to Last, else 0.
func (d *Descriptor) ViewAt(s ledger.Seqno) ledger.View {
	if s == 0 || s > d.Last.Seqno {
		return 0
	}
	lo, hi := 0, len(d.Views)
	for lo < hi { // finds the first view that starts after s
		mid := int(uint(lo+hi) / 2)
		if d.Views[mid] <= s {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return ledger.View(lo)
}
