package core

import (
	"cmp"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/consensus/wellness"
)

// This file applies the order of health.Rank: when a node stands for election, when a leader hands
// over, and to whom (DESIGN.md, Health).

// lastResortAfterElectionTimeouts is the number of election timeouts without a leader after which
// a stalled node stands too. It may have the only log that can win, or all may be sick.
const lastResortAfterElectionTimeouts = 4

// leadState is the state of the rules in this file.
type leadState struct {
	leaderlessTicks int
	// isHeldBack is set while raft is a candidate whose requests for pre-votes were dropped.
	isHeldBack bool
	willStop   bool // AnnounceStop was called in this lead
	// received is the transfer that made this node the leader, while both ranks stay as they were.
	received rankedPair
	// nextHandOver is the tick before which a leader does not try another transfer. If a second
	// voter has become better than firstChoice by then, that one gets a try at once.
	nextHandOver uint64
	firstChoice  uint64
	// givingWayFor is the stalled part of a leader that gives way, Replication for an isolated one,
	// and 0 while it does not. The leader steps down at stepDownAt, by the health clock.
	givingWayFor wellness.Part
	stepDownAt   time.Duration
	sharing      linkSharing // of share.go
}

// SetStandby says whether the operator keeps this node from leading.
func (c *Core) SetStandby(standby bool) { c.health.own.Standby, c.lead.nextHandOver = standby, 0 }

// rankedPair has another voter's rank, and this node's, as this node sees them.
type rankedPair struct {
	other       uint64
	theirs, own wellness.Rank
}

func (c *Core) pairWith(id uint64) rankedPair {
	return rankedPair{id, c.reportOn(id).Rank(), c.health.own.Rank()}
}

// mayStand reports whether this node may ask for votes. It first leaves the voters of a better rank
// a whole run of raft's election timer, and waits a little longer for each of them.
func (c *Core) mayStand() bool {
	own, waited := c.health.own.Rank(), c.lead.leaderlessTicks
	if c.health.own.Stall.Disables() {
		return waited > lastResortAfterElectionTimeouts*c.cfg.ElectionTick
	}
	better := 0
	for id := range c.health.peers {
		if c.hears(id) && id != c.health.objections.Failing && c.reportOn(id).Rank() < own {
			better++
		}
	}
	const sharesOfATimeout = 8 // more than a group has other voters
	return better == 0 || waited > c.cfg.ElectionTick+better*c.cfg.ElectionTick/sharesOfATimeout
}

// tickLead lets a node stand whose turn has come, and a leader hand over to a better node.
func (c *Core) tickLead() {
	l := &c.lead
	if l.leaderlessTicks++; c.leader != raft.None {
		l.leaderlessTicks = 0
	}
	if c.leadTerm == 0 {
		l.isHeldBack = l.isHeldBack && c.rawNode.BasicStatus().RaftState == raft.StatePreCandidate
		if l.isHeldBack && c.mayStand() {
			c.Campaign()
		}
		return
	}
	if l.received != c.pairWith(l.received.other) {
		l.received = rankedPair{}
	}
	successor := c.bestVoter(c.isDueToReplace)
	cannotLead := c.health.own.Rank() == wellness.LastRank
	if successor != 0 && cannotLead && c.wouldGivingWayHelp() {
		c.giveWay(successor)
		return
	}
	l.givingWayFor = 0
	if successor != 0 && !cannotLead && c.transfer == nil {
		c.tryHandOver(successor)
	}
}

// tryHandOver begins a transfer, but seldom: one that fails stops writes for an election timeout.
func (c *Core) tryHandOver(successor uint64) {
	switch l := &c.lead; {
	case c.ticks >= l.nextHandOver:
		l.firstChoice = successor
	case l.firstChoice != 0 && l.firstChoice != successor:
		l.firstChoice = 0
	default:
		return
	}
	c.lead.nextHandOver = c.ticks + lastResortAfterElectionTimeouts*uint64(c.cfg.ElectionTick)
	c.Transfer(successor)
}

// isDueToReplace reports whether this leader hands over to a voter by itself. The others would
// withdraw from one that has more against it than a third voter. And a node that has just handed
// over may rank the two of them the other way round, if its host falsifies what it sees.
func (c *Core) isDueToReplace(id uint64, r wellness.Report) bool {
	h := &c.health
	return r.ShouldReplace(h.own) && id != c.lead.received.other &&
		(r.Objection <= h.leastObjection || h.own.Rank() == wellness.LastRank)
}

// wouldGivingWayHelp reports whether the service would be better off without this leader, which is
// stalled or isolated.
func (c *Core) wouldGivingWayHelp() bool {
	h := &c.health
	if !h.own.Stall.Disables() { // notices can be late although entries commit
		return h.clock.Now-h.lastCommitAt > c.cfg.StallTimeout/2
	}
	part := h.own.Stall.Part
	// Disks that are equally slow stall one after the other. So the others must have shown that
	// theirs are faster.
	if part == wellness.Disk && c.log.stableTo < c.log.lastIndex() &&
		h.unstableAge < c.cfg.StallTimeout/2 {
		return false
	}
	// This node votes and acknowledges as a backup, unless that needs its stalled disk.
	return c.isQuorum(func(id uint64) bool {
		return c.isWorking(id) || id == c.cfg.ID && part != wellness.Disk
	})
}

// bestSuccessor returns the voter to which a requested transfer goes; 0 for none. A leader that
// stays hands over to no worse node, and does not move from standby to standby. For one that is
// about to leave, any working node will do.
func (c *Core) bestSuccessor() uint64 {
	isLeaving, own := c.lead.willStop || c.isRetiring(), c.health.own.Rank()
	return c.bestVoter(func(_ uint64, r wellness.Report) bool {
		return isLeaving && !r.Stall.Disables() || r.Rank() < own ||
			r.Rank() == own && own != wellness.LastRank && !r.Standby
	})
}

// bestVoter returns the first of the live voters that qualify: by rank, then one that is not on
// probation, then the longest log. It returns 0 if none qualifies.
func (c *Core) bestVoter(qualifies func(uint64, wellness.Report) bool) (best uint64) {
	var bestKey []uint64
	c.eachPeer(func(p PeerStatus, match uint64) {
		r := c.reportOn(p.ID)
		if !c.isAlive(p.ID) || !slices.Contains(c.voters, p.ID) || match == 0 ||
			!qualifies(p.ID, r) {
			return
		}
		key := []uint64{uint64(r.Rank()), 0, math.MaxUint64 - match, p.ID}
		if r.Probation {
			key[1] = 1
		}
		if best == 0 || slices.Compare(key, bestKey) < 0 {
			best, bestKey = p.ID, key
		}
	})
	return best
}

// giveWay tries a transfer, which loses no transaction, and steps down if that does not succeed
// soon. A transfer needs the processor, signatures and the link, so a stall of those leaves it no
// time.
func (c *Core) giveWay(successor uint64) {
	l, now := &c.lead, c.health.clock.Now
	if l.givingWayFor == 0 {
		l.givingWayFor, l.stepDownAt = wellness.Replication, now
		if stall := c.health.own.Stall; stall.Disables() {
			l.givingWayFor = stall.Part
		}
		switch l.givingWayFor {
		case wellness.Processor, wellness.Signing, wellness.Link:
		default:
			l.stepDownAt += c.cfg.StallTimeout / 2
			c.Transfer(successor)
		}
	}
	if c.leadTerm != 0 && now >= l.stepDownAt {
		if c.canWinElection(successor) {
			c.stepDown(successor)
		} else {
			c.Transfer(successor) // the log stops growing, so the successor catches up
		}
	}
}

// canWinElection reports whether a successor has this leader's whole log, or does not need its
// vote. A stalled node refuses its vote to a shorter log, and does not stand itself.
func (c *Core) canWinElection(successor uint64) bool {
	canVote := func(id uint64) bool {
		return id != c.cfg.ID && c.isAlive(id) && c.reportOn(id).Stall.Part != wellness.Disk
	}
	if c.health.own.Stall.Part != wellness.Disk {
		return c.hasWholeLog(successor) || c.isQuorum(canVote)
	}
	// A vote waits for the disk, so this node has none. Disks of one size fill up one after the
	// other, so a node that has yet to store entries may have none either.
	return c.isQuorum(func(id uint64) bool { return canVote(id) && c.hasWholeLog(id) })
}

func (c *Core) hasWholeLog(id uint64) bool {
	p, _ := c.progressOf(id)
	return p.Match == c.log.lastIndex()
}

// stepDown ends this node's lead with one small message, which asks the successor to campaign at
// once. If that is lost, the others elect a leader as after a crash. Raft has no call for stepping
// down, so it is told of the next view, as by a candidate that then loses.
func (c *Core) stepDown(successor uint64) {
	c.effects.Messages = append(c.effects.Messages, &Message{
		Type: raftpb.MsgTimeoutNow.Enum(), From: &c.cfg.ID, To: &successor,
		Term: proto.Uint64(c.leadTerm),
	})
	_ = c.rawNode.Step(&Message{
		Type: raftpb.MsgAppResp.Enum(), From: &successor, To: &c.cfg.ID,
		Term: proto.Uint64(c.leadTerm + 1),
	})
	c.processReady()
}

// transferContext marks the requests for votes of a node that its leader has asked to campaign.
const transferContext = "CampaignTransfer"

// outbidSuccessor lets this node stand at once if it has just refused its vote to a successor,
// whose log is shorter. A leader that steps down has not waited to learn whose log is the longest.
func (c *Core) outbidSuccessor(m *Message) {
	if m.GetType() != raftpb.MsgVote || string(m.GetContext()) != transferContext {
		return
	}
	s := c.rawNode.BasicStatus()
	if s.GetTerm() == m.GetTerm() && s.RaftState == raft.StateFollower &&
		s.GetVote() == raft.None && s.Lead == raft.None && c.mayStand() {
		_ = c.rawNode.Campaign() // as in Campaign
	}
}

// standInForShorterLog lets a node that waits for better ones stand at once if it has no leader,
// and a node with a shorter log asks for its pre-vote. That node may be the only other one, and
// then cannot win.
func (c *Core) standInForShorterLog(m *Message) {
	if m.GetType() != raftpb.MsgPreVote || c.health.own.Stall.Disables() ||
		c.leader != raft.None || c.mayStand() {
		return
	}
	if c.hasLongerLog(m) {
		c.lead.leaderlessTicks = lastResortAfterElectionTimeouts*c.cfg.ElectionTick + 1
		_ = c.rawNode.Campaign() // as in Campaign
	}
}

// hasLongerLog reports whether this node's log is longer than that in a request for a vote.
func (c *Core) hasLongerLog(request *Message) bool {
	return cmp.Or(cmp.Compare(request.GetLogTerm(), c.log.lastTerm()),
		cmp.Compare(request.GetIndex(), c.log.lastIndex())) < 0
}

// endLead records that this node has stopped leading. A leader that the others have replaced while
// its ticks or its commits were late counts as one that gave way.
func (c *Core) endLead() {
	part := c.lead.givingWayFor
	if part == 0 && c.health.clock.TickAge() > c.cfg.StallTimeout/2 {
		part = wellness.Processor
	}
	if part == 0 && c.health.commitStall.isOverdue {
		part = wellness.Replication
	}
	if part != 0 {
		c.health.probation.GaveWay(c.health.clock.Now, part, c.cfg.StallTimeout)
	}
	c.lead = leadState{}
}
