// selection.go decides which entries a listing has, and accounts for those that it may lack.

package cli

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/ledger/chunk"
	"concordat/ledger/txtime"
	"concordat/node/client/credential"
	"concordat/node/tools/audit/ledgercheck"
)

// entrySelection is the range or period of a list of entries, or of a history of governance.
type entrySelection struct {
	flags    *showFlags
	dir      *chunk.Dir
	from, to ledger.Seqno
	members  map[string]bool // whose requests are wanted; nil for all entries
	audit    *entryAudit     // nil if nothing is to be verified

	nextTime  func() (signatureTime, bool)
	stopTimes func()
	covering  signatureTime // the first signature at or after the current entry
	lastTime  time.Time     // of the last entry that had one
	untimed   int           // entries of the range that have no time
	segments  txtime.SegmentReader
	steps     []txtime.Step
}

// selectEntries audits the ledger if the flags ask for that. The caller calls stopTimes.
func (a *app) selectEntries(f *showFlags, files credential.Reader, dirs []string,
	d *chunk.Dir) (s *entrySelection, err error) {
	s = &entrySelection{flags: f, dir: d}
	s.from, s.to = f.seqnoRange()
	times := readSignatureTimes(d, s.from)
	if f.needsAudit() {
		if s.audit, err = a.auditEntries(f, files, dirs, s.from, min(s.to, d.Last())); err != nil {
			return nil, err
		}
		times = slices.Values(s.audit.times)
	}
	s.members, err = findMembers(d, f.member)
	if err := cmp.Or(f.from.checkInLedger(d), f.to.checkInLedger(d), err); err != nil {
		if s.audit != nil && !s.audit.report.OK() { // so what it lacks may exist all the same
			err = refused(fmt.Errorf("%w; but the ledger does not verify: %s", err,
				firstFault(s.audit.report)))
		}
		return nil, err
	}
	s.nextTime, s.stopTimes = iter.Pull(times)
	return s, nil
}

// selectEntry takes the next entry of the ledger, and reports whether it is in the range and the
// period. Its verdict counts even if a filter then drops it, because it may have been altered to
// escape that filter.
func (s *entrySelection) selectEntry(e *ledger.Entry, seqno ledger.Seqno) (at time.Time,
	verdict entryVerdict, selected bool) {
	if seqno < s.from || seqno > s.to {
		return at, verdict, false
	}
	s.audit.observePrinted(e)
	if segment, _ := s.segments.Add(seqno, e.Public.Writes); segment.Step != nil {
		s.steps = txtime.AppendStep(s.steps, *segment.Step)
	}
	at, verdict = s.signedAt(seqno), s.audit.recordVerdict(seqno)
	if at.IsZero() {
		s.untimed++
		return at, verdict, !s.flags.hasPeriod()
	}
	s.lastTime = at
	return at, verdict, s.flags.isInPeriod(at)
}

// signedAt returns the time of an entry. It is zero if no signature gives it one, or if an audit
// did not prove both. Seqnos must ascend.
func (s *entrySelection) signedAt(seqno ledger.Seqno) time.Time {
	for s.covering.seqno < seqno {
		var ok bool
		if s.covering, ok = s.nextTime(); !ok {
			return time.Time{}
		}
	}
	if s.covering.unix == 0 || s.audit != nil && (s.audit.report.Of(seqno) != audit.Proven ||
		s.audit.report.Of(s.covering.seqno) != audit.Proven) {
		return time.Time{}
	}
	return time.Unix(s.covering.unix, 0)
}

// describeGaps returns a warning for each way in which the finished listing may be incomplete.
func (s *entrySelection) describeGaps() (list []string) {
	add := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	first, last := s.dir.First(), s.dir.Last()
	if s.from < first {
		add("entries %d to %d are not in these files: name the folder with the older ones too",
			s.from, min(s.to, first-1))
	}
	switch {
	case s.to != maxSeqno && s.to > last:
		add("these files end with entry %d, before the range does", last)
	case !s.lastTime.IsZero() && s.lastTime.Before(s.flags.to.until):
		add("these files end at %s, before the period does", formatSignedAt(s.lastTime))
	}
	if s.flags.hasPeriod() && s.untimed > 0 {
		add("left out, because no signature gives them a time: %s",
			escape.Plural(s.untimed, "entry", "entries"))
	}
	if s.flags.hasPeriod() {
		for _, step := range s.steps {
			add("%s, so entries may be misdated by as much", step)
		}
	}
	if damaged := s.dir.Damaged(); len(damaged) > 0 {
		add("%s could not be read: %v", escape.Plural(len(damaged), "file", "files"), damaged[0])
	}
	if s.audit == nil {
		return list
	}
	r := s.audit.report
	if s.to > last && r.Last.Seqno > last {
		add("entries %d to %d are not listed: they are new, or in an unfinished file outside the first folder", last+1, r.Last.Seqno)
	}
	if s.to > last && r.EndsEarly != nil {
		add("%s", ledgercheck.DescribeEarlyEnd(r.EndsEarly))
	}
	if !r.OK() {
		add("the ledger as a whole does not verify: %s", firstFault(r))
	}
	return list
}

// selectionError returns the error for the finished listing.
func (s *entrySelection) selectionError() error {
	if s.audit != nil {
		if !s.audit.report.OK() && s.dependsOnWholeLedger() {
			return refused(errNotProven)
		}
		if err := s.audit.exitError(s.flags.transaction); err != nil {
			return err
		}
	}
	if s.flags.hasPeriod() && s.untimed > 0 && s.lastTime.IsZero() && s.from == 1 {
		return errNoTimes
	}
	return nil
}

// dependsOnWholeLedger reports whether a fault outside the entries that were read can make the
// listing wrong. Such a fault can hide the ledger's end, a signature or the name of a member.
func (s *entrySelection) dependsOnWholeLedger() bool {
	return s.from < s.dir.First() || s.to > min(s.dir.Last(), s.audit.report.LastSigned.Seqno) ||
		s.flags.hasPeriod() || s.members != nil || len(s.flags.receipts) > 0
}
