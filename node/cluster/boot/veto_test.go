package boot

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/node/cluster/recovery/lineage"
	"concordat/tests/fixture"
)

// Ledgers: three services after each other, another successor of the first, and a stranger's.
var (
	first    = lineage.Lineage{{Key: "first"}}
	second   = first.With(lineage.Service{Generation: 1, Key: "second"})
	third    = second.With(lineage.Service{Generation: 2, Key: "third"})
	sibling  = first.With(lineage.Service{Generation: 1, Key: "sibling"})
	stranger = lineage.Lineage{{Key: "other"}, {Generation: 5, Key: "stranger"}}
)

// recovers returns the answer of a node without a ballot while it waits for members with a ledger.
func recovers(l lineage.Lineage) Answer {
	return Answer{Phase: Successor, Known: lineage.Known{Services: l}}
}

func joins(key string, l lineage.Lineage) Answer {
	return Answer{Phase: Joining, Known: lineage.Known{Named: key, Services: l}}
}

func opens(l lineage.Lineage) Answer {
	return Answer{Phase: Unsealing, Known: lineage.Known{Services: l}}
}

func servesAs(l lineage.Lineage) Answer {
	return Answer{Phase: Open, Known: lineage.Known{Services: l}}
}

// restart starts some machines again, and returns those that have gone on a minute later.
func (s *simCluster) restart(hosts ...*host) string {
	s.end()
	for _, h := range hosts {
		s.up(h)
	}
	return strings.Join(s.after(time.Minute), " ")
}

// answers lets a machine that runs no election show something, or nothing.
func (s *simCluster) answers(h *host, c *Answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.shown = c
}

// b:1 and c:1 are a majority, and have the longer ledgers. a:1 shows something, then is off while
// they restart, and at last comes back with the same service as theirs.
func TestVetoOfAnotherNode(t *testing.T) {
	const never, whileSilent, always = "never", "while it is silent", "always"
	for name, c := range map[string]struct {
		own      lineage.Lineage
		shown    Answer
		vetoes   string
		givesWay bool
	}{
		"a successor":                     {first, recovers(second), always, false},
		"two generations later":           {first, recovers(third), always, false},
		"a successor from a snapshot":     {first, recovers(third[2:]), always, false},
		"a successor without a key":       {first, recovers(lineage.Lineage{{Generation: 1}}), always, false},
		"another branch":                  {second, recovers(sibling), always, false},
		"an earlier one of another":       {third, recovers(sibling), always, false},
		"joins with a successor's files":  {first, joins("first", second), always, false},
		"serves a successor":              {first, servesAs(second[1:]), always, true},
		"serves another branch":           {second, servesAs(sibling[1:]), always, false},
		"is about to open":                {first, opens(first), whileSilent, true},
		"is about to open an earlier one": {second, opens(first), whileSilent, false},
		"still serves an earlier one":     {second, servesAs(first), whileSilent, false},
		"joins an unknown service":        {first, joins("second", first), whileSilent, false},
		"an attempt that never opened":    {first, recovers(first), never, false},
		"an ancestor":                     {third, recovers(second), never, false},
		"an ancestor before the snapshot": {third[2:], recovers(second), never, false},
		"joins this service":              {second, joins("second", nil), never, false},
		"joins an ancestor":               {second, joins("first", nil), never, false},
		"a stranger":                      {first, joins("stranger", stranger), never, false},
	} {
		for _, minority := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := newSimCluster(t, 1, 10, 12, 11)
				defer s.end()
				for _, h := range s.hosts {
					h.services, h.minority = c.own, minority
				}
				a, b := s.hosts[0], s.hosts[1]
				s.answers(a, &c.shown)
				want := map[bool]string{true: "b:1"}
				fixture.Equal(t, s.restart(s.hosts[1:]...), want[c.vetoes == never], name)
				if c.vetoes == never {
					return
				}
				fixture.Equal(t, b.gaveWay == "a:1", c.givesWay, name, "is to be joined")
				s.answers(a, nil)
				fixture.Equal(t, s.restart(s.hosts[1:]...), "", name, "is silent")
				fixture.Equal(t, s.restart(b), "", name, "and so is the third")
				fixture.Contains(t, b.log.String(), Veto{"a:1", c.vetoes == always}.advice())
				fixture.Equal(t, s.restart(s.hosts...), want[c.vetoes == whileSilent], name)
			})
		}
	}
}

// Only e:1 has seen the newer service, or has a trace of it. It had voted before. The other four
// are a majority without it.
func TestVetoSpreads(t *testing.T) {
	for name, know := range map[string]func(h *host){
		"in its record": func(h *host) { h.veto = Veto{"z:1", true} },
		"in its files":  func(h *host) { h.left.Add(second.Newest(), "set-aside") },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSimCluster(t, 1, 10, 11, 12, 13, 14)
			defer s.end()
			e := s.hosts[4]
			e.disk = "d:1"
			know(e)
			fixture.Equal(t, s.restart(s.hosts...), "", name)
			fixture.Equal(t, e.disk, "d:1", "the vote on the disk")
			fixture.Equal(t, e.veto.Opened, true, "the veto on the disk")
			fixture.Equal(t, s.restart(s.hosts[:4]...), "", name, "is off")
		})
	}
}

// b:1 had the end of the ledger, and moved it into the files of a recovery that never opened.
func TestVetoOfALongerLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimCluster(t, 1, 20, 5, 10)
		defer s.end()
		b := s.hosts[1]
		b.left.Signed = map[string]ledger.TxID{"first": {View: 4, Seqno: 19}}
		s.hosts[2].minority = true
		fixture.Equal(t, s.restart(s.hosts[1:]...), "")
		fixture.Equal(t, b.waiting, reasonLedgerTooShort)
		fixture.Equal(t, s.restart(s.hosts...), "a:1")
	})
}

// asking returns the Voter of b:1, which recovers the newest of some services and asks only a:1.
func asking(own lineage.Lineage, answer Answer, stored *Pledge) *Voter {
	rules := &Unattended{
		Address: "b:1", Addresses: []string{"a:1", "b:1"}, RetryDelay: time.Millisecond,
		Timeout: time.Second,
	}
	v := rules.NewVoter(Candidacy{Node: "B", Successor: "new", Services: own, Last: endOfB})
	v.Probe = func(context.Context, string) (Answer, error) { return answer, nil }
	v.Store, v.Publish = func(p Pledge) error { *stored = p; return nil }, func(Answer) {}
	v.IsOver, v.Log = func() bool { return false }, slog.New(slog.DiscardHandler)
	return v
}

var endOfB = ledger.TxID{View: 4, Seqno: 10}

func TestVetoAfterTheElection(t *testing.T) {
	own := servesAs(second)
	own.Service = "new"
	for name, c := range map[string]struct {
		shown Answer
		want  Veto
	}{
		"a successor":                {recovers(second), Veto{"a:1", true}},
		"about to open a successor":  {opens(second), Veto{"a:1", true}},
		"joins another service":      {joins("second", nil), Veto{"a:1", false}},
		"joins this node's service":  {joins("new", first), Veto{}},
		"serves this node's service": {own, Veto{}},
	} {
		var saved Pledge
		err := asking(first, c.shown, &saved).Confirm(t.Context())
		fixture.Equal(t, saved.Veto, c.want, name)
		fixture.Equal(t, err == nil, c.want == Veto{}, name, err)
	}
}

func TestANodeThatCannotRecoverWarns(t *testing.T) {
	vetoed := recovers(first)
	vetoed.Ballot.Veto = Veto{"b:1", true}
	for name, c := range map[string]struct {
		shown Answer
		ends  bool
	}{
		"an older service": {recovers(first), false},
		"nothing yet":      {joins("first", nil), false},
		"a veto":           {vetoed, true},
		"the same service": {recovers(second), true},
		"an open service":  {servesAs(third), true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			asking(second, c.shown, nil).AwaitVetoes(ctx)
			fixture.Equal(t, ctx.Err() == nil, c.ends, name)
		})
	}
}

// a:1 got the votes, and then moved the end of its ledger into a recovery that never opened.
func TestVetoOfVotesForALongerLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimCluster(t, 1, 5, 20, 10)
		defer s.end()
		s.hosts[0].left.Signed = map[string]ledger.TxID{"first": {View: 4, Seqno: 19}}
		s.hosts[0].disk, s.hosts[2].disk = "a:1", "a:1"
		fixture.Equal(t, s.restart(s.hosts...), "")
	})
}

// a:1 runs the previous release, or its interface does not serve Path. The machine that showed it
// a later service is off.
func TestAVetoPassesWithoutABallot(t *testing.T) {
	veto := Veto{Address: "d:1", Opened: true}
	for service, want := range map[string]Veto{"first": veto, "other": {}} {
		shown := fixture.Must(parseLineage([]byte(`{"service_status":"Recovering","recovery_count":1,
			"self_healing":{"service":"` + service + `","address":"a:1","nodes":3,
			"veto":{"address":"d:1","opened":true}}}`)))(t)
		fixture.Equal(t, shown.hasBallot(), false)
		u := &Unattended{Address: "b:1", Addresses: []string{"a:1", "b:1", "c:1"}}
		v := &View{Self: u.NewVoter(Candidacy{Services: first}).self, Unattended: u}
		fixture.Equal(t, v.mergeVetoes([]Seen{{Address: "a:1", Answer: shown}}), want, service)
	}
}
