package idempotency

import (
	"encoding/binary"
	"errors"
	"slices"

	"concordat/ledger/kv"
	"concordat/ledger/txtime"
)

// This file remembers the keys that no horizon covers, after their rows are gone. Such a key leaves
// traces in a hash table of its owner. That table has levels, and a trace has one slot in each. It
// takes the first slot that is free. No slot is ever emptied, so a search ends at an empty one.

const (
	// traceLifetime is how long a trace keeps its slot. It then stays until another one takes it.
	traceLifetime unixMillis = 24 * 60 * 60 * 1000
	// firstLevelSlots grow fourfold with each level, up to ten times the ring.
	firstLevelSlots = 256
	// traceLevels is how many levels new keys may fill.
	traceLevels = 24
	// aheadSlots is the first slot of the levels for UUIDv7 that are ahead of the clock. They keep
	// their slots until their own time has passed, and so must not take those of other keys.
	aheadSlots = 1 << 31
	traceSize  = 2*digestSize + 8
)

// Refusals of a key that has no row.
var (
	// ErrTraced means that the key has written.
	ErrTraced = errors.New("only a trace of the key is left")
	// ErrNoRoom means that the key is new, and that its owner has no slot for its traces.
	ErrNoRoom = errors.New("the owner has too many keys to remember")
)

// trace names what stays of a row: by its key, or by its first alias.
type trace struct {
	owner, name Digest
	first       uint32 // 0 or aheadSlots
}

// traceSlot is a row of HorizonTable that has a trace, or could have.
type traceSlot struct {
	key           []byte
	level         int
	name, content Digest     // zero if it is empty
	time          unixMillis // from which its lifetime counts; 0 if it is empty
}

// findSlot returns the slot that has a trace's name. Without one it returns the first that is free
// at the time now.
func (s *Store) findSlot(tx *kv.Tx, t trace, now unixMillis) (free traceSlot, err error) {
	hash, step := binary.LittleEndian.Uint64(t.name[:]), binary.LittleEndian.Uint64(t.name[8:])
	table, first, size := tx.Map(HorizonTable), uint64(t.first), uint64(firstLevelSlots)
	for level := 0; ; level++ {
		size = min(size, 10*s.slots)
		slot := traceSlot{level: level}
		slot.key = binary.BigEndian.AppendUint32(t.owner[:], uint32(first+hash%size))
		value, isTaken := table.Get(slot.key)
		if isTaken {
			if len(value) < traceSize {
				return free, errStoredRow
			}
			slot.name, slot.content = Digest(value), Digest(value[digestSize:])
			slot.time = unixMillis(binary.LittleEndian.Uint64(value[2*digestSize:]))
		}
		if free.key == nil && (!isTaken || slot.time+traceLifetime < now) {
			free = slot
		}
		switch {
		case !isTaken:
			return free, nil
		case slot.name == t.name:
			return slot, nil
		}
		hash, first, size = hash+step, first+size, 4*size
	}
}

// checkTraces refuses a key without a row if it has a trace, or will need one and has no room.
func (s *Store) checkTraces(tx *kv.Tx, r *Request) (err error) {
	var now int64
	needsRoom := r.timeToStore() <= 0
	if needsRoom {
		if now, err = r.Clock(); err != nil {
			return err
		}
	}
	wanted := []trace{
		{owner: legacyOwner, name: r.LegacyKey},
		{owner: r.Owner, name: r.Key}, {owner: r.Owner, name: r.Aliases[0]},
		{owner: r.Owner, name: r.Key, first: aheadSlots},
		{owner: r.Owner, name: r.Aliases[0], first: aheadSlots},
	}
	if r.time == 0 { // a UUIDv7 may be among the others, where an earlier release has stored it
		wanted = wanted[:3]
	}
	for i, t := range wanted {
		switch slot, malformed := s.findSlot(tx, t, unixMillis(now)); {
		case malformed != nil:
			return malformed
		case slot.time != 0 && slot.name == t.name:
			if r.SameContents == nil || slices.Contains(r.SameContents, slot.content) {
				return ErrTraced
			}
		case needsRoom && i >= len(wanted)-2 && slot.level >= traceLevels: // its own two
			err = ErrNoRoom
		}
	}
	return err
}

// forgetRow records that a request's transaction removes a row: by the horizon of the row's owner,
// or else by traces. Those may go beyond traceLevels, so no owner's lack of room refuses another's
// request.
func (s *Store) forgetRow(tx *kv.Tx, r *Request, row *storedRow) error {
	keyTime := max(row.time, -row.time)
	if row.time > 0 || fitsHorizon(row.owner, keyTime) {
		return advanceHorizon(tx, row.owner, keyTime)
	}
	now, err := r.Clock()
	if err != nil {
		return err
	}
	signed, _ := txtime.Signed(tx) // a clock that is set back must not shorten a lifetime
	since := uint64(max(now, signed, int64(keyTime), 1))
	for _, name := range []Digest{row.key, row.aliases[0]} {
		if name == (Digest{}) { // a row of 0.4.0 or earlier has no alias
			continue
		}
		t := trace{owner: row.owner, name: name}
		if keyTime != 0 {
			t.first = aheadSlots
		}
		slot, err := s.findSlot(tx, t, unixMillis(now))
		if err == nil && keyTime != 0 && slot.name != name { // it replaces the trace of a UUIDv7
			err = advanceHorizon(tx, row.owner, slot.time)
		}
		if err != nil {
			return err
		}
		value := slices.Concat(name[:], row.request[:])
		tx.Map(HorizonTable).Put(slot.key, binary.LittleEndian.AppendUint64(value, since))
	}
	return nil
}
