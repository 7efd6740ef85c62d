package boot

import (
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

var (
	earlier = Position{Service: "old", View: 2, Seqno: 90}
	here    = Position{Service: "old", View: 3, Seqno: 50}
	later   = Position{Service: "old", View: 3, Seqno: 60}
	next    = Position{Recoveries: 1, Service: "new", View: 5, Seqno: 70}
)

func threeSeats() []Seat { return []Seat{{"a", true, "A"}, {"b", true, "B"}, {"c", true, "C"}} }

// waiter is the node at b, after a boot.
func waiter(change ...func(*Self)) Self {
	s := Self{
		Answer:  Answer{Node: "B2", Phase: Waiting, Position: here, Floor: here},
		Address: "b", Seats: threeSeats(), Ledger: here, Obstacle: "the obstacle",
	}
	for _, f := range change {
		f(&s)
	}
	return s
}

func instructed(s *Self) { s.MustRecover = true }

func emptied(s *Self) {
	s.Position, s.Floor, s.Ledger, s.Seats = Position{}, Position{}, Position{}, nil
}

// member is the node at b, in a service.
func member(a Answer, change ...func(*Self)) Self {
	a.Node = "B"
	return waiter(append([]func(*Self){func(s *Self) { s.Answer = a }}, change...)...)
}

func waits(address string, p Position) Seen {
	return Seen{Address: address, Answer: Answer{Node: address + "2", Phase: Waiting, Position: p, Floor: p}}
}

func serves(address, service string, recoveries uint64) Seen {
	return Seen{Address: address, Verified: true, Answer: Answer{
		Node: map[string]string{"a": "A", "c": "C"}[address], Phase: Open, Service: service,
		Recoveries: recoveries, HasPrimary: true,
	}}
}

func offers(address, service string, p Position) Seen {
	s := serves(address, service, p.Recoveries+1)
	s.Phase, s.Position = Successor, p
	return s
}

func with(s Seen, change func(*Seen)) Seen {
	change(&s)
	return s
}

// noon is the time at b. Other nodes tell none, as in earlier releases, unless a case sets it.
const noon = 1_800_000_000

func clock(aheadSeconds int64) func(*Seen) {
	return func(s *Seen) { s.Time, s.Hears = noon+aheadSeconds, []string{"B", "B2"} }
}

func deaf(s *Seen) { s.Time, s.Hears = noon, nil }

func failedAt(service string) func(*Self) {
	return func(s *Self) { s.Refusal.Service = service }
}

func TestDecide(t *testing.T) {
	doubted := func(s *Seen) { s.Verified, s.Doubt = false, "the doubt" }
	headless := func(s *Seen) { s.HasPrimary = false }
	quorum := func(s *Seen) { s.HasQuorum = true }
	floorOnly := func(s *Seen) { s.Position = Position{} }
	rule := func(s *Self) { s.HasRule = true }
	approved := func(s *Self) { s.Approvals = 1 }
	trusted := func(s *Self) { s.Trusted = true }
	toA := func(s *Self) { s.Target = "a" }
	refused := func(s *Self) { s.Refusal = Refusal{"old", "no", 2 * time.Second, "a"} }
	open := serves("a", "old", 0)
	survivor := with(open, headless).Answer
	renewed := with(serves("c", "old", 0), func(s *Seen) { s.Node, s.HasPrimary = "C2", false })
	retired := with(serves("x", "old", 0), func(s *Seen) { s.Retired = true })
	joining := Answer{Phase: Joining, Service: "old"}
	asking := Answer{Phase: Joining, Service: "m", HasPrimary: true}
	lone := offers("b", "m", here).Answer
	quorate := with(offers("b", "m", here), quorum).Answer
	for _, c := range []struct {
		name    string
		self    Self
		seen    []Seen
		seconds time.Duration
		want    Action
		says    string
	}{
		{"a founder", waiter(emptied, func(s *Self) { s.MayFound = true }), nil, 0, Found, ""},
		{"told to recover", waiter(instructed), []Seen{waits("a", later), waits("c", here)}, 0, Recover, "recover approve"},
		{"told to recover, but the service is back", waiter(instructed), []Seen{open}, 0, Join, "a has"},
		{"told to recover, and a stranger claims so", waiter(instructed), []Seen{with(open, doubted)}, 0, Recover, ""},
		{"no ledger, an open service", waiter(emptied), []Seen{open}, 0, Join, "a has"},
		{"no ledger, a successor", waiter(emptied), []Seen{offers("a", "m", later)}, 99, Wait, "the obstacle"},
		{"an open service", waiter(), []Seen{open, waits("c", here)}, 0, Join, "a has"},
		{"an unverified one", waiter(), []Seen{with(serves("a", "new", 1), doubted), waits("c", here)}, 19, Wait, "the doubt"},
		{"it has had its turn", waiter(), []Seen{with(serves("a", "new", 1), doubted), waits("c", here)}, 20, Begin, ""},
		{"a forged one of this ledger", waiter(), []Seen{with(open, doubted), waits("c", here)}, 20, Begin, ""},
		{"a forged one with another clock", waiter(), []Seen{with(with(open, doubted), clock(7200)), waits("c", here)}, 20, Begin, ""},
		{"a forged later ledger", waiter(), []Seen{waits("a", next), waits("c", here)}, 20, Begin, ""},
		{"another node than the one that refused", waiter(refused), []Seen{open, serves("c", "old", 0)}, 2, Join, "c has"},
		{"one with fewer recoveries", waiter(func(s *Self) { s.Ledger = next }), []Seen{open}, 99, Wait, "misses a, c"},
		{"one without a primary", waiter(), []Seen{with(open, headless)}, 99, Wait, "misses a, c"},
		{"one that refused", waiter(refused), []Seen{open}, 1, Wait, "failure: no"},
		{"one that refused long ago", waiter(refused), []Seen{open}, 2, Join, ""},

		{"a successor at its position", waiter(), []Seen{offers("a", "m", here)}, 0, Join, "a has"},
		{"a successor of a later service", waiter(), []Seen{offers("a", "m", next)}, 0, Join, "a has"},
		{"a longer successor of an earlier view", waiter(), []Seen{with(offers("a", "m", earlier), quorum)}, 99, Wait, "successor at a"},
		{"a successor below its floor", waiter(func(s *Self) { s.Position, s.Floor = Position{}, later }), []Seen{offers("a", "m", here)}, 99, Wait, "the obstacle"},
		{"a successor of another service", waiter(), []Seen{offers("a", "m", Position{0, "other", 9, 99})}, 99, Wait, "misses a, c"},
		{"an unverified successor", waiter(), []Seen{with(offers("a", "m", here), doubted), waits("c", here)}, 19, Wait, "the doubt"},
		{"a successor with no seat for it", waiter(func(s *Self) { s.Position, s.Barred = Position{}, true }), []Seen{offers("a", "m", here)}, 0, Wait, "the obstacle"},
		{"two successors", waiter(), []Seen{offers("a", "m", later), with(offers("c", "n", here), quorum)}, 0, Join, "c has"},

		{"the best of all", waiter(), []Seen{waits("a", earlier), waits("c", here)}, 0, Begin, ""},
		{"the best of a quorum, early", waiter(), []Seen{waits("c", here)}, 4, Wait, "a moment for a"},
		{"the best of a quorum", waiter(), []Seen{waits("c", here)}, 5, Begin, ""},
		{"a better ledger", waiter(), []Seen{waits("a", earlier), waits("c", later)}, 19, Wait, "for c"},
		{"its turn is over", waiter(), []Seen{waits("a", earlier), waits("c", later)}, 20, Begin, ""},
		{"a long ledger has a longer turn", waiter(func(s *Self) { s.ReadTime = time.Minute }), []Seen{waits("a", earlier), waits("c", later)}, 139, Wait, "for c"},
		{"two seats have a turn each", waiter(), []Seen{waits("a", here), waits("c", later)}, 34, Wait, "for a"},
		{"no quorum without the better ledger", waiter(), []Seen{waits("c", later)}, 999, Wait, "for c"},
		{"a successor's turn is over", waiter(), []Seen{with(offers("a", "m", later), doubted), waits("c", here)}, 20, Begin, ""},
		{"a forged quorum is passed over", waiter(), []Seen{with(with(offers("a", "m", here), doubted), quorum), waits("c", here)}, 20, Begin, ""},
		{"no seat reaches it", waiter(), []Seen{with(waits("a", earlier), deaf), with(waits("c", here), deaf)}, 999, Wait, "network to b"},
		{"one seat reaches it", waiter(func(s *Self) { s.Seats = append(s.Seats, Seat{"d", true, "D"}) }), []Seen{with(waits("a", earlier), deaf), with(waits("c", here), clock(0))}, 5, Begin, ""},
		{"the only seat", waiter(func(s *Self) { s.Seats = s.Seats[1:2] }), nil, 0, Begin, ""},
		{"half of the voting seats", waiter(func(s *Self) { s.Seats[2].Voting = false }), []Seen{waits("c", earlier)}, 5, Begin, ""},
		{"a lower address", waiter(), []Seen{waits("a", here)}, 19, Wait, "for a"},
		{"a lower address, not sealed", waiter(func(s *Self) { s.Sealed = true }), []Seen{waits("a", here)}, 5, Begin, ""},
		{"a later floor is no seat for it", waiter(), []Seen{with(waits("a", later), floorOnly)}, 99, Wait, "misses a, c"},
		{"a seat that cannot begin", waiter(), []Seen{with(waits("a", here), floorOnly)}, 99, Begin, ""},
		{"a floor in a later service", waiter(), []Seen{with(waits("a", next), floorOnly), waits("c", here)}, 19, Wait, "later service"},
		{"empty disks", waiter(), []Seen{waits("a", Position{}), waits("c", Position{})}, 99, Wait, "misses a, c"},
		{"one node at two seats", waiter(func(s *Self) { s.Seats = append(s.Seats, Seat{"d", true, "D"}) }), []Seen{waits("c", here), with(waits("c", here), func(s *Seen) { s.Address = "d" })}, 99, Wait, "misses a, d"},
		{"most seats, but not most voting ones", waiter(func(s *Self) { s.Seats = append(s.Seats, Seat{"d", false, "D"}, Seat{"e", false, "E"}) }), []Seen{waits("d", earlier), waits("e", earlier)}, 99, Wait, "misses a, c"},

		{"its clock is ahead", waiter(), []Seen{with(waits("a", earlier), clock(-7200)), with(waits("c", here), clock(-7200))}, 999, Wait, "clock is 2h0m0s ahead of that of a"},
		{"one clock against one", waiter(), []Seen{with(waits("c", here), clock(1801))}, 999, Wait, "clock is 30m0s behind that of c"},
		{"clocks that just agree", waiter(), []Seen{with(waits("c", here), clock(1800))}, 5, Begin, ""},
		{"the best has another clock", waiter(), []Seen{with(waits("a", later), clock(7200)), waits("c", here)}, 5, Begin, ""},
		{"a successor has another clock", waiter(), []Seen{with(offers("a", "m", here), clock(-7200))}, 999, Wait, "clock"},
		{"another clock hides no open service", waiter(), []Seen{with(open, clock(-7200)), waits("c", here)}, 999, Wait, "clock"},
		{"nor a later one", waiter(), []Seen{with(with(serves("a", "new", 1), headless), clock(7200)), waits("c", here)}, 999, Wait, "later service"},

		{"a successor gives it no seat, early", member(asking, toA), []Seen{offers("a", "m", here), waits("c", here)}, 14, Stay, ""},
		{"a successor gives it no seat", member(asking, toA), []Seen{offers("a", "m", here), waits("c", here)}, 15, GiveUp, "gathers no quorum"},
		{"there is no quorum without it", member(asking, toA), []Seen{offers("a", "m", here)}, 999, Stay, ""},
		{"it has given it a seat", member(asking, toA, trusted), []Seen{offers("a", "m", here), waits("c", here)}, 999, Stay, "fetches"},
		{"it passes that successor over", waiter(failedAt("m")), []Seen{offers("a", "m", later), waits("c", here)}, 5, Begin, ""},
		{"a successor without a key yet has its turn", waiter(), []Seen{with(offers("a", "", later), headless), waits("c", here)}, 19, Wait, "successor at a"},
		{"it joins a worse one", waiter(failedAt("m")), []Seen{offers("a", "m", later), offers("c", "n", here)}, 5, Join, "c has"},
		{"it asks again in the end", waiter(failedAt("m")), []Seen{offers("a", "m", later), waits("c", Position{})}, 30, Join, "a has"},
		{"it asks again if it must", waiter(failedAt("m")), []Seen{offers("a", "m", later)}, 0, Join, "a has"},
		{"it asks again if that has a quorum", waiter(failedAt("m")), []Seen{with(offers("a", "m", later), quorum), waits("c", here)}, 0, Join, "a has"},

		{"it asks to join", member(joining, toA), []Seen{open}, 0, Stay, "gives it a seat"},
		{"its target has ended", member(joining, toA), []Seen{waits("a", here)}, 0, GiveUp, "has ended"},
		{"only its target has ended", member(joining, toA), []Seen{waits("a", here), serves("c", "old", 0)}, 0, Stay, ""},
		{"it asks a service without a primary", member(joining, toA), []Seen{with(open, headless)}, 4, GiveUp, "no primary"},
		{"that service needs its vote", member(joining, toA, trusted), []Seen{with(open, headless)}, 99, Stay, "fetches"},
		{"that service is silent", member(joining, toA, trusted), nil, 999, Stay, "fetches"},
		{"it is silent before the vote", member(joining, toA), nil, 999, Stay, "members trust it"},
		{"a newcomer's target starts again", member(joining, toA, emptied), []Seen{waits("a", here)}, 999, Stay, ""},
		{"a newcomer's service has no primary", member(joining, toA, emptied), []Seen{with(open, headless)}, 999, Stay, ""},
		{"a newcomer with a ledger but no seat", member(joining, toA, func(s *Self) { s.Barred = true }), []Seen{waits("a", here)}, 999, Stay, ""},
		{"a newcomer's target has another service", member(joining, toA, emptied), []Seen{serves("a", "new", 1)}, 0, GiveUp, "has ended"},
		{"another node has another service", member(joining, toA, emptied), []Seen{serves("c", "new", 1)}, 4, GiveUp, "no primary"},

		{"a successor alone", member(lone), []Seen{waits("a", here)}, 0, Stay, "misses a, c"},
		{"it sees a better ledger", member(lone), []Seen{waits("a", later)}, 0, GiveUp, "a has"},
		{"it can do without that", member(lone), []Seen{waits("a", later), waits("c", here)}, 29, Stay, "misses a, c"},
		{"it could, and gains no seat", member(lone), []Seen{waits("a", later), waits("c", here)}, 30, GiveUp, "no seat or approval"},
		{"a rival has the quorum", member(lone), []Seen{with(offers("a", "n", here), quorum), waits("c", here)}, 0, GiveUp, "a has"},
		{"a worse rival has the quorum", member(lone), []Seen{with(offers("a", "n", earlier), quorum)}, 99, Stay, ""},
		{"it sees the old service", member(lone), []Seen{open}, 0, GiveUp, "a has"},
		{"it sees a rival that goes first", member(lone), []Seen{offers("a", "l", here)}, 0, GiveUp, "a has"},
		{"it sees a rival that gives way", member(lone), []Seen{offers("a", "n", here)}, 0, Stay, ""},
		{"a quorum sees a better ledger", member(quorate), []Seen{waits("a", later)}, 0, Stay, "recover approve"},
		{"followers may still approve it", member(quorate, rule), []Seen{waits("a", later)}, 29, Stay, "followers"},
		{"followers do not approve it", member(quorate, rule), []Seen{waits("a", later)}, 30, GiveUp, "no seat or approval"},
		{"one has approved it", member(quorate, rule, approved), []Seen{waits("a", later)}, 30, GiveUp, "a has a better ledger"},
		{"no other could open", member(quorate, rule, func(s *Self) { s.Irreplaceable = true }), []Seen{waits("a", later)}, 99, Stay, "start the other followers"},
		{"the better ledger has a successor", member(quorate, rule), []Seen{offers("a", "n", later)}, 30, GiveUp, "a has"},
		{"the better ledger cannot reach it", member(quorate, rule), []Seen{with(waits("a", later), deaf)}, 99, Stay, "check the network"},
		{"the better ledger has another clock", member(quorate, rule), []Seen{with(waits("a", later), clock(7200))}, 99, Stay, "set that clock"},
		{"the better ledger was passed over", member(quorate, rule, failedAt("n")), []Seen{offers("a", "n", later), offers("c", "m", here)}, 99, Stay, "cannot be joined"},
		{"an equal ledger waits", member(quorate, rule), []Seen{waits("a", here)}, 99, Stay, "followers"},
		{"it has begun to open", member(quorate, rule, func(s *Self) { s.Phase = Unsealing }), []Seen{waits("a", later)}, 99, Stay, "shares"},
		{"members are deciding", member(quorate), []Seen{waits("a", later)}, 99, Stay, "recover approve"},
		{"a quorum sees a later service", member(quorate), []Seen{serves("a", "new", 1)}, 0, GiveUp, "later service"},
		{"a quorum hears of one", member(quorate, rule), []Seen{waits("a", next)}, 29, Stay, "followers"},
		{"and followers do not approve it", member(quorate, rule), []Seen{waits("a", next)}, 30, GiveUp, "no seat or approval"},
		{"a forged service ends no successor", member(lone), []Seen{with(open, doubted), waits("c", here)}, 99, Stay, ""},
		{"a forged service keeps no joiner", member(joining, toA, trusted), []Seen{with(open, doubted)}, 99, GiveUp, "no primary"},
		{"a quorum sees its own opening", member(quorate), []Seen{serves("a", "m", 1)}, 0, Stay, ""},

		{"a survivor, early", member(survivor), []Seen{waits("a", here), waits("c", here)}, 0, Stay, "no primary"},
		{"a survivor", member(survivor), []Seen{waits("a", here), waits("c", here)}, 1, GiveUp, "have ended"},
		{"its seats may be old", member(survivor), []Seen{waits("a", here), renewed}, 3, Stay, "no primary"},
		{"and stay so", member(survivor), []Seen{waits("a", here), renewed}, 4, GiveUp, "have ended"},
		{"another node has a primary", member(survivor), []Seen{waits("a", here), waits("c", here), serves("d", "old", 0)}, 3, Stay, "no primary"},

		{"a retired node names a primary", waiter(), []Seen{retired, waits("a", earlier), waits("c", here)}, 0, Begin, ""},
		{"a retired node hides no later service", waiter(), []Seen{with(retired, func(s *Seen) { s.Service, s.Recoveries = "new", 1 }), waits("c", here)}, 99, Wait, "later service"},
		{"a newcomer knows only a retired node", waiter(emptied), []Seen{retired}, 0, Wait, "x is retired"},
		{"a retired node keeps no joiner", member(joining, toA, trusted), []Seen{waits("a", here), retired}, 0, GiveUp, "has ended"},
		{"a retired node ends no successor", member(lone), []Seen{retired}, 0, Stay, "misses a, c"},

		{"a removed node", member(survivor, func(s *Self) { s.Removed = true }), []Seen{waits("a", here), waits("c", here)}, 99, Stay, "removed"},
		{"cut off from all", member(survivor, rule), nil, 99, Stay, "misses a, c"},
		{"one silent, one waits", member(survivor), []Seen{waits("a", here)}, 99, Stay, "no primary"},
		{"the same with the rule, early", member(survivor, rule), []Seen{waits("a", here)}, 29, Stay, "no primary"},
		{"the same with the rule", member(survivor, rule), []Seen{waits("a", here)}, 30, GiveUp, "quorum of seats waits"},
	} {
		d := c.seconds * time.Second
		elapsed := Elapsed{d, d, d, d, d, d}
		if c.self.HasPrimary {
			elapsed.NoPrimary = 0
		}
		c.self.Time = noon
		got := Decide(&View{
			Self: c.self, Seen: c.seen, Elapsed: elapsed, ElectionTimeout: time.Second,
		})
		fixture.Equal(t, got.Action, c.want, c.name, got.Reason)
		if c.says != "" {
			fixture.Contains(t, c.name+": "+got.Reason, c.says)
		}
	}
	fixture.Equal(t, Decide(&View{Self: member(open.Answer)}), Decision{Action: Stay})
}

func TestTheWaitForAllSeatsBeginsWithTheQuorum(t *testing.T) {
	var timers Timers
	at := func(second int64, seen ...Seen) Action {
		v := &View{Self: waiter(), Seen: seen, ElectionTimeout: 5 * time.Second}
		timers.Advance(time.Unix(second, 0), v)
		return Decide(v).Action
	}
	c := waits("c", here)
	fixture.SlicesEqual(t, []Action{at(0), at(100), at(101, c), at(104, c), at(105, c)},
		[]Action{Wait, Wait, Wait, Wait, Begin})

	// A survivor is silent while it restarts. One that never gives up is left out in the end.
	survivor := with(serves("a", "old", 0), func(s *Seen) { s.HasPrimary = false })
	fixture.SlicesEqual(t,
		[]Action{at(200), at(215, c, survivor), at(219, c), at(220, c), at(224, c,
			survivor), at(225, c, survivor)},
		[]Action{Wait, Wait, Wait, Begin, Wait, Begin})

	// A node without a seat will never wait, whatever it knows of its retirement.
	survivor.Address = "x"
	fixture.SlicesEqual(t, []Action{at(300), at(304, c, survivor), at(305, c, survivor)},
		[]Action{Wait, Wait, Begin})
}

// A site's node and follower come back together, and that follower may be about to approve.
func TestTheTimeToGiveWayBeginsWithTheBetterSeatAndEachApproval(t *testing.T) {
	var timers Timers
	at := func(second int64, approvals int, seen ...Seen) Action {
		v := &View{Self: member(offers("b", "m", here).Answer), Seen: seen, ElectionTimeout: time.Second}
		v.Self.HasQuorum, v.Self.HasRule, v.Self.Approvals = true, true, approvals
		timers.Advance(time.Unix(second, 0), v)
		return Decide(v).Action
	}
	a := waits("a", later)
	fixture.SlicesEqual(t,
		[]Action{at(0, 0), at(100, 0), at(101, 0, a), at(129, 1, a), at(158, 1, a), at(159, 1, a)},
		[]Action{Stay, Stay, Stay, Stay, Stay, GiveUp})
}

// A node gets no seat before it has the ledger, and its next boot would fetch that from the start.
func TestANodeThatStillFetchesPassesNoSuccessorOver(t *testing.T) {
	var timers Timers
	at := func(second int64, fetched int) Action {
		v := &View{
			Self: member(Answer{Phase: Joining, Service: "m"}), ElectionTimeout: time.Second,
			Seen: []Seen{offers("a", "m", here), waits("c", here)},
		}
		v.Self.Fetched = fetched
		timers.Advance(time.Unix(second, 0), v)
		return Decide(v).Action
	}
	fixture.SlicesEqual(t, []Action{at(0, 0), at(10, 1), at(20, 2), at(34, 2), at(35, 2)},
		[]Action{Stay, Stay, Stay, Stay, GiveUp})
}

func TestANodeRepeatsNoLongID(t *testing.T) {
	parse := func(size int) error {
		_, err := ParseAnswer([]byte(`{"phase":"open","node_id":"` + strings.Repeat("a", size) + `"}`))
		return err
	}
	fixture.Check(t, parse(maxNodeID))
	fixture.Fails(t, parse(maxNodeID+1), "too long")
}

func FuzzParseAnswer(f *testing.F) {
	f.Add(`{"node_id":"a","phase":"successor","position":{"service":"old","view":3,"seqno":50},"offer":{"evidence":"AA=="}}`)
	f.Add(`{"node_id":"a","phase":"asleep"}`)
	f.Fuzz(func(t *testing.T, text string) {
		a, err := ParseAnswer([]byte(text))
		if err != nil {
			return
		}
		r := &response{Seen: Seen{Address: "a", Answer: a}}
		fixture.Fails(t, new(trust).verify(r), "no certificate")
		if d := Decide(&View{Self: waiter(), Seen: []Seen{r.Seen}}); d.Action != Wait {
			t.Errorf("%s at once, after one unverified answer", d.Action)
		}
	})
}

func TestAnInstructedNodeShowsItsServiceFromTheOpening(t *testing.T) {
	s := Self{MustRecover: true, Ledger: Position{Recoveries: 1}}
	for _, c := range []struct {
		full Answer
		want Phase
	}{
		{Answer{Phase: Open, Recoveries: 1, HasPrimary: true}, Successor}, // it reads the ledger
		{Answer{Phase: Unsealing, Recoveries: 2, HasPrimary: true}, Successor},
		{Answer{Phase: Open, Recoveries: 2, HasPrimary: true}, Open},
	} {
		fixture.Equal(t, s.hideRecovery(Answer{Phase: Successor}, c.full).Phase, c.want)
	}
}
