package auto

import (
	"slices"
	"time"

	"concordat/governance/approval"
	"concordat/ledger"
)

// replica is a node's part in consensus. An election and a transfer of entries take one step each.
type replica struct {
	log, committed *entry // nil until it has fetched the ledger
	view           ledger.View
	leads          bool
	// heardAt is when it last heard its primary or, as the primary, a majority.
	heardAt    time.Duration
	workedAt   time.Duration // when its primary last had a majority that can store entries
	noQuorumAt time.Duration // when it last saw no quorum of seats
}

func (n *node) write(e *entry) { n.log, n.disk = e, e }

// reaches reports whether two nodes have a channel.
func (n *node) reaches(other *node) bool {
	return n == other || n.side.reaches(other.side) && n.hasChannels() && other.hasChannels()
}

func (w *world) hasPrimary(n *node) bool {
	return n.log != nil && (n.unlisted || w.now-n.heardAt < electionTimeout)
}

// hasWorkingPrimary is what boots and followers ask. tests/sim holds the real consensus to it.
func (w *world) hasWorkingPrimary(n *node) bool {
	return w.hasPrimary(n) && (n.unlisted || n.heardAt-n.workedAt < 2*electionTimeout)
}

// isMajority reports whether the nodes that a node reaches and that fit decide for its group. The
// old group commits a change. Both groups commit the entry after it.
func (w *world) isMajority(n *node, fits func(*node) bool) bool {
	decides := func(group map[string]string) bool {
		count := 0
		for _, other := range w.running {
			if group[other.id] != "" && n.reaches(other) && fits(other) {
				count++
			}
		}
		return 2*count > len(group)
	}
	committed := n.committed.id.Seqno
	return (committed < n.log.changedAt || decides(n.log.group)) &&
		(committed > n.log.changedAt || decides(n.log.oldGroup))
}

// isStuckInChange reports whether a node has no primary, and its group was being changed.
func (w *world) isStuckInChange(n *node) bool {
	return n.log != nil && !w.hasPrimary(n) && n.committed.id.Seqno <= n.log.changedAt
}

func (w *world) stepRaft(n *node) {
	switch {
	case n.log == nil:
	case n.fault == frozenDisk:
		w.stepFrozen(n)
	case !w.hasPrimary(n):
		if n.leads = false; w.oneIn(4) {
			w.campaign(n)
		}
	case n.leads:
		w.replicate(n)
		if n.leads && n.log.id.Seqno == n.log.changedAt {
			n.write(w.newEntry(n.log, n.view))
		}
		if n.leads && !w.isDelayed() {
			w.admit(n)
			w.advance(n)
		}
	}
}

// stepFrozen lets a primary send heartbeats for as long as the others could not elect one of them.
func (w *world) stepFrozen(n *node) {
	canVote := func(voter *node) bool { return voter.fault != frozenDisk }
	if n.heardAt-n.workedAt >= electionTimeout && w.isMajority(n, canVote) {
		n.leads = false
	}
	if n.leads = n.leads && w.hasPrimary(n); n.leads {
		w.replicate(n)
	}
}

func (w *world) campaign(n *node) {
	votes := func(voter *node) bool {
		return (voter.log != nil || voter.self.Trusted) && !w.hasPrimary(voter) &&
			voter.fault != frozenDisk && !voter.log.position().After(n.log.position())
	}
	if !w.isMajority(n, votes) {
		return
	}
	peers := slices.DeleteFunc(slices.Clone(w.running), func(other *node) bool {
		return other.service != n.service || !n.reaches(other)
	})
	view := n.view
	for _, peer := range peers {
		view = max(view, peer.view+1)
	}
	for _, peer := range peers {
		peer.view, peer.leads = view, false
	}
	n.leads, n.heardAt, n.workedAt, n.noQuorumAt = true, w.now, w.now, w.now
	n.write(w.newEntry(n.log, view))
	w.stepf("%s is elected, and writes %s", n.id, n.log)
}

func (w *world) replicate(p *node) {
	for _, n := range w.running {
		switch {
		case n == p || p.committed.group[n.id] == "" || !p.reaches(n):
		case n.view > p.view:
			p.leads = false
			return
		default:
			n.view, n.leads, n.heardAt, n.self.Trusted = p.view, false, w.now, true
			n.workedAt = p.workedAt
			if n.fault != frozenDisk && !w.isDelayed() && (n.log != nil || !w.isDelayed()) {
				n.write(p.log)
				n.committed = p.committed
			}
		}
	}
	if w.leadsMajority(p) {
		p.heardAt = w.now
	}
	canStore := func(n *node) bool { return n.view == p.view && n.fault != frozenDisk }
	if canStore(p) && w.isMajority(p, canStore) {
		p.workedAt = w.now
	}
	for e := p.log; e != p.committed && e.id.View == p.view; e = e.before {
		if w.isMajority(p, func(n *node) bool { return n.log.has(e) }) {
			if p.committed.id.Seqno < e.changedAt {
				e = e.at(e.changedAt)
			}
			p.committed = e
			w.checkCommit(e)
			return
		}
	}
}

func (w *world) leadsMajority(p *node) bool {
	return p.leads && w.isMajority(p, func(n *node) bool { return n.view == p.view })
}

func (w *world) primaryFacts(p *node) approval.Primary {
	commits := w.leadsMajority(p) && w.hasWorkingPrimary(p) &&
		p.committed.id.Seqno > p.log.changedAt
	return approval.Primary{
		Committed: p.committed.id.Seqno, QuorumFor: w.now - p.noQuorumAt, KnowsOrigin: true,
		Leads: p.unlisted || commits, Unseals: true,
	}
}

func (w *world) status(p *node) approval.Status {
	return w.tally(p.log).Status(w.primaryFacts(p), func(member string) string { return member })
}
