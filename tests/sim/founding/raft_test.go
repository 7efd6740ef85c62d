package founding

import (
	"maps"

	"concordat/ledger"
	"concordat/node/cluster/boot"
)

// service is an attempt, or a successor of one.
type service struct {
	key        string
	attempt    uint64
	recoveries uint64
	origin     *service // the attempt that it is, or descends from
	previous   *entry   // the end of the ledger that a successor continues

	leader    *node
	view      ledger.View
	committed *entry
}

// group has the ids of the voters, by their seats.
type group map[int]string

// entry is a signed segment, with the state after it.
type entry struct {
	service *service
	view    ledger.View
	seqno   ledger.Seqno
	phase   boot.Phase // Founded, Successor or Open
	// outgoing is nil unless the configuration is joint.
	voters, outgoing group
	// These have a bit for each member.
	active, votes uint
}

func (e *entry) position() boot.Position {
	s := e.service
	return boot.Position{Recoveries: s.recoveries, Service: s.key, View: e.view, Seqno: e.seqno}
}

// replayed returns where a boot finds the end of a ledger, which is before an unopened successor.
func (e *entry) replayed() *entry {
	if e != nil && e.phase == boot.Successor {
		return e.service.previous
	}
	return e
}

// isQuorum reports whether the running nodes that fit are a quorum of an entry's configuration.
func (w *world) isQuorum(e *entry, fits func(*node) bool) bool {
	for _, voters := range []group{e.voters, e.outgoing} {
		count := 0
		for _, m := range w.machines {
			if n := m.node; n != nil && voters[n.seat] == n.id && fits(n) {
				count++
			}
		}
		if voters != nil && 2*count <= len(voters) {
			return false
		}
	}
	return true
}

// nodesIn returns the nodes that take part in the consensus of a service.
func (w *world) nodesIn(s *service) (list []*node) {
	for _, m := range w.machines {
		if n := m.node; n != nil && n.service == s && n.log != nil {
			list = append(list, n)
		}
	}
	return list
}

func (w *world) hasPrimary(s *service) bool {
	p := s.leader
	return p != nil && p.node == p && w.isQuorum(p.log, func(*node) bool { return true })
}

// write lets the primary store its next entry.
func (w *world) write(s *service, what string, change func(*entry)) {
	e := *s.leader.log
	e.view, e.seqno = s.view, e.seqno+1
	change(&e)
	s.leader.log, s.leader.disk = &e, &e
	w.step(s.leader.id + " writes: " + what)
}

// isIdle reports whether a service can take a request.
func (w *world) isIdle(s *service) bool {
	return w.hasPrimary(s) && s.committed == s.leader.log && s.committed.outgoing == nil
}

// stepRaft lets a node that joins a service, or is part of it, do one thing.
func (w *world) stepRaft(n *node) {
	s := n.service
	switch p := s.leader; {
	case !w.hasPrimary(s):
		w.stand(n)
	case n == p:
		w.lead(s)
	case p.log.voters[n.seat] == n.id && n.log != p.log:
		n.log, n.disk = p.log, p.log
		w.step(n.id + " stores the primary's log")
	case n.log == nil && w.isIdle(s):
		w.write(s, "a seat for "+n.id, func(e *entry) {
			e.outgoing, e.voters = e.voters, maps.Clone(e.voters)
			e.voters[n.seat] = n.id
		})
	}
}

func (w *world) stand(n *node) {
	if n.log == nil {
		return
	}
	votes := func(voter *node) bool {
		return voter.log == nil || !voter.log.position().After(n.log.position())
	}
	if s := n.service; w.isQuorum(n.log, votes) {
		s.leader, s.view = n, s.view+1
		w.write(s, "the first signature of its view", func(*entry) {})
	}
}

func (w *world) lead(s *service) {
	switch last := s.leader.log; {
	case s.committed != last:
		if w.isQuorum(last, func(n *node) bool { return n.log == last }) {
			s.committed = last
			w.checkCommit(last)
			w.step(s.leader.id + " commits")
		}
	case last.outgoing != nil:
		w.write(s, "the end of the joint configuration", func(e *entry) { e.outgoing = nil })
	case last.phase == boot.Successor && w.hasQuorumOfSeats(last):
		w.write(s, "the opening of the successor", func(e *entry) { e.phase = boot.Open })
	}
}

func (w *world) hasQuorumOfSeats(e *entry) bool { return 2*len(e.voters) > len(w.members) }
