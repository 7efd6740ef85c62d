package auto

import (
	"fmt"
	"strings"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/cluster/boot"
)

type machine struct {
	address string
	side    side
	disk    *entry
	backup  *entry
	node    *node         // nil while it is off
	startAt time.Duration // when it gets power
	// unlisted: it runs code that members did not list, which ignores the protocol.
	unlisted bool
	fault    lastingFault
	frozenAt time.Duration

	// The product sees neither of these.
	forgot []*entry // the disks that it had before
	twin   *machine // the last one that ran at its address at the same time
}

// node is one set of keys.
type node struct {
	*machine
	id     string
	self   boot.Self
	answer boot.Answer // what the last poll got
	timers boot.Timers

	service *service // nil until it joins or begins one
	replica
}

func (w *world) startNode(m *machine) {
	n := &node{machine: m, id: fmt.Sprintf("%s%d", m.address, w.nextSerial())}
	n.self = boot.Self{Answer: boot.Answer{Node: n.id, Phase: boot.Reading}, Address: m.address}
	m.node = n
}

// readDisk makes a node one that waits.
func (n *node) readDisk() {
	self, end := &n.self, n.disk.opened()
	if self.Phase = boot.Waiting; end == nil {
		self.Obstacle = "it has no ledger"
		return
	}
	self.Seats, self.Ledger, self.Floor = end.seatList, end.position(), end.position()
	if _, self.Obstacle = end.seats.Find(rowAt(n.address)); self.Obstacle != "" {
		self.Barred = true
		return
	}
	self.Position, self.Sealed = end.position(), true
}

// epoch is the true time at which a seed begins.
var epoch = time.Unix(1<<30, 0)

var phases = map[tables.ServiceStatus]boot.Phase{
	tables.ServiceRecovering: boot.Successor, tables.ServiceWaiting: boot.Unsealing,
	tables.ServiceOpen: boot.Open,
}

func (w *world) answer(n *node) boot.Answer {
	n.self.Time = epoch.Add(w.now + n.clockError()).Unix()
	n.self.Stuck = n.fault == frozenDisk && w.now-n.frozenAt > electionTimeout
	if n.log == nil {
		return n.self.Answer
	}
	a := boot.Answer{
		Node: n.id, Phase: phases[n.log.status], Service: n.service.key,
		Recoveries: n.service.recoveries, HasPrimary: w.hasWorkingPrimary(n),
		Time: n.self.Time, Hears: n.self.Hears, Stuck: n.self.Stuck,
	}
	if !n.log.isOpen() {
		a.Position, a.HasQuorum = n.service.previous.position(), n.log.count.HasQuorum()
	}
	return a
}

// observe returns a node's view. The answers of the others are one step old.
func (w *world) observe(n *node) *boot.View {
	v := &boot.View{Self: n.self, ElectionTimeout: electionTimeout, Seen: w.seen[:0]}
	if v.Self.Answer = w.answer(n); n.log != nil {
		v.Self.Seats, v.Self.HasRule = n.log.seatList, w.hasRule
		v.Self.Approvals = len(n.log.approved)
		v.Self.Irreplaceable = 2*len(n.log.approved) >= len(n.log.members)
	}
	for _, other := range w.running {
		if other.address != n.address && n.polls(other) && other.answer.Node != "" {
			v.Add(boot.Seen{
				Address: other.address, Answer: other.answer, Verified: n.verifies(other),
			})
		}
	}
	for _, m := range w.machines {
		if a, answers := m.forgedAnswer(n.self.Ledger); answers {
			v.Add(boot.Seen{Address: m.address, Answer: a})
		}
	}
	w.seen = v.Seen
	v.Report(&n.self.Answer)
	n.timers.Advance(epoch.Add(w.now), v)
	return v
}

func (n *node) polls(other *node) bool {
	return n.side.reaches(other.side) && n.fault != noWayOut && other.fault != noWayIn
}

// verifies reports whether a node accepts the code of another, and the date of its certificate.
func (n *node) verifies(other *node) bool {
	return !other.unlisted && other.service != nil &&
		other.service.clockError-n.clockError() <= certs.ClockAllowance
}

func (w *world) stepBoot(n *node) {
	if n.self.Phase == boot.Reading {
		if n.fault != frozenDisk {
			n.readDisk()
		}
		return
	}
	d := boot.Decide(w.observe(n))
	if d.Reason != n.self.WaitingFor && w.tells {
		w.tracef("%s: %s: %s", n.id, d.Action, d.Reason)
	}
	w.checkClock(n, d)
	switch n.self.WaitingFor = d.Reason; d.Action {
	case boot.Join:
		n.service = w.services[d.Target.Service]
		w.checkJoin(n, d.Target.Phase != boot.Open)
		n.self.Phase, n.self.Service, n.self.Target = boot.Joining, n.service.key, d.Target.Address
		n.self.Position, n.self.Floor = boot.Position{}, boot.Position{}
		w.stepf("%s asks to join %s", n.id, n.service.key)
	case boot.Begin:
		w.beginSuccessor(n)
	case boot.GiveUp:
		w.reached[givesUp]++
		if strings.Contains(d.Reason, "no seat or approval") {
			w.reached[givesWay]++
		}
		w.stepf("%s gives up", n.id)
		w.startNode(n.machine)
		n.machine.node.self.Refusal = d.Refusal
	case boot.Found:
		w.fail("%s founds a second service", n.id)
	}
}

func (w *world) newService(previous *entry) *service {
	s := &service{
		key: fmt.Sprintf("S%02d-%d", w.random.IntN(100), len(w.services)), previous: previous,
		approvers: map[*follower]knowledge{},
	}
	w.services[s.key] = s
	return s
}

func (w *world) beginSuccessor(n *node) {
	if n.fault == frozenDisk {
		n.self.Phase, n.self.Seats = boot.Successor, nil // it never gets further
		return
	}
	end := n.disk.opened()
	s, first := w.newService(end), w.newEntry(end, end.id.View+2)
	s.recoveries, s.first, s.unlisted = end.service.recoveries+1, first, n.unlisted
	s.holders, s.clockError = []*machine{n.machine}, n.clockError()
	first.service, first.state = s, state{members: end.members, changes: end.changes}
	first.change(func(tx *kv.Tx) {
		first.putStatus(tx, tables.ServiceRecovering)
		must(end.seats.Begin(tx, n.id, rowAt(n.address)))
		first.trust(tx, n.id, n.address)
	})
	n.service, n.view, n.leads, n.heardAt, n.workedAt = s, first.id.View, true, w.now, w.now
	n.write(first)
	n.committed = first
	w.stepf("%s begins %s after %s", n.id, s.key, end)
}

// forgeSuccessor begins a successor whose other nodes are made up.
func (w *world) forgeSuccessor(n *node) {
	w.beginSuccessor(n)
	for _, m := range w.machines {
		if m.address != n.address {
			w.seat(n, "made-up "+m.address, m.address)
		}
	}
	n.committed = n.log
}

// seat lets a primary trust a node. It reports whether that has a seat.
func (w *world) seat(primary *node, id, address string) (seated bool) {
	e := w.newEntry(primary.log, primary.view)
	e.change(func(tx *kv.Tx) {
		if tables.JoinsBySeat(tx) {
			claim, err := tables.ClaimSeat(tx, rowAt(address))
			if must(err); claim.Refusal != "" {
				return
			}
			must(claim.Take(tx, id))
		}
		e.trust(tx, id, address)
		seated = true
	})
	if seated {
		primary.write(e)
	}
	return seated
}

// admit gives one joining node its seat. A node that the primary does not reach stays Pending.
func (w *world) admit(p *node) {
	if p.committed.id.Seqno <= p.log.changedAt || p.log.status == tables.ServiceWaiting {
		return
	}
	for _, n := range w.running {
		if n.service != p.service || n.log != nil || p.log.group[n.id] != "" || !p.reaches(n) ||
			n.fault == frozenDisk || w.isDelayed() || !w.seat(p, n.id, n.address) {
			continue
		}
		if !p.log.isOpen() {
			p.service.holders = append(p.service.holders, n.machine)
		}
		w.stepf("%s trusts %s in %s", p.id, n.id, p.log)
		return
	}
}

// advance lets a primary write its next entry: a step of the opening, or a client's transaction.
func (w *world) advance(p *node) {
	switch p.log.status {
	case tables.ServiceRecovering:
		if !p.log.count.HasQuorum() {
			p.noQuorumAt = w.now
		}
		if w.tally(p.log).CanOpen(w.primaryFacts(p)) {
			w.writeStatus(p, tables.ServiceWaiting)
			w.checkOpening(p.log)
			w.isIdle = false
		}
	case tables.ServiceWaiting:
		if p.committed.status == tables.ServiceWaiting {
			w.writeStatus(p, tables.ServiceOpen)
		}
	default:
		if w.hasFaults && !w.isIdle && p.log.id.Seqno < p.committed.id.Seqno+3 && w.oneIn(2) {
			p.write(w.newEntry(p.log, p.view))
		}
	}
}

func (w *world) writeStatus(p *node, status tables.ServiceStatus) {
	e := w.newEntry(p.log, p.view)
	e.change(func(tx *kv.Tx) { e.putStatus(tx, status) })
	p.write(e)
	w.stepf("%s writes %s: %s", p.id, e, status)
}
