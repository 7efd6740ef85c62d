package peer

import (
	"encoding/binary"
	"time"
)

// This file finds out whether the bytes of a bulk connection arrive. Pings do not show that: a path
// with a wrong MTU carries them, and drops everything large. So each pong counts the bytes that
// have come over the bulk connection beside it, and an idle one carries a large probe.

const (
	progressSize = 8 // of the counter in a pong, as u64 little endian
	// probeBytes fill a whole packet of Ethernet.
	probeBytes = 2 << 10
	// redialAfterPings is the number of pings without progress after which the bulk connection is
	// replaced. The kernel would wait longer and longer before it tries a healed path again.
	redialAfterPings = 10
)

var probePayload = make([]byte, probeBytes)

// countReceived makes an accepted bulk connection count its bytes.
func (l *admittedConn) countReceived() {
	l.conn.OnReceive(func(n int) { l.progress.Add(uint64(n)) })
}

// bulkProgress returns the payload of a pong for a node: a number that changes while its bulk
// connection works, and is 0 without one. The link is not at fault while this node takes no bytes.
func (m *Manager) bulkProgress(nodeID string) []byte {
	var progress uint64
	for _, l := range m.listConns() {
		if r := l.remote(); r.Dialed || r.Purpose != purposeBulk || r.NodeID != nodeID ||
			l.abortReason.Load() != 0 {
			continue
		}
		if l.delivering.Load() {
			l.progress.Add(1)
		}
		progress = l.progress.Load()
	}
	return binary.LittleEndian.AppendUint64(nil, progress)
}

// linkMonitor has the age of the bytes that a peer has not got. The goroutine that reads the pongs
// of one urgent connection owns it.
type linkMonitor struct {
	progress   uint64
	observedAt time.Time
	idlePings  int // in a row, without progress
	age        time.Duration
}

// observe takes the counter of a pong. The age begins at the first pong without progress, which
// causes a probe. A pause of this process adds at most maxStep.
func (k *linkMonitor) observe(progress uint64, now time.Time, maxStep time.Duration) {
	switch {
	case progress != 0 && progress != k.progress:
		k.idlePings, k.age = 0, 0
	case k.idlePings > 0:
		k.age += min(now.Sub(k.observedAt), maxStep)
		fallthrough
	default:
		k.idlePings++
	}
	k.progress, k.observedAt = progress, now
}

// recordProgress handles the payload of a pong.
func (s *queueSender) recordProgress(pong []byte) {
	q, k := s.queue, &s.monitor
	if len(pong) < progressSize || q.sibling == nil {
		return
	}
	k.observe(binary.LittleEndian.Uint64(pong), time.Now(), 2*q.m.limits.Ping)
	if report := q.m.cfg.LinkAge; report != nil {
		report(q.to.RaftID, k.age)
	}
	switch {
	case k.idlePings == 0:
	case k.idlePings%redialAfterPings == 0:
		q.sibling.closeConn()
	default:
		select {
		case q.sibling.probe <- struct{}{}:
		default: // the last probe has not left
		}
	}
}

func (s *queueSender) sendProbe() error {
	if err := s.link.conn.Write(wireProbe, probePayload); err != nil {
		return err
	}
	return s.link.conn.Flush()
}
