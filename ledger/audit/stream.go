package audit

import (
	"bytes"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/merkle"
)

// ErrInvalid: no honest service wrote these entries after those before them.
var ErrInvalid = errors.New("the audit refuses the entries")

// maxSigns is how many signatures a Stream remembers the places of. Evidence of a snapshot at an
// older one is not compared with them.
const maxSigns = 1 << 16

// Stream audits a ledger that grows, from one signature to a later one, with the checks of Verify
// on entries. Its memory does not grow with the ledger. One goroutine uses it.
//
// No root covers the newest signature transaction, so its flags, its tag and the form of its ECDSA
// values may be wrong. Each step therefore begins with that transaction, and may bring other bytes
// for it than the step before.
type Stream struct {
	at   *Point
	c    *checker // after the signature at `at`; nil if it must be made again
	last []byte   // that signature, as c has read it
}

// NewStream returns a stream that continues at a point, or begins with entry 1 if that is nil.
func NewStream(at *Point) *Stream { return &Stream{at: at} }

// Next audits entries that end with a signature. The first one is the signature at which the stream
// is, or entry 1. The point does not tell whose ledger it is: see Point.Belongs. After an error the
// stream is where it was.
func (s *Stream) Next(entries []ledger.Entry) (*Point, error) {
	if len(entries) == 0 {
		return nil, ErrEmpty
	}
	c, err := s.begin(&entries[0])
	s.c = nil
	for i := 1; i < len(entries) && err == nil; i++ {
		err = c.take(&entries[i])
	}
	if err != nil {
		return nil, err
	}
	at := c.point()
	if at == nil {
		return nil, fmt.Errorf("%w: %v is no good signature", ErrInvalid, c.id)
	}
	c.forget()
	s.at, s.c, s.last = at, c, append(s.last[:0], entries[len(entries)-1].Raw...)
	return at, nil
}

// begin returns a checker that has read the first entry of a step.
func (s *Stream) begin(first *ledger.Entry) (*checker, error) {
	if s.c != nil && bytes.Equal(first.Raw, s.last) {
		return s.c, nil
	}
	c := newChecker(&Report{max: DefaultMaxFindings}, &wanted{})
	if s.at == nil {
		return c, c.take(first)
	}
	if err := c.resumeBefore(s.at); err != nil {
		return nil, err
	}
	if err := c.take(first); err != nil {
		return nil, err
	}
	if c.signed == nil || c.signed.id != s.at.Last {
		return nil, fmt.Errorf("%w: %v is not the signature %v", ErrInvalid, c.id, s.at.Last)
	}
	return c, nil
}

// resumeBefore starts the check with the signature of a point. A signature changes nothing but the
// tree.
func (c *checker) resumeBefore(p *Point) error {
	if err := c.resume(p); err != nil {
		return err
	}
	t, err := merkle.ParseTable(p.state.Tree)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPoint, err)
	}
	c.tree.reset(t.Peaks())
	c.next, c.signed = p.Last.Seqno, nil
	return nil
}

// take checks an entry that is in no file. Files are taken to end where the flags say.
func (c *checker) take(e *ledger.Entry) error {
	in := c.previous.file
	if in == nil || c.previous.flags&ledger.FlagChunkAfter != 0 ||
		e.Header.Flags&ledger.FlagChunkBefore != 0 {
		in = &file{}
	}
	p := prepared{raw: e.Raw, e: *e}
	c.digest(&p)
	if c.entry(&p, place{file: in}); c.report.invalid == 0 {
		return nil
	}
	for _, f := range c.report.Findings {
		if f.Severity == Invalid {
			return fmt.Errorf("%w: %v: %s", ErrInvalid, f.TxID, f.Text)
		}
	}
	return fmt.Errorf("%w: %v", ErrInvalid, c.id)
}

// forget drops what only a report needs.
func (c *checker) forget() {
	r := c.report
	r.Views, r.Findings = nil, nil
	if c.signs.n >= maxSigns {
		r.First, c.signs = r.Last, seqnoSet{}
		c.signs.add(r.Last.Seqno)
	}
}
