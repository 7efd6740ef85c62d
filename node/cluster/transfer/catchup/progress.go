package catchup

import (
	"log/slog"
	"time"

	"concordat/ledger"
)

// progressLogInterval is the time between two lines of the log.
const progressLogInterval = 2 * time.Second

// Progress is the progress of a catch-up.
type Progress struct {
	Seqno, Target ledger.Seqno
	// Entries and Bytes count what was checked since the catch-up began.
	Entries, Bytes uint64
	Took           time.Duration
}

// Percent returns how much of the ledger this node has.
func (p Progress) Percent() float64 {
	if p.Target == 0 {
		return 0
	}
	return 100 * float64(p.Seqno) / float64(p.Target)
}

// progressMeter counts entries, and logs and reports the progress.
type progressMeter struct {
	log            *slog.Logger
	now            func() time.Time
	onProgress     func(Progress)
	begun, nextLog time.Time
	p              Progress
}

func newProgressMeter(c *Config) *progressMeter {
	m := &progressMeter{log: c.Log, now: c.Now, onProgress: c.OnProgress, begun: c.Now()}
	m.nextLog = m.begun.Add(progressLogInterval)
	return m
}

func (m *progressMeter) setTarget(s ledger.Seqno) { m.p.Target = s }

// entriesPerClockRead is how many entries are counted between two reads of the clock, and
// bytesPerClockRead how many of their bytes.
const (
	entriesPerClockRead = 256
	bytesPerClockRead   = 256 << 10
)

func (m *progressMeter) countEntry(s ledger.Seqno, bytes int) {
	m.p.Seqno = s
	m.p.Entries++
	before := m.p.Bytes
	m.p.Bytes += uint64(bytes)
	if m.p.Entries%entriesPerClockRead != 0 &&
		before/bytesPerClockRead == m.p.Bytes/bytesPerClockRead {
		return
	}
	if now := m.now(); now.After(m.nextLog) {
		m.nextLog = now.Add(progressLogInterval)
		m.logProgress("catch-up")
	}
}

func (m *progressMeter) logProgress(text string) {
	m.p.Took = m.now().Sub(m.begun)
	seconds := max(m.p.Took.Seconds(), 1e-3)
	m.log.Info(text, "seqno", m.p.Seqno, "target", m.p.Target, "percent", int(m.p.Percent()),
		"entries_per_second", int(float64(m.p.Entries)/seconds),
		"kb_per_second", int(float64(m.p.Bytes)/seconds/1e3))
	if m.onProgress != nil {
		m.onProgress(m.p)
	}
}

func (m *progressMeter) logCompletion() { m.logProgress("catch-up: complete") }
