package idempotency

import (
	"encoding/binary"
	"encoding/hex"
	"strings"
	"time"

	"concordat/ledger/kv"
)

// This file refuses keys that carry their time and may have been forgotten. An owner's horizon is
// made of the times in its own keys, so no other caller's clock moves it.

type unixMillis int64

const (
	// horizonStep is what horizons are rounded up to. Each change of one makes the running requests
	// of its owner conflict.
	horizonStep unixMillis = 1000
	// maxClockLead is how far a key's time may be ahead and still move a horizon.
	maxClockLead unixMillis = 24 * 60 * 60 * 1000
	// minLap is less than a service needs to fill the ring.
	minLap unixMillis = 1000
)

func nowMillis() unixMillis { return unixMillis(time.Now().UnixMilli()) }

// ParseUUID reads the form 8-4-4-4-12 of RFC 9562. It returns the nil UUID for any other text.
func ParseUUID(text string) (id [16]byte) {
	if len(text) != 36 || text[8] != '-' || text[13] != '-' || text[18] != '-' || text[23] != '-' {
		return id
	}
	n, err := hex.Decode(id[:], []byte(strings.ReplaceAll(text, "-", "")))
	if err != nil || n != len(id) {
		return [16]byte{}
	}
	return id
}

// parseKeyTime returns the time of a UUIDv7, at least 1. Any other key has the time 0.
func parseKeyTime(key string) unixMillis {
	id := ParseUUID(key)
	if version, variant := id[6]>>4, id[8]>>6; version != 7 || variant != 0b10 {
		return 0
	}
	return max(1, unixMillis(binary.BigEndian.Uint64(id[:])>>16))
}

// fitsHorizon reports whether a key with this time may move its owner's horizon. Any other key
// leaves traces, so a wrong clock here lets no key write twice.
func fitsHorizon(owner Digest, time unixMillis) bool {
	if owner == AnonymousOwner { // strangers share this horizon
		return time != 0 && time <= nowMillis()
	}
	return time != 0 && time <= nowMillis()+maxClockLead
}

// timeToStore returns the key's time, negated if it is too far ahead for the horizon. Nodes of
// 0.7.0 move no horizon for such a row.
func (r *Request) timeToStore() unixMillis {
	if fitsHorizon(r.Owner, r.time) {
		return r.time
	}
	return -r.time
}

// ExpiredError refuses a key that the store does not have, but may have had.
type ExpiredError struct{ Horizon time.Time }

func (e *ExpiredError) Error() string {
	return "the key is dated before " + e.Horizon.Format(time.RFC3339)
}

// checkHorizon refuses a key without a row if it may have had one.
func (s *Store) checkHorizon(tx *kv.Tx, r *Request) error {
	if r.time == 0 {
		return nil
	}
	horizon, err := readHorizon(tx, r.Owner)
	if err != nil {
		return err
	}
	horizon = max(horizon, s.legacyHorizonAt(nowMillis()))
	if r.time >= horizon {
		return nil
	}
	return &ExpiredError{time.UnixMilli(int64(horizon)).UTC()}
}

func readHorizon(tx *kv.Tx, owner Digest) (unixMillis, error) {
	value, ok := tx.Map(HorizonTable).Get(owner[:])
	if !ok {
		return 0, nil
	}
	if len(value) < 8 {
		return 0, errStoredRow
	}
	return unixMillis(binary.LittleEndian.Uint64(value)), nil
}

// advanceHorizon records that a transaction forgets a key with this time.
func advanceHorizon(tx *kv.Tx, owner Digest, time unixMillis) error {
	if time == 0 {
		return nil
	}
	horizon, err := readHorizon(tx, owner)
	if err != nil || time < horizon {
		return err
	}
	horizon = (time/horizonStep + 1) * horizonStep
	tx.Map(HorizonTable).Put(owner[:], binary.LittleEndian.AppendUint64(nil, uint64(horizon)))
	return nil
}

// legacyHorizon covers what nodes that know no labels have stored or replaced. The times of those
// keys are unknown, so it is the time at which a primary first saw the newest legacy row.
type legacyHorizon struct {
	time   unixMillis // 0 if there never was such a row
	end    uint64     // the number after that row's
	stored bool
}

func (h *legacyHorizon) read(tx *kv.Tx, legacyEnd uint64) error {
	*h = legacyHorizon{stored: true}
	if value, ok := tx.Map(HorizonTable).Get(legacyOwner[:]); ok {
		if len(value) < 16 {
			return errStoredRow
		}
		h.time = unixMillis(binary.LittleEndian.Uint64(value))
		h.end = binary.LittleEndian.Uint64(value[8:])
	}
	if legacyEnd > h.end {
		*h = legacyHorizon{time: nowMillis(), end: legacyEnd}
	}
	return nil
}

// unstoredRow returns nil if HorizonTable has the row.
func (h *legacyHorizon) unstoredRow() []byte {
	if h.stored {
		return nil
	}
	b := binary.LittleEndian.AppendUint64(nil, uint64(h.time))
	return binary.LittleEndian.AppendUint64(b, h.end)
}

// legacyHorizonAt returns the horizon of all owners.
func (s *Store) legacyHorizonAt(now unixMillis) unixMillis {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.legacy.time > now { // it came from a clock that was ahead
		s.legacy.time, s.legacy.stored = now, false
	}
	if s.next <= s.slots { // no row was ever replaced
		return 0
	}
	return min(s.legacy.time, now-minLap)
}
