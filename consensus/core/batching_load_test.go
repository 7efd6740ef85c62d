package core

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// loadModel runs a core in simulated time, with clients that wait for commit.
type loadModel struct {
	waitingClients
	arrivals  []time.Duration // of future writes, in order
	sequenced []time.Duration // the arrivals of uncommitted writes
	commits   []time.Duration // when the segments in jobs will be committed
	latencies []time.Duration
	// reportsQueue has each write say how many further ones have arrivals.
	reportsQueue bool
	// onCommit is called with the number of answered clients.
	onCommit func(answered int)
}

// modelCommitTime is the time from the close of a segment to its commit.
const modelCommitTime = 2 * time.Millisecond

func newLoadModel(t *testing.T) *loadModel {
	s := newHarness(t, nil)
	s.elect()
	s.runUntilIdle()
	return &loadModel{waitingClients: waitingClients{harness: s}, onCommit: func(int) {}}
}

// runSegments runs until so many more segments are committed.
func (m *loadModel) runSegments(n int) {
	const step = 20 * time.Microsecond
	for n += len(m.perSegment); len(m.perSegment) < n; m.now += step {
		if m.now > 10*time.Second {
			m.t.Fatalf("nothing is committed after segments of %v", m.perSegment)
		}
		for len(m.arrivals) > 0 && m.arrivals[0] <= m.now {
			m.sequenced, m.arrivals = append(m.sequenced, m.now), m.arrivals[1:]
			r := Request{Awaited: true}
			if m.reportsQueue {
				r.Queued = len(m.arrivals)
			}
			fixture.Must(m.submit("m", "k", "v", r))(m.t)
			m.seal(-1)
		}
		m.core.Wake(m.now)
		m.takeEffects()
		if len(m.commits) < len(m.jobs) {
			m.commits = append(m.commits, m.now+modelCommitTime)
		}
		if len(m.commits) > 0 && m.commits[0] <= m.now {
			m.commitOldest()
		}
	}
}

func (m *loadModel) commitOldest() {
	answered, _ := m.commitSegment()
	for _, at := range m.sequenced[:answered] {
		m.latencies = append(m.latencies, m.now-at)
	}
	m.commits, m.sequenced = m.commits[1:], m.sequenced[answered:]
	m.onCommit(answered)
}

// queueWrites makes clients write one after another, as they do on a busy processor. The first
// one writes after a pause.
func (m *loadModel) queueWrites(clients int, pause, each time.Duration) {
	at := m.now + pause
	if n := len(m.arrivals); n > 0 {
		at = max(at, m.arrivals[n-1])
	}
	for range clients {
		at += each
		m.arrivals = append(m.arrivals, at)
	}
}

// startCrowd starts 64 clients that need twice maxResubmitDelay to write again, and lets them
// settle.
func startCrowd(t *testing.T) (m *loadModel, pause *time.Duration) {
	const each = 2 * maxResubmitDelay / 64
	m, pause = newLoadModel(t), new(time.Duration)
	m.onCommit = func(answered int) {
		m.queueWrites(1, 0, each) // it opens the segment before the pause
		m.queueWrites(answered-1, *pause, each)
		*pause = 0
	}
	m.onCommit(64)
	m.runSegments(20)
	m.perSegment = nil
	return m, pause
}

func TestSlowCrowdSharesASignature(t *testing.T) {
	m, _ := startCrowd(t)
	m.runSegments(20)
	if slices.Min(m.perSegment) < 64 {
		t.Errorf("signatures covered %v of 64 clients", m.perSegment)
	}
}

func TestPauseDoesNotSplitACrowd(t *testing.T) {
	m, pause := startCrowd(t)
	*pause = maxResubmitDelay * 4 / 3
	m.runSegments(20)
	small := slices.DeleteFunc(slices.Clone(m.perSegment), func(n int) bool { return n >= 40 })
	if len(small) != 1 || slices.Min(m.perSegment[5:]) < 56 {
		t.Errorf("signatures covered %v of 64 clients", m.perSegment)
	}
}

func TestCrowdThatLeftIsNotWaitedFor(t *testing.T) {
	m, _ := startCrowd(t)
	m.onCommit = func(int) {}
	m.runSegments(1)
	m.queueWrites(1, 0, 0)
	from := m.now
	m.runSegments(1)
	if waited := m.now - from - modelCommitTime; waited > maxResubmitDelay+time.Millisecond/10 {
		t.Errorf("the last client waited %v for the others", waited)
	}
}

// Clients that send without waiting for answers never stop coming, so waiting for them is no use.
func TestStreamOfWritesIsNotTakenForACrowd(t *testing.T) {
	for _, perSecond := range []float64{3000, 6000, 18000} {
		m, random := newLoadModel(t), rand.New(rand.NewPCG(1, 2))
		for at := m.now; at < m.now+400*maxBatchDelay; {
			at += time.Duration(random.ExpFloat64() / perSecond * float64(time.Second))
			m.arrivals = append(m.arrivals, at)
		}
		m.runSegments(300)
		slices.Sort(m.latencies)
		n := len(m.latencies)
		median, p99 := m.latencies[n/2], m.latencies[n*99/100]
		// A segment is open while the one before is committed, and then for maxResubmitDelay.
		const open = modelCommitTime + maxResubmitDelay
		if median > modelCommitTime+open*11/20 || p99 > modelCommitTime+open*11/10 {
			t.Errorf("%v writes a second: median %v, 99th percentile %v", perSecond, median, p99)
		}
	}
}

// startHotKey starts clients whose writes run one after another, and lets them settle.
func startHotKey(t *testing.T, clients int, each time.Duration) *loadModel {
	m := newLoadModel(t)
	m.reportsQueue = true
	m.onCommit = func(answered int) { m.queueWrites(answered, 0, each) }
	m.onCommit(clients)
	m.runSegments(10)
	m.perSegment, m.latencies = nil, nil
	return m
}

// The writers of a hot key share signatures, and the key is never idle.
func TestQueuedWritesShareASignature(t *testing.T) {
	const each = 300 * time.Microsecond
	m := startHotKey(t, 64, each)
	from := m.now
	m.runSegments(20)
	if slices.Min(m.perSegment) < 48 {
		t.Errorf("signatures covered %v of 64 clients", m.perSegment)
	}
	if took, busy := m.now-from, time.Duration(len(m.latencies))*each; took > busy*21/20 {
		t.Errorf("%v of work took %v", busy, took)
	}
}

// A queue that is long, or whose handlers are slow, delays a commit only for a bounded time.
func TestAQueueDoesNotHoldACommit(t *testing.T) {
	for each, most := range map[time.Duration]time.Duration{
		time.Millisecond: maxBacklogDelay, 15 * time.Millisecond: maxResubmitDelay,
	} {
		m := startHotKey(t, 500, each)
		m.runSegments(20)
		// A segment begins to wait when the one before is committed.
		if longest := slices.Max(m.latencies); longest > most+2*modelCommitTime {
			t.Errorf("with handlers of %v, a commit took %v", each, longest)
		}
	}
}
