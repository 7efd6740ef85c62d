package store

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"concordat/ledger/kv"
)

// proceedKeys is the number of keys, deleted ones included, between two calls of a scan's Proceed.
const proceedKeys = 1024

// ScanSpan implements kv.Base. An iterator is a consistent view by itself, and costs less than a
// snapshot.
func (b *Base) ScanSpan(mapName string, s kv.SpanScan, f func(kv.Row) bool) error {
	if err := b.firstFailure(); err != nil {
		return err
	}
	if err := newSpanScanner(mapName, s).run(dbOf(b), f); err != nil {
		return fmt.Errorf("scan map %q: %w", mapName, err)
	}
	return nil
}

// spanScanner is one call of ScanSpan.
//
// Pebble passes any number of deleted keys in one step. But it shows each to SkipPoint, and
// compares each with the step's limit. So the limit lies beyond all keys, until countKey moves it
// to the other end. That stops the step.
type spanScanner struct {
	kv.SpanScan
	options   pebble.IterOptions
	nameBytes int // in front of each key
	keys      int
	limit     [1]byte
}

func newSpanScanner(mapName string, scan kv.SpanScan) *spanScanner {
	s := &spanScanner{SpanScan: scan}
	const framing = 3 // bytes around a name
	buf := make([]byte, 0, 2*(len(mapName)+framing)+len(s.From)+len(s.To))
	buf = appendEntryKey(buf, mapName, s.From)
	n := len(buf)
	if s.To == nil {
		buf = appendName(buf, mapName, pastName)
	} else {
		buf = appendEntryKey(buf, mapName, s.To)
	}
	s.nameBytes = n - len(s.From)
	s.options = pebble.IterOptions{LowerBound: buf[:n], UpperBound: buf[n:], SkipPoint: s.countKey}
	if !s.Reverse {
		s.limit[0] = 0xff
	}
	return s
}

// countKey skips no key.
func (s *spanScanner) countKey([]byte) bool {
	if s.keys++; s.keys%proceedKeys == 0 && !s.Proceed() {
		s.limit[0] = 0
		if s.Reverse {
			s.limit[0] = 0xff
		}
	}
	return false
}

func (s *spanScanner) run(db *pebble.DB, f func(kv.Row) bool) (err error) {
	it, err := db.NewIter(&s.options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	seek, start, step := it.SeekGEWithLimit, s.options.LowerBound, it.NextWithLimit
	if s.Reverse {
		seek, start, step = it.SeekLTWithLimit, s.options.UpperBound, it.PrevWithLimit
	}
	for at := seek(start, s.limit[:]); at == pebble.IterValid; at = step(s.limit[:]) {
		stored, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		version, value, err := splitValue(stored)
		if err != nil || !f(kv.Row{Key: it.Key()[s.nameBytes:], Value: value, Version: version}) {
			return err
		}
	}
	return nil
}
