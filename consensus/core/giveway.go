package core

import (
	"cmp"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/consensus/health"
)

// This file keeps a node that is sick, on standby or deprioritised from leading (DESIGN.md, Health).

// lastResortAfterElectionTimeouts is the number of election timeouts without a leader after which
// any node stands for election. It may have the only log that can win, or all may be sick.
const lastResortAfterElectionTimeouts = 4

// leadState is the state of the rules in this file.
type leadState struct {
	leaderlessTicks int
	willStop        bool // AnnounceStop was called in this lead
	// nextHandOver is the tick before which a leader on standby does not try again.
	nextHandOver uint64
	// givingWayFor is the stalled part of a leader that gives way; 0 while it does not. The leader
	// steps down at stepDownAt, by the health clock.
	givingWayFor health.Part
	stepDownAt   time.Duration
}

// SetStandby says whether the operator keeps this node from leading.
func (c *Core) SetStandby(standby bool) { c.health.own.Standby, c.lead.nextHandOver = standby, 0 }

// mayStand reports whether this node may ask for votes.
func (c *Core) mayStand() bool {
	return c.health.own.MayLead() ||
		c.lead.leaderlessTicks > lastResortAfterElectionTimeouts*c.cfg.ElectionTick
}

// tickLead lets a leader that should not lead hand over.
func (c *Core) tickLead() {
	l := &c.lead
	if l.leaderlessTicks++; c.leader != raft.None {
		l.leaderlessTicks = 0
	}
	if c.leadTerm == 0 {
		return
	}
	if successor := c.reliefSuccessor(); successor != 0 {
		c.giveWay(successor)
		return
	}
	l.givingWayFor = 0
	if own := c.health.own; !own.Standby && !own.Deprioritised || c.ticks < l.nextHandOver {
		return
	}
	// A node on probation may have just given way to this one.
	if successor := c.bestSuccessor(); successor != 0 && !c.reportOn(successor).Probation {
		// A transfer that fails stops writes for an election timeout.
		l.nextHandOver = c.ticks + lastResortAfterElectionTimeouts*uint64(c.cfg.ElectionTick)
		c.Transfer(0)
	}
}

// reliefSuccessor returns the node to which this leader gives way. It returns 0 if the leader is
// well, or if the service would be no better off under another node.
func (c *Core) reliefSuccessor() uint64 {
	h := &c.health
	stall := h.own.Stall
	if !stall.Disables() {
		return 0
	}
	// Disks that are equally slow stall one after the other. So the others must have shown that
	// theirs are faster.
	if stall.Part == health.Disk && c.log.stableTo < c.log.lastIndex() &&
		h.unstableAge < c.cfg.StallTimeout/2 {
		return 0
	}
	// This node votes and acknowledges as a backup, unless that needs its stalled disk.
	if !c.isQuorum(func(id uint64) bool {
		return c.isWorking(id) || id == c.cfg.ID && stall.Part != health.Disk
	}) {
		return 0
	}
	return c.longestLog(isFitSuccessor)
}

// giveWay tries a transfer, which loses no transaction, and steps down if that does not succeed
// soon. A transfer needs the processor, signatures and the link, so a stall of those leaves it no
// time.
func (c *Core) giveWay(successor uint64) {
	l, now := &c.lead, c.health.clock.Now
	if l.givingWayFor == 0 {
		l.givingWayFor, l.stepDownAt = c.health.own.Stall.Part, now
		switch l.givingWayFor {
		case health.Processor, health.Signing, health.Link:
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
		return id != c.cfg.ID && c.isAlive(id) && c.reportOn(id).Stall.Part != health.Disk
	}
	if c.health.own.Stall.Part != health.Disk {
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

// standInForShorterLog lets a node that is on standby or deprioritised stand at once if it has no
// leader, and a node with a shorter log asks for its pre-vote. That node may be the only other one,
// and then cannot win.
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
		part = health.Processor
	}
	if part == 0 && c.health.commitStall.isOverdue {
		part = health.Replication
	}
	if part != 0 {
		c.health.probation.GaveWay(c.health.clock.Now, part, c.cfg.StallTimeout)
	}
	c.lead = leadState{}
}
