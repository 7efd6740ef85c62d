package founding

import (
	"fmt"
	"time"

	"concordat/node/cluster/boot"
)

// machine is the host of an organisation's node. The founder's has seat 0.
type machine struct {
	seat    int
	node    *node // nil while it is off
	startAt time.Duration

	// Its files. trusted is the service of command.service_certificate_file.
	disk        *entry
	instruction boot.Instruction
	trusted     *service
}

// node is one set of keys.
type node struct {
	*machine
	id     string
	self   boot.Self
	timers boot.Timers

	service *service // nil until it founds, joins or begins one
	log     *entry   // nil until it takes part in consensus
}

func addressOf(seat int) string { return string(rune('a' + seat)) }

// startNode starts a node if its organisation has written its folder, and reads its disk.
func (w *world) startNode(m *machine) {
	if m.seat > 0 && m.trusted == nil {
		return
	}
	n := &node{machine: m, id: fmt.Sprint(addressOf(m.seat), w.steps)}
	n.self = boot.Self{
		Answer: boot.Answer{Node: n.id, Phase: boot.Waiting}, Address: addressOf(m.seat),
		IsFounder: m.seat == 0, MayFound: m.instruction.Task == boot.FoundTask && m.disk == nil,
	}
	if self, end := &n.self, m.disk.replayed(); end != nil {
		self.Seats, self.Ledger = w.listSeats(end), end.position()
		if end.phase == boot.Founded {
			self.SetUnopened(len(end.voters) == len(w.members))
		} else {
			self.Position, self.Floor = end.position(), end.position()
		}
	}
	m.node = n
	w.step(n.id + " starts")
}

func (w *world) listSeats(e *entry) (list []boot.Seat) {
	for seat := range w.members {
		if id := e.voters[seat]; id != "" || e.phase != boot.Founded {
			list = append(list, boot.Seat{Address: addressOf(seat), Voting: id != "", Node: id})
		}
	}
	return list
}

func (w *world) answer(n *node) boot.Answer {
	if n.log == nil {
		return n.self.Answer
	}
	s := n.service
	a := boot.Answer{
		Node: n.id, Phase: n.log.phase, Service: s.key, Recoveries: s.recoveries,
		Attempt: s.attempt, HasPrimary: w.hasPrimary(s),
	}
	if a.Phase == boot.Successor {
		a.Position, a.HasQuorum = s.previous.position(), w.hasQuorumOfSeats(n.log)
	}
	return a
}

// verifies reports whether a node can verify the service of another. That of a recovery needs the
// certificate authority, which an opened ledger has, and a member who has seen the opening.
func (w *world) verifies(n, other *node) bool {
	if other.log == nil {
		return false
	}
	s, end := other.service, n.disk.replayed()
	isKnown := n.trusted == s.origin || end != nil && end.service.origin == s.origin
	hasAuthority := w.members[n.seat].hasSeenOpening || end != nil && end.phase == boot.Open
	return isKnown && (hasAuthority || s.recoveries == 0 ||
		other.log.phase == boot.Successor && s.recoveries == 1)
}

// observe polls the founder's address, and the seats that the node knows.
func (w *world) observe(n *node) *boot.View {
	v := &boot.View{Self: n.self, ElectionTimeout: electionTimeout}
	if v.Self.Answer = w.answer(n); n.log != nil {
		v.Self.Seats, v.Self.HasRule = w.listSeats(n.log), n.log.phase != boot.Founded
	}
	isPolled := map[string]bool{addressOf(0): true, n.self.Target: true}
	for _, seat := range v.Self.Seats {
		isPolled[seat.Address] = true
	}
	for seat := range w.members {
		if other := w.nodeAt(seat); other != nil && seat != n.seat && isPolled[addressOf(seat)] {
			v.Add(boot.Seen{
				Address: addressOf(seat), Answer: w.answer(other), Verified: w.verifies(n, other),
			})
		}
	}
	v.Report(&n.self.Answer)
	n.timers.Advance(time.Unix(1, 0).Add(w.now), v)
	return v
}

// stepBoot carries out a node's decision. Where that changes two files, each change is a step.
func (w *world) stepBoot(n *node) {
	d := boot.Decide(w.observe(n))
	switch n.self.WaitingFor = d.Reason; d.Action {
	case boot.Found:
		w.found(n, n.instruction.Attempt)
		if n.node == n {
			n.instruction = boot.Instruction{Task: boot.NoTask}
			w.step(n.id + " ends its instruction")
		}
	case boot.FoundAgain:
		n.instruction = boot.Instruction{Task: boot.FoundTask, Attempt: n.disk.service.attempt + 1}
		if w.step(n.id + " notes the next attempt"); n.node == n {
			n.disk, n.machine.node = nil, nil
			w.step(n.id + " discards its ledger")
		}
	case boot.Join:
		w.join(n, d.Target)
	case boot.Begin:
		w.beginSuccessor(n)
	case boot.GiveUp:
		n.machine.node = nil
		w.step(n.id + " gives up: " + d.Reason)
	}
}

func (w *world) found(n *node, attempt uint64) {
	s := &service{attempt: attempt, view: 2}
	s.origin, n.trusted = s, s
	w.begin(n, s, &entry{seqno: 1, phase: boot.Founded})
}

func (w *world) beginSuccessor(n *node) {
	end := n.disk.replayed()
	s := &service{
		origin: end.service.origin, attempt: end.service.attempt, previous: end,
		recoveries: end.service.recoveries + 1, view: end.view + 2,
	}
	w.begin(n, s, &entry{seqno: end.seqno + 1, phase: boot.Successor})
}

func (w *world) begin(n *node, s *service, first *entry) {
	s.key, s.leader, s.committed = "service of "+n.id, n, first
	first.service, first.view, first.voters = s, s.view, group{n.seat: n.id}
	w.services[s.key], n.service, n.log, n.disk = s, s, first, first
	w.step(fmt.Sprintf("%s begins recovery %d of attempt %d", n.id, s.recoveries, s.attempt))
}

func (w *world) join(n *node, target *boot.Seen) {
	n.service = w.services[target.Service]
	if n.disk != nil && n.disk.service.origin != n.service.origin {
		n.disk = nil
	}
	n.self.Answer = boot.Answer{Node: n.id, Phase: boot.Joining, Service: target.Service}
	n.self.Target = target.Address
	w.step(n.id + " asks to join the " + target.Service)
}
