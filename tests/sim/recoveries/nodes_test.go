package recoveries

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"concordat/governance/recoverytx"
	"concordat/node/cluster/recovery/election"
)

// role is what a machine that is up does.
type role string

const (
	elects role = "recovers with self_healing_open"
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
	shown   map[string]election.Candidate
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
		world: w, roles: roles, minority: minority, shown: map[string]election.Candidate{},
	}
	for address := range roles {
		s.shown[address] = s.candidate(address)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Second)
	defer cancel()
	var running sync.WaitGroup
	var votes []*election.Vote
	for _, address := range shuffled(w, sortedKeys(roles)) {
		d := w.disks[address]
		w.tracef("%s %s: %s, %+v, without_majority %v", address, roles[address], d.end, d.record,
			minority)
		if roles[address] == elects {
			votes = append(votes, s.vote(address))
		}
	}
	for _, v := range votes {
		running.Go(func() { s.run(ctx, v) })
		time.Sleep(time.Millisecond) // no two act at the same instant, so a seed has one outcome
	}
	running.Wait()
	s.recordObservedServices()
	if len(s.winners) > 1 || len(s.winners) == 1 && w.open {
		w.fail("two services: %s go on", s.winners)
	}
	return s
}

// candidate returns what a machine shows when it has started.
func (s *runningMachines) candidate(address string) election.Candidate {
	d, c := s.disks[address], election.Candidate{Address: address}
	own := d.end.service
	c.Services = own.lineage
	switch s.roles[address] {
	case joins:
		c.Named = d.newest().key
		return c
	case serves:
		c.Open, c.Serves = true, true
	case elects:
		c.Service, c.Nodes, c.Members = own.key, len(addresses), len(d.end.nodes)
		c.Late = election.IsLate(addresses, address, d.end.nodes)
	}
	c.Created = recoverytx.FirstTxIDAfter(d.end.id)
	record, left := d.record, d.leftovers()
	if record.Service != own.key {
		record = election.Record{}
	}
	switch s.without {
	case vetoOnDisk:
		record.Veto = election.Veto{}
	case ownTraces:
		left.Newest.Generation = 0
	case ownEnd:
		left.Signed = nil
	}
	c.Restore(record, &left)
	if left.Supersedes(c.Services) {
		c.Services = c.Services.With(left.Newest)
	}
	return c
}

func (s *runningMachines) vote(address string) *election.Vote {
	self := s.shown[address]
	self.Services = s.disks[address].end.service.lineage
	return &election.Vote{
		Self: self, Others: election.OtherAddresses(addresses, address), Minority: s.minority,
		RetryDelay: time.Second, Timeout: 2 * time.Second, Probe: s.ask,
		Save: func(r election.Record) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.disks[address].record = r
			return nil
		},
		Publish: func(b election.Ballot) {
			s.show(address, func(c *election.Candidate) { c.Choice, c.Veto = b.Choice, b.Veto })
		},
		Over: func() bool { return false }, Log: slog.New(slog.DiscardHandler),
	}
}

// run is the life of a node up to the opening.
func (s *runningMachines) run(ctx context.Context, v *election.Vote) {
	address := v.Self.Address
	chosen, err := v.Run(ctx)
	if err == nil && chosen.Address == address {
		s.show(address, func(c *election.Candidate) { c.Open = true })
		chosen, err = v.CheckSole(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && chosen.Address == address {
		s.winners = append(s.winners, address)
	} else if ctx.Err() == nil {
		delete(s.shown, address)
	}
}

func (s *runningMachines) show(address string, change func(*election.Candidate)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.shown[address]
	change(&c)
	s.shown[address] = c
}

func (s *runningMachines) ask(_ context.Context, address string) (election.Candidate, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, up := s.shown[address]
	if !up || s.without == vetoes && !c.Open && c.Service == "" {
		return c, errors.New("connection refused")
	}
	if s.without == vetoes {
		c.Known, c.Veto = election.Known{}, election.Veto{}
	}
	return c, nil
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
		if s.roles[address] == elects && end.service == of &&
			!election.IsLate(addresses, address, end.nodes) {
			list = append(list, address)
		}
	}
	return list
}
