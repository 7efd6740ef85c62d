package founding

import (
	"errors"
	"fmt"
	"testing"

	"concordat/tests/fixture"
)

// A move leaves the old host in a certificate that has a balancer's name, and a node gets its seat
// back without a vote only with all of the seat's names.
func TestTheFlagsOfTheFirstJoinFitAMovedSeat(t *testing.T) {
	seat := fixture.Must(NewAddresses("new.example:8000", "", ""))(t).
		WithNames([]string{"old.example", "lb.example"})
	for f, want := range map[AddressRequest]string{
		{}:                       "[old.example lb.example]",
		{Balancer: "lb.example"}: "[old.example lb.example]",
		{Balancer: "b.example"}:  "[b.example]",

		{RPC: seat.RPC, Balancer: "lb.example"}: "[old.example lb.example]",
	} {
		at := f.WithSeat(fixture.Must(f.ForFolder(nil))(t), &seat)
		fixture.Equal(t, fmt.Sprint(at.OtherNames()), want, f)
	}
}

func TestParseURLs(t *testing.T) {
	fixture.SlicesEqual(t, fixture.Must(ParseURLs("https://a:1/, https://[::1]:2"))(t),
		[]string{"https://a:1", "https://[::1]:2"})
	for _, bad := range []string{
		"", "https://", "http://a:1", "https://a:1,", "https://a:1/app", "https://u:p@a:1",
	} {
		_, err := ParseURLs(bad)
		fixture.Equal(t, errors.As(err, new(RequestError)), true, bad)
	}
}
