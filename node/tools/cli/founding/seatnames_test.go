package founding

import (
	"fmt"
	"testing"

	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
)

// A move leaves the old host in a certificate that has a balancer's name, and a node gets its seat
// back without a vote only with all of the seat's names.
func TestTheFlagsOfTheFirstJoinFitAMovedSeat(t *testing.T) {
	seat := fixture.Must(founding.NewAddresses("new.example:8000", "", ""))(t).
		WithNames([]string{"old.example", "lb.example"})
	for f, want := range map[addressFlags]string{
		{}:                       "[old.example lb.example]",
		{balancer: "lb.example"}: "[old.example lb.example]",
		{balancer: "b.example"}:  "[b.example]",

		{rpc: seat.RPC, balancer: "lb.example"}: "[old.example lb.example]",
	} {
		at := f.withSeat(fixture.Must(f.forFolder(nil))(t), &seat)
		fixture.Equal(t, fmt.Sprint(at.OtherNames()), want, f)
	}
}
