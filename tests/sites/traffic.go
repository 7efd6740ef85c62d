package sites

import (
	"fmt"
	"time"

	"concordat/tests/wan"
)

// Traffic is what some writes have cost.
type Traffic struct {
	// Sent are the bytes on all links, and Ledger those by which the primary's ledger grew.
	Sent, Ledger int64
}

// Copies returns how many times the new part of the ledger was sent. Two backups need 2.
func (t Traffic) Copies() float64 { return float64(t.Sent) / float64(t.Ledger) }

// String is for messages.
func (t Traffic) String() string {
	return fmt.Sprintf("the sites sent %.1f MB for %.1f MB of ledger, which is %.2f times as much",
		float64(t.Sent)/1e6, float64(t.Ledger)/1e6, t.Copies())
}

// hopelessCopies ends a measurement early: nothing is learnt from waiting for more.
const hopelessCopies = 8

// Meter counts the traffic since it was started.
type Meter struct {
	service *Service
	// Primary is the primary at the start, and Backups are the others.
	Primary *Org
	Backups []*Org
	start   Traffic
}

// StartMeter waits until all that was written before has been delivered.
func (s *Service) StartMeter() (m *Meter, err error) {
	m = &Meter{service: s}
	if m.Primary, m.Backups, err = s.Roles(); err != nil {
		return nil, err
	}
	seqno, err := m.Primary.committed()
	if err != nil {
		return nil, err
	}
	if err := await("all have the ledger", func() error { return s.checkFollowed(seqno) }); err != nil {
		return nil, err
	}
	if err := s.AwaitQuiet(); err != nil {
		return nil, err
	}
	m.start, err = m.read()
	return m, err
}

func (m *Meter) read() (Traffic, error) {
	size, err := m.Primary.ledgerBytes()
	return Traffic{m.service.Net.Sent() - m.start.Sent, size - m.start.Ledger}, err
}

// Stop returns the traffic once all nodes and followers have what is committed, and the links are
// quiet.
func (m *Meter) Stop() (Traffic, error) { return m.stopAfter(func() error { return nil }) }

func (m *Meter) stopAfter(check func() error) (t Traffic, err error) {
	seqno, err := m.Primary.committed()
	if err != nil {
		return t, err
	}
	err = await("all is delivered", func() (err error) {
		if t, err = m.read(); err != nil || t.Copies() > hopelessCopies {
			return err
		}
		for _, check := range []func() error{
			func() error { return m.service.checkFollowed(seqno) }, check, m.service.checkQuiet,
		} {
			if err := check(); err != nil {
				return fmt.Errorf("%w; %v", err, t)
			}
		}
		t, err = m.read()
		return err
	})
	return t, err
}

// checkQuiet fails if the links carry more than heartbeats and roots.
func (s *Service) checkQuiet() error {
	const quietTime, quietBytes = time.Second, 100_000
	before := s.Net.Sent()
	time.Sleep(quietTime)
	if sent := s.Net.Sent() - before; sent > quietBytes {
		return fmt.Errorf("the sites sent %d bytes in %v", sent, quietTime)
	}
	return nil
}

// AwaitQuiet waits until no data is on its way, such as that for the slower backup.
func (s *Service) AwaitQuiet() error { return await("the links are quiet", s.checkQuiet) }

// LoadState writes at least so many bytes over links without limits, and then sets this link.
func (s *Service) LoadState(size int, link wan.Link) error {
	primary, _, err := s.Roles()
	if err != nil {
		return err
	}
	if err := s.SetLinks(wan.Link{}); err != nil {
		return err
	}
	const connections, batch = 4, 100 // a connection has a limited time
	writer := primary.Writer(Writes{User: Dave, Size: LargeValue})
	for left := (size + LargeValue - 1) / LargeValue; left > 0; left -= batch {
		if _, err := writer.WriteAll(min(left, batch), connections); err != nil {
			return err
		}
	}
	if _, err := s.StartMeter(); err != nil { // it waits for the copies
		return err
	}
	return s.SetLinks(link)
}

// MeasureSmallWrites returns the traffic of so many committed writes on 64 connections, and of a
// snapshot at every node after them. The members vote for that, since a large state may need none
// for a long time.
func (s *Service) MeasureSmallWrites(writes int) (Traffic, error) {
	const connections = 64
	m, err := s.StartMeter()
	if err != nil {
		return Traffic{}, err
	}
	writer := m.Primary.Writer(Writes{User: Dave, Size: SmallValue})
	if _, err := writer.WriteAll(writes, connections); err != nil {
		return Traffic{}, err
	}
	last, err := m.Primary.committed()
	if err != nil {
		return Traffic{}, err
	}
	if err := s.pass("new", "trigger_snapshot"); err != nil {
		return Traffic{}, err
	}
	return m.stopAfter(func() error { return s.checkSnapshots(last) })
}
