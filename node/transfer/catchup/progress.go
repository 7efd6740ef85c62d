package catchup

import (
	"log/slog"
	"time"

	"concordat/ledger"
)

// reportEvery is the time between two lines of the log.
const reportEvery = 2 * time.Second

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

// meter counts entries, and logs and reports the progress.
type meter struct {
	log        *slog.Logger
	now        func() time.Time
	tell       func(Progress)
	begun, due time.Time
	p          Progress
}

func newMeter(c *Config) *meter {
	m := &meter{log: c.Log, now: c.Now, tell: c.OnProgress, begun: c.Now()}
	m.due = m.begun.Add(reportEvery)
	return m
}

func (m *meter) target(s ledger.Seqno) { m.p.Target = s }

// lookEvery is how many entries are counted between two looks at the clock.
const lookEvery = 256

func (m *meter) add(s ledger.Seqno, bytes int) {
	m.p.Seqno = s
	m.p.Entries++
	m.p.Bytes += uint64(bytes)
	if m.p.Entries%lookEvery != 0 {
		return
	}
	if now := m.now(); now.After(m.due) {
		m.due = now.Add(reportEvery)
		m.say("catch-up")
	}
}

func (m *meter) say(text string) {
	m.p.Took = m.now().Sub(m.begun)
	seconds := max(m.p.Took.Seconds(), 1e-3)
	m.log.Info(text, "seqno", m.p.Seqno, "target", m.p.Target, "percent", int(m.p.Percent()),
		"entries_per_second", int(float64(m.p.Entries)/seconds),
		"mb_per_second", int(float64(m.p.Bytes)/seconds/1e6))
	if m.tell != nil {
		m.tell(m.p)
	}
}

func (m *meter) done() { m.say("catch-up: complete") }
