// position.go finds the entries that people mean by a seqno, a transaction id or a time.

package cli

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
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

// seqnoRange returns the seqnos that the flags ask for. A time leaves its end of the range open.
func (f *showFlags) seqnoRange() (from, to ledger.Seqno) {
	return max(f.from.id.Seqno, 1), cmp.Or(f.to.id.Seqno, maxSeqno)
}

// hasPeriod reports whether an end of the range is a time.
func (f *showFlags) hasPeriod() bool { return !f.from.at.IsZero() || !f.to.at.IsZero() }

// isInPeriod reports whether a time is in the period, which has its start but not its end. So
// adjacent periods share no entry. Times can step back, above all under primaries before 0.6.0,
// so a period need not be one run of seqnos.
func (f *showFlags) isInPeriod(at time.Time) bool {
	return !at.Before(f.from.at) && (f.to.at.IsZero() || at.Before(f.to.until))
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

// signatureTime is the time in a signature transaction. It is also the time of all entries since
// the signature before.
type signatureTime struct {
	seqno ledger.Seqno
	unix  int64 // 0 if it has none
}

func newSignatureTime(e *ledger.Entry) signatureTime {
	s := signatureTime{seqno: e.Seqno}
	if at, ok := receipt.SignedAt(e.Public.Writes); ok {
		s.unix = at.Unix()
	}
	return s
}

// readSignatureTimes reads ahead of a listing, without verifying anything. It ends at the first
// damage, which the listing reports when it gets there.
func readSignatureTimes(d *chunk.Dir, from ledger.Seqno) iter.Seq[signatureTime] {
	return func(yield func(signatureTime) bool) {
		_ = d.WalkParsed(from, func(e *ledger.Entry, _ chunk.Item) error {
			if receipt.IsSignature(e.Public.Writes) && !yield(newSignatureTime(e)) {
				return errStopWalk
			}
			return nil
		})
	}
}

// formatSignedAt returns "" for an entry without a time.
func formatSignedAt(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.RFC3339)
}

// maxSeqno is the upper bound of an open-ended range.
const maxSeqno = ^ledger.Seqno(0)
