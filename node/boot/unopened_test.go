package boot

import (
	"testing"

	"concordat/tests/fixture"
)

func TestTheFounderBeginsAgainOnlyIfItsServiceHasEndedUnopened(t *testing.T) {
	founder := func(seats int) Self {
		return waiter(func(s *Self) {
			s.Position, s.Floor, s.MayFoundAgain = Position{}, Position{}, true
			s.Seats = []Seat{{"b", true, "B"}, {"a", true, "A"}, {"c", true, "C"}}[:seats]
		})
	}
	joiner := founder(3)
	joiner.MayFoundAgain = false
	unopened := waits("a", Position{})
	running := with(serves("a", "old", 0), func(s *Seen) { s.Phase = Founded })
	electing := with(running, func(s *Seen) { s.HasPrimary = false })
	for name, c := range map[string]struct {
		self Self
		seen []Seen
		want Action
	}{
		"it was alone":             {founder(1), nil, FoundAgain},
		"it was one of two":        {founder(2), []Seen{electing}, FoundAgain},
		"two of three have ended":  {founder(3), []Seen{unopened}, FoundAgain},
		"the others are silent":    {founder(3), nil, Wait},
		"the others elect":         {founder(3), []Seen{electing}, Wait},
		"the others go on":         {founder(3), []Seen{running}, Join},
		"one has seen the opening": {founder(3), []Seen{unopened, waits("c", later)}, Wait},
		"it is not the founder":    {joiner, []Seen{unopened}, Wait},
	} {
		fixture.Equal(t, Decide(&View{Self: c.self, Seen: c.seen}).Action, c.want, name)
	}
}
