package recoveries

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery/lineage"
)

// role is what a machine that is up does.
type role string

const (
	elects role = "recovers without members"
	waits  role = "recovers for members"
	joins  role = "is told to join"
	serves role = "serves"
)

// runningMachines is the machines that are up at the same time.
type runningMachines struct {
	*world
	roles    map[string]role
	minority bool

	mu      sync.Mutex // guards the rest, and the records on the disks
	shown   map[string]boot.Answer
	winners []string
}

// recoverUnattended starts some machines, each with what its disk has.
func (w *world) recoverUnattended() {
	roles := map[string]role{}
	for _, address := range addresses {
		if w.disks[address].end != nil && !w.oneIn(4) {
			roles[address] = pick(w, []role{elects, elects, elects, elects, elects, waits, joins})
		}
	}
	s := w.elect(roles, w.oneIn(6))
	if len(s.winners) == 0 {
		s.checkNoStandstill()
		return
	}
	k, winner := unattended, s.winners[0]
	if s.minority && len(s.voters(w.disks[winner].end.service)) < 2 {
		k = withoutMajority
	}
	if w.oneIn(5) {
		w.tracef("power fails before %s has opened", winner)
		return
	}
	first := w.begin(w.disks[winner].end, k, winner)
	s.checkUnattendedRecovery(first)
	w.openService(first)
}

// elect runs the election on the machines that have that role, for long enough to end it.
func (w *world) elect(roles map[string]role, minority bool) *runningMachines {
	s := &runningMachines{
		world: w, roles: roles, minority: minority, shown: map[string]boot.Answer{},
	}
	voters := map[string]*boot.Voter{}
	for address := range roles {
		voters[address] = s.start(address)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Second)
	defer cancel()
	var running sync.WaitGroup
	var order []string
	for _, address := range shuffled(w, sortedKeys(roles)) {
		d := w.disks[address]
		w.tracef("%s %s: %s, %+v, without_majority %v", address, roles[address], d.end, d.record,
			minority)
		if roles[address] == elects {
			order = append(order, address)
		}
	}
	for _, address := range order {
		running.Go(func() { s.run(ctx, address, voters[address]) })
		time.Sleep(time.Millisecond) // no two act at the same instant, so a seed has one outcome
	}
	running.Wait()
	s.recordObservedServices()
	if len(s.winners) > 1 || len(s.winners) == 1 && w.open {
		w.fail("two services: %s go on", s.winners)
	}
	return s
}

// start makes a machine show what its disk has. It returns nil unless the machine elects.
func (s *runningMachines) start(address string) *boot.Voter {
	d := s.disks[address]
	own, left := d.end.service, d.leftovers()
	var pledge boot.Pledge
	if d.record.Service == own.key {
		pledge = d.record.Pledge
	}
	switch s.without {
	case vetoOnDisk:
		pledge.Veto = boot.Veto{}
	case ownTraces:
		left.Newest.Generation = 0
	case ownEnd:
		left.Signed = nil
	}
	a := boot.Answer{Phase: boot.Successor}
	a.Known.Services = left.Extend(own.lineage)
	switch s.roles[address] {
	case joins:
		a.Phase, a.Known = boot.Joining, lineage.Known{Services: own.lineage, Named: d.newest().key}
	case serves:
		a.Phase = boot.Open
	}
	if s.shown[address] = a; s.roles[address] != elects {
		return nil
	}
	rules := &boot.Unattended{
		Address: address, Addresses: addresses, Minority: s.minority, RetryDelay: time.Second,
		Timeout: 2 * time.Second,
	}
	v := rules.NewVoter(boot.Candidacy{
		Node: address, Successor: "of " + address, Services: own.lineage, Last: d.end.id,
		Leftovers: left, Trusted: len(d.end.nodes), Published: d.end.nodes, Pledge: pledge,
	})
	v.Probe, v.IsOver, v.Log = s.ask, func() bool { return false }, slog.New(slog.DiscardHandler)
	v.Store = func(p boot.Pledge) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		d.record = record{own.key, p}
		return nil
	}
	v.Publish = func(now boot.Answer) { s.show(address, func(a *boot.Answer) { *a = now }) }
	return v
}

// run is the life of a node up to the opening.
func (s *runningMachines) run(ctx context.Context, address string, v *boot.Voter) {
	err := v.Elect(ctx)
	if err == nil {
		s.show(address, func(a *boot.Answer) { a.Phase = boot.Unsealing })
		err = v.Confirm(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.winners = append(s.winners, address)
	} else if ctx.Err() == nil {
		delete(s.shown, address)
	}
}

func (s *runningMachines) show(address string, change func(*boot.Answer)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.shown[address]
	change(&a)
	s.shown[address] = a
}

func (s *runningMachines) ask(_ context.Context, address string) (boot.Answer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, up := s.shown[address]
	if !up || s.without == vetoes && (a.Phase == boot.Successor || a.Phase == boot.Joining) {
		return a, errors.New("connection refused")
	}
	if s.without == vetoes {
		a.Known, a.Ballot.Veto = lineage.Known{}, boot.Veto{}
	}
	return a, nil
}

// recordObservedServices notes which opened services the electing machines were shown.
func (s *runningMachines) recordObservedServices() {
	for _, address := range sortedKeys(s.roles) {
		d := s.disks[address]
		for _, other := range sortedKeys(s.roles) {
			switch o := s.disks[other]; {
			case s.roles[address] != elects:
			case s.roles[other] == joins:
				d.see(o.end.service)
			case s.roles[other] == elects && o.end.service == d.end.service:
				d.see(append([]*service{o.newest()}, o.saw...)...)
			default:
				d.see(o.newest())
			}
		}
	}
}

// voters returns the machines that have a vote in the recovery of a service.
func (s *runningMachines) voters(of *service) (list []string) {
	for _, address := range sortedKeys(s.roles) {
		end := s.disks[address].end
		if s.roles[address] == elects && end.service == of && slices.Contains(end.nodes, address) {
			list = append(list, address)
		}
	}
	return list
}
