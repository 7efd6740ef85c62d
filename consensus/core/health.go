package core

import (
	"time"

	"concordat/consensus/wellness"
)

// This file measures the age of unfinished work at each tick, and judges this node and its peers by
// it (DESIGN.md, Health). giveway.go and objections.go act on the result.

const (
	// An append above largeAppendBytes begins to age when a disk of minDiskBytesPerSecond would
	// have written it.
	largeAppendBytes      = 2 * SegmentBytes
	minDiskBytesPerSecond = 4 << 20
)

// healthState is what the core knows of the health of all nodes.
type healthState struct {
	clock     wellness.Clock
	probation wellness.Probation
	// observed are the ages that the shell gave last, and external the same by the health clock.
	observed, external wellness.Ages
	own                wellness.Report
	finding            wellness.Stall // of the leader, about this node
	peers              map[uint64]*peerHealth
	objections         wellness.LeaderObjections
	commitStall        commitStall
	// leastObjection is that of the best voter that would do as a successor.
	leastObjection wellness.Objection

	// The numbers of the last Append and SignJob that were requested, and that are done.
	appendsRequested, appendsDone uint64
	signsRequested, signsDone     uint64
	largeAppendDueAt              time.Duration

	appends, signs, verifications, commits wellness.Backlog
	// unstable are the committed entries that the own disk lacks, and unstableAge their age.
	unstable    wellness.Backlog
	unstableAge time.Duration

	commitWait, lastCommitWait, lastCommitAt time.Duration
	lastCommitted                            uint64 // the seqno of the commit at lastCommitAt
}

// peerHealth is what this node knows of another voter.
type peerHealth struct {
	report wellness.Report // the peer's own word; it stands while the peer is silent
	// For how long the peer has got none of this node's bytes, and this node none of the peer's.
	outboundAge, inboundAge time.Duration
	// The peer's notices, and its responses to pings.
	notices, pongs wellness.Silence
	pongLinkAge    time.Duration // as the last response showed it
	match          uint64        // the last index that the peer had acknowledged at the last tick
	// These are from the peer's last notice.
	maxHeartbeatInterval time.Duration
	work                 wellness.Work
	objections           wellness.LeaderObjections
	// What a quorum has against the peer, and for how long the others could have done without it.
	verdict          wellness.Verdict
	objection        wellness.Objection
	deprioritisedFor time.Duration
	// Fields of a leader: the committed entries that the peer lacks, and what follows from them.
	lag     wellness.Backlog
	finding wellness.Stall
}

// isTalking reports whether the peer's notices come, which they do each second.
func (p *peerHealth) isTalking(timeout time.Duration) bool { return p.notices.Age() <= timeout*3/4 }

// linkAge returns for how long the link has been stuck in either direction. Requests that backups
// forward need the way to the leader as much as entries need the way back.
func (p *peerHealth) linkAge() time.Duration { return max(p.outboundAge, p.inboundAge) }

// Health is what a node knows of its own health, of that of the other voters, and of commits.
type Health struct {
	// Own includes what the leader finds wrong with this node.
	Own wellness.Report
	// Peers are the other voters. A leader adds its findings to their own reports.
	Peers map[uint64]wellness.Report
	// CommitWait is the age of the oldest transaction that is not committed.
	CommitWait time.Duration
	// LastCommitWait is how long the transactions of the newest commit had waited, and
	// SinceLastCommit how long ago that was.
	LastCommitWait, SinceLastCommit time.Duration
	// LacksQuorum means that this node knows a leader, but nothing can commit under it.
	LacksQuorum bool
	// Timeout is Config.StallTimeout.
	Timeout time.Duration
}

// ObserveAges gives the ages of work that the core does not see. They count from the next tick on.
func (c *Core) ObserveAges(ages wellness.Ages) { c.health.observed = ages }

// ObserveLink records for how long a peer that answers has got none of the bytes sent to it.
func (c *Core) ObserveLink(peer uint64, age time.Duration) {
	if p := c.health.peers[peer]; p != nil {
		p.pongLinkAge = age
		p.pongs.Break()
	}
}

// ObserveNotice records what a peer says of itself and of this node.
func (c *Core) ObserveNotice(peer uint64, n wellness.Notice) {
	if p := c.health.peers[peer]; p != nil {
		p.report, p.work, p.objections = n.Own, n.Work, n.Objections
		p.inboundAge, p.maxHeartbeatInterval = n.LinkAge, n.MaxHeartbeatInterval
		p.notices.Break()
	}
	if peer == c.leader {
		c.health.finding = n.Finding
	}
}

// NoticeFor returns what this node tells a peer. It leaves out the leader's finding about this
// node, which would otherwise keep itself alive.
func (c *Core) NoticeFor(peer uint64) wellness.Notice {
	interval := time.Duration(c.cfg.HeartbeatTick) * wellness.MaxTickInterval(c.cfg.StallTimeout)
	n := wellness.Notice{
		Own: c.health.own, MaxHeartbeatInterval: interval, Work: c.ownWork(),
		Objections: c.health.objections,
	}
	if p := c.health.peers[peer]; p != nil {
		n.Finding, n.LinkAge = p.finding, p.outboundAge
	}
	return n
}

// Health returns the judgement of the last tick.
func (c *Core) Health() Health {
	h := &c.health
	out := Health{
		Own: h.own, Peers: make(map[uint64]wellness.Report, len(h.peers)),
		CommitWait: h.commitWait, LastCommitWait: h.lastCommitWait, LacksQuorum: c.lacksQuorum(),
		SinceLastCommit: h.clock.Now - h.lastCommitAt, Timeout: c.cfg.StallTimeout,
	}
	out.Own.Stall = h.own.Stall.Or(h.finding)
	for id := range h.peers {
		out.Peers[id] = c.reportOn(id)
	}
	return out
}

// reportOn returns what this node knows of a voter, which may be itself.
func (c *Core) reportOn(id uint64) wellness.Report {
	if id == c.cfg.ID {
		return c.health.own
	}
	p := c.health.peers[id]
	if p == nil {
		return wellness.Report{}
	}
	r := p.report
	r.Stall, r.Verdict = r.Stall.Or(p.finding), p.verdict
	r.Objection = max(r.Objection, p.objection)
	r.Probation = r.Probation || !c.hears(id)
	return r
}

// isWorking reports whether a voter is alive, and none of its parts is stalled.
func (c *Core) isWorking(id uint64) bool {
	return c.isAlive(id) && !c.reportOn(id).Stall.Disables()
}

// isQuorum reports whether the voters that counts selects are a quorum of the group.
func (c *Core) isQuorum(counts func(id uint64) bool) bool {
	for _, voters := range [][]uint64{c.group.Voters, c.group.Outgoing} {
		n := 0
		for _, id := range voters {
			if counts(id) {
				n++
			}
		}
		if len(voters) > 0 && n <= len(voters)/2 {
			return false
		}
	}
	return true
}

// requestAppend gives a job to the append thread.
func (c *Core) requestAppend(job *Append) {
	h := &c.health
	c.effects.Appends, h.appendsRequested = append(c.effects.Appends, job), job.seq
	if bytes := job.Bytes(); bytes > largeAppendBytes {
		needs := time.Duration(bytes) * time.Second / minDiskBytesPerSecond
		h.largeAppendDueAt = max(h.largeAppendDueAt, h.clock.Now+needs)
	}
}

// tickHealth judges this node, and as a leader the others. It returns the health clock's step.
func (c *Core) tickHealth(now time.Duration) time.Duration {
	h, timeout := &c.health, c.cfg.StallTimeout
	step, tickAge := h.clock.Tick(now, timeout)
	c.trackPeers()
	c.ageLinks(now)
	ages := c.measureOwnWork()
	ages[wellness.Processor] = tickAge
	for part := range ages {
		h.external[part] = min(h.observed[part], h.external[part]+step)
		ages[part] = max(ages[part], h.external[part])
	}
	h.own.Stall = wellness.Judge(ages, timeout)
	// Nodes that suffer from one cause stall one after the other.
	isAboutToStall := wellness.Judge(ages, timeout/2).Disables()
	h.own.Probation = h.probation.Observe(h.clock.Now, h.own.Stall, timeout) || isAboutToStall
	h.own.Isolated = !c.hearsQuorum(0)
	c.judgePeers(ages[wellness.Link] > timeout)
	c.measureCommits()
	return step
}

// trackPeers gives each other voter a peerHealth, and drops those of nodes that have left.
func (c *Core) trackPeers() {
	peers := c.health.peers
	for id := range peers {
		if !c.group.Has(id) {
			delete(peers, id)
		}
	}
	for _, voters := range [][]uint64{c.group.Voters, c.group.Outgoing} {
		for _, id := range voters {
			if id != c.cfg.ID && peers[id] == nil {
				peers[id] = &peerHealth{}
			}
		}
	}
}

// ageLinks goes by the real time, since the ticks of a starved node make old words look new. A link
// is stuck only while the peer's notices come: otherwise that node is simply silent. If only its
// responses to pings end, even the connection for small messages is lost. But a link that is full
// loses pings too, so a new acknowledgement of entries counts as a response.
func (c *Core) ageLinks(now time.Duration) {
	for id, p := range c.health.peers {
		if c.leadTerm != 0 {
			progress, _ := c.progressOf(id) // zero for a peer that raft does not know
			if progress.Match > p.match && p.pongs.HasBegun() {
				p.pongs.Break()
			}
			p.match = progress.Match
		}
		p.notices.Tick(now)
		if !p.isTalking(c.cfg.StallTimeout) {
			p.pongLinkAge, p.inboundAge = 0, 0
			p.pongs.Break() // a peer that comes back gets the whole timeout
		}
		p.pongs.Tick(now)
		p.outboundAge = p.pongLinkAge + p.pongs.Age()
	}
}

// measureOwnWork returns the ages of the work that the core has given out.
func (c *Core) measureOwnWork() (ages wellness.Ages) {
	h, now := &c.health, c.health.clock.Now
	sinceDue := max(now-h.largeAppendDueAt, 0)
	ages[wellness.Disk] = min(h.appends.Observe(now, h.appendsRequested, h.appendsDone), sinceDue)
	h.unstableAge = h.unstable.Observe(now, c.commitIndex, c.log.stableTo)
	ages[wellness.Signing] = h.signs.Observe(now, h.signsRequested, h.signsDone)
	// Signatures are verified after the write, and only they hold back the commit index.
	verifiable := min(c.rawNode.BasicStatus().GetCommit(), c.log.stableTo)
	ages[wellness.Applying] = h.verifications.Observe(now, verifiable, c.commitIndex)
	ages[wellness.Link] = c.ownLinkAge()
	return ages
}

// ownLinkAge returns for how long this node's own link has been stuck. That is so if bytes pass
// between it and too few peers for a quorum. A single peer without them has a stuck link itself.
func (c *Core) ownLinkAge() (age time.Duration) {
	stuck := 0
	for _, p := range c.health.peers {
		if p.linkAge() > c.cfg.StallTimeout {
			stuck, age = stuck+1, max(age, p.linkAge())
		}
	}
	isReached := func(id uint64) bool {
		p := c.health.peers[id]
		return p == nil || p.linkAge() <= c.cfg.StallTimeout && (c.leadTerm == 0 || c.isAlive(id))
	}
	if stuck < 2 || c.isQuorum(isReached) {
		return 0
	}
	return age
}

// judgePeers makes a leader's findings. Lag counts only committed entries, so a quorum never lags.
func (c *Core) judgePeers(isOwnLinkStuck bool) {
	h := &c.health
	if c.leadTerm == 0 {
		for _, p := range h.peers {
			p.lag, p.finding = wellness.Backlog{}, wellness.Stall{}
		}
		return
	}
	c.eachPeer(func(s PeerStatus, match uint64) {
		p := h.peers[s.ID]
		var ages wellness.Ages
		ages[wellness.Replication] = p.lag.Observe(h.clock.Now, c.commitIndex, match)
		if !isOwnLinkStuck {
			ages[wellness.Link] = p.linkAge()
		}
		p.finding = wellness.Judge(ages, c.cfg.StallTimeout)
	})
}

// measureCommits finds how long transactions wait for their commit.
func (c *Core) measureCommits() {
	h := &c.health
	if committed := c.clientCommit.Seqno; committed != h.lastCommitted {
		h.lastCommitted, h.lastCommitAt, h.lastCommitWait = committed, h.clock.Now, h.commitWait
	}
	h.commitWait = h.commits.Observe(h.clock.Now, c.nextSeqno-1, c.clientCommit.Seqno)
}
