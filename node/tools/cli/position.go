// position.go finds the entries that people mean by a seqno, a transaction id or a time.

package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
)

// ledgerPosition is a position in a ledger as users write it: a seqno, a transaction id or a time.
// It is the value of a flag.
type ledgerPosition struct {
	text  string
	id    ledger.TxID // the view is 0 if only a seqno was given
	at    time.Time
	until time.Time // the end of the day or month, or the same as at
}

// timeLayouts are the accepted forms of a time. Without a zone it is UTC.
var timeLayouts = []string{
	time.RFC3339, "2006-01-02T15:04:05", "2006-01-02 15:04:05",
	"2006-01-02T15:04", "2006-01-02 15:04",
}

// Set implements pflag.Value.
func (p *ledgerPosition) Set(text string) (err error) {
	*p = ledgerPosition{text: text}
	if p.id.Seqno, err = strconv.ParseUint(text, 0, 64); err == nil {
		return nil
	}
	if p.id, err = ledger.ParseTxID(text); err == nil {
		return nil
	}
	if p.at, err = time.Parse(time.DateOnly, text); err == nil {
		p.until = p.at.AddDate(0, 0, 1)
		return nil
	}
	if p.at, err = time.Parse("2006-01", text); err == nil {
		p.until = p.at.AddDate(0, 1, 0)
		return nil
	}
	for _, form := range timeLayouts {
		if p.at, err = time.Parse(form, text); err == nil {
			p.until = p.at
			return nil
		}
	}
	return errors.New("want a seqno, a transaction id as in 2.145, or a time as in 2026-03-01 or 2026-03-01T09:30:00Z")
}

// String implements pflag.Value.
func (p *ledgerPosition) String() string { return p.text }

// Type implements pflag.Value.
func (p *ledgerPosition) Type() string { return "place" }

// seqnoRange returns the requested entries. Between two signatures nothing tells when an entry was
// made. So for a time it returns all entries that may belong to it.
func (f *showFlags) seqnoRange(d *chunk.Dir) (from, to ledger.Seqno, err error) {
	from, to = max(f.from.id.Seqno, 1), f.to.id.Seqno
	for _, p := range []*ledgerPosition{&f.from, &f.to} {
		if err := p.checkInLedger(d); err != nil {
			return 0, 0, err
		}
	}
	if f.to.text == "" || !f.to.at.IsZero() {
		to = maxSeqno
	}
	if !f.from.at.IsZero() || !f.to.at.IsZero() {
		if from, to, err = f.resolveTimes(d, from, to); err != nil {
			return 0, 0, err
		}
	}
	return from, to, nil
}

// validateRange checks only the flags.
func (f *showFlags) validateRange() error {
	seqnos := f.to.text != "" && f.to.at.IsZero() && max(f.from.id.Seqno, 1) > f.to.id.Seqno
	times := !f.to.at.IsZero() && !f.from.at.Equal(f.to.at) && !f.from.at.Before(f.to.until)
	if seqnos || times {
		return usage("--from %s is after --to %s", cmp.Or(f.from.text, "1"), f.to.text)
	}
	return nil
}

// checkInLedger returns an error if the ledger has another transaction with this seqno.
func (p *ledgerPosition) checkInLedger(d *chunk.Dir) error {
	if p.id.View == 0 {
		return nil
	}
	e, err := d.Parse(p.id.Seqno)
	if errors.Is(err, chunk.ErrNotFound) {
		return fmt.Errorf("transaction %s is not in these files, which have %d to %d", p.text,
			d.First(), d.Last())
	}
	if err == nil && e.ID() != p.id {
		err = fmt.Errorf("transaction %s is not in this ledger, which has %s in its place",
			p.text, e.ID())
	}
	return err
}

var errNoTimes = errors.New("this ledger has no times, like all of CCF before version 5: name a seqno or a transaction id instead")

// resolveTimes replaces times by seqnos, with the times of the signatures.
func (f *showFlags) resolveTimes(d *chunk.Dir, from, to ledger.Seqno) (ledger.Seqno,
	ledger.Seqno, error) {
	s := timeRange{flags: f, from: from, to: to}
	err := d.WalkParsed(max(d.First(), 1), func(e *ledger.Entry, it chunk.Item) error {
		if at, ok := receipt.SignedAt(e.Public.Writes); ok {
			s.observeSignature(it.Seqno, at)
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	if !s.hasTimes {
		return 0, 0, errNoTimes
	}
	return s.from, s.to, nil
}

// timeRange is the part of a ledger between two times. The clock of a new primary may be slower
// than that of the last one, so times can go back.
type timeRange struct {
	flags           *showFlags
	from, to        ledger.Seqno
	hasTimes, begun bool
}

func (s *timeRange) observeSignature(seqno ledger.Seqno, at time.Time) {
	s.hasTimes = true
	s.begun = s.begun || !at.Before(s.flags.from.at)
	if !s.begun {
		s.from = seqno + 1
	}
	if s.flags.to.at.IsZero() {
		return
	}
	switch {
	case at.Before(s.flags.to.until):
		s.to = maxSeqno
	case s.to == maxSeqno:
		s.to = seqno
	}
}

// maxSeqno is the upper bound of an open-ended range.
const maxSeqno = ^ledger.Seqno(0)
