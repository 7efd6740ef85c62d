package boot

import (
	"testing"

	"concordat/tests/fixture"
)

func TestTheFounderBeginsAgainOnlyIfItsServiceHasEndedUnopened(t *testing.T) {
	founder := func(voters int) Self {
		return waiter(func(s *Self) {
			s.Position, s.Floor, s.IsFounder = Position{}, Position{}, true
			s.Unopened = Unopened{Service: "old", Voters: voters}
		})
	}
	joiner := founder(3)
	joiner.IsFounder = false
	empty := waits("a", Position{})
	unopened := func(voters int) Seen {
		return with(empty, func(s *Seen) {
			s.Unopened = Unopened{Service: "old", Voters: voters, HasEnded: true}
		})
	}
	unsure := with(unopened(3), func(s *Seen) { s.Unopened.HasEnded = false })
	complete := founder(3)
	complete.Unopened.HasAllSeats = true
	running := with(serves("a", "old", 0), func(s *Seen) { s.Phase = Founded })
	electing := with(running, func(s *Seen) { s.HasPrimary = false })
	for name, c := range map[string]struct {
		self Self
		seen []Seen
		want Action
	}{
		"it was alone":              {founder(1), nil, FoundAgain},
		"it was one of two":         {founder(2), []Seen{electing}, FoundAgain},
		"two of three have ended":   {founder(3), []Seen{unopened(3)}, FoundAgain},
		"the third may have opened": {complete, []Seen{unopened(3)}, Wait},
		"the third has not":         {complete, []Seen{unopened(3), waits("c", Position{})}, FoundAgain},
		"the others have no ledger": {founder(3), []Seen{empty, waits("c", Position{})}, FoundAgain},
		"the second misses a seat":  {founder(3), []Seen{unsure}, Wait},
		"the group has grown":       {founder(3), []Seen{unopened(5)}, Wait},
		"one has lost its disk":     {founder(3), []Seen{empty}, Wait},
		"the others are silent":     {founder(3), nil, Wait},
		"the others elect":          {founder(3), []Seen{electing}, Wait},
		"the others go on":          {founder(3), []Seen{running}, Join},
		"one has seen the opening":  {founder(3), []Seen{unopened(3), waits("c", later)}, Wait},
		"it is not the founder":     {joiner, []Seen{unopened(3)}, Wait},
	} {
		fixture.Equal(t, Decide(&View{Self: c.self, Seen: c.seen}).Action, c.want, name)
	}
}

func TestANodeWithAnOpenedLedgerJoinsNoOtherAttempt(t *testing.T) {
	attempt := with(serves("a", "new", 0), func(s *Seen) { s.Phase, s.Attempt = Founded, 1 })
	fixture.Equal(t, Decide(&View{Self: waiter(), Seen: []Seen{attempt}}).Action, Wait)
	fixture.Equal(t, Decide(&View{Self: waiter(emptied), Seen: []Seen{attempt}}).Action, Join)
	attempt.Phase = Open
	fixture.Equal(t, Decide(&View{Self: waiter(), Seen: []Seen{attempt}}).Action, Wait)
}
