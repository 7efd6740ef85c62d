package election

import (
	"context"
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

// waits returns the response of a:1 while it waits for members with a ledger.
func waits(l lineage.Lineage) Candidate {
	c := at("a:1", 2, 5)
	c.Services = l
	return c
}

func joins(key string, l lineage.Lineage) Candidate {
	return Candidate{Address: "a:1", Known: Known{Named: key, Services: l}}
}

func opens(l lineage.Lineage) Candidate {
	c := waits(l)
	c.Open = true
	return c
}

func serves(l lineage.Lineage) Candidate {
	c := opens(l)
	c.Serves = true
	return c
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
func (s *simCluster) answers(h *host, c *Candidate) {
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
		shown    Candidate
		vetoes   string
		givesWay bool
	}{
		"a successor":                     {first, waits(second), always, false},
		"two generations later":           {first, waits(third), always, false},
		"a successor from a snapshot":     {first, waits(third[2:]), always, false},
		"a successor without a key":       {first, waits(lineage.Lineage{{Generation: 1}}), always, false},
		"another branch":                  {second, waits(sibling), always, false},
		"an earlier one of another":       {third, waits(sibling), always, false},
		"joins with a successor's files":  {first, joins("first", second), always, false},
		"serves a successor":              {first, serves(second[1:]), always, true},
		"serves another branch":           {second, serves(sibling[1:]), always, false},
		"is about to open":                {first, opens(first), whileSilent, true},
		"is about to open an earlier one": {second, opens(first), whileSilent, false},
		"still serves an earlier one":     {second, serves(first), whileSilent, false},
		"joins an unknown service":        {first, joins("second", first), whileSilent, false},
		"an attempt that never opened":    {first, waits(first), never, false},
		"an ancestor":                     {third, waits(second), never, false},
		"an ancestor before the snapshot": {third[2:], waits(second), never, false},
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
				fixture.Contains(t, b.log.String(), Veto{"a:1", c.vetoes == always}.Advice())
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
			fixture.Equal(t, e.shown.Choice, "", "the vote that an earlier release sees")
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
		b.left.Signed = map[string]ledger.TxID{"first": {View: 2, Seqno: 19}}
		s.hosts[2].minority = true
		fixture.Equal(t, s.restart(s.hosts[1:]...), "")
		fixture.Equal(t, b.waiting, reasonLedgerTooShort)
		fixture.Equal(t, s.restart(s.hosts...), "a:1")
	})
}

// asking returns the Vote of b:1, which recovers the first service and asks only a:1.
func asking(answer *Candidate, saved *Record) *Vote {
	self := at("b:1", 4, 10)
	self.Service, self.Key, self.Services = "first", "new", first
	return &Vote{
		Self: self, Others: []string{"a:1"}, RetryDelay: time.Millisecond, Timeout: time.Second,
		Probe: func(context.Context, string) (Candidate, error) { return *answer, nil },
		Save:  func(r Record) error { *saved = r; return nil }, Publish: func(Ballot) {},
	}
}

func TestVetoAfterTheElection(t *testing.T) {
	own := serves(second)
	own.Key = "new"
	for name, c := range map[string]struct {
		shown Candidate
		want  Veto
	}{
		"a successor":                {waits(second), Veto{"a:1", true}},
		"about to open a successor":  {opens(second), Veto{"a:1", true}},
		"joins another service":      {joins("second", nil), Veto{"a:1", false}},
		"joins this node's service":  {joins("new", first), Veto{}},
		"serves this node's service": {own, Veto{}},
	} {
		var saved Record
		chosen, err := asking(&c.shown, &saved).CheckSole(t.Context())
		fixture.Equal(t, saved.Veto, c.want, name)
		fixture.Equal(t, err == nil && chosen.Address == "b:1", c.want == Veto{}, name, err)
	}
}

func TestANodeThatCannotRecoverWarns(t *testing.T) {
	vetoed := waits(first)
	vetoed.Veto = Veto{"b:1", true}
	for name, c := range map[string]struct {
		shown Candidate
		ends  bool
	}{
		"an older service": {waits(first), false},
		"nothing yet":      {joins("first", nil), false},
		"a veto":           {vetoed, true},
		"the same service": {waits(second), true},
		"an open service":  {serves(third), true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			v := asking(&c.shown, nil)
			v.Self.Services = second
			v.AwaitVetoes(ctx)
			fixture.Equal(t, ctx.Err() == nil, c.ends, name)
		})
	}
}

// a:1 got the votes, and then moved the end of its ledger into a recovery that never opened.
func TestVetoOfVotesForALongerLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimCluster(t, 1, 5, 20, 10)
		defer s.end()
		s.hosts[0].left.Signed = map[string]ledger.TxID{"first": {View: 2, Seqno: 19}}
		s.hosts[0].disk, s.hosts[2].disk = "a:1", "a:1"
		fixture.Equal(t, s.restart(s.hosts...), "")
	})
}
