package founding

import (
	"fmt"
	"testing"

	"concordat/tests/fixture"
)

func TestTheNamesOfACertificate(t *testing.T) {
	names := func(a Addresses) string {
		return fmt.Sprint(a.certificateSection(1)["subject_alt_names"])
	}
	plain := fixture.Must(NewAddresses("a.example:8000", "", ""))(t)
	balancers := fixture.Must(ParseBalancers("lb.example, A.example,2001:db8::1,lb.example"))(t)
	seat := plain.WithNames(balancers)
	fixture.Equal(t, names(plain), "<nil>")
	fixture.Equal(t, names(seat), "[dNSName:a.example dNSName:lb.example iPAddress:2001:db8::1]")
	fixture.Equal(t, seat.HasNames([]string{"LB.example"}), true)
	fixture.Equal(t, seat.HasNames([]string{"other.example"}), false)

	recovered := fixture.Must(NewAddresses("10.0.0.5:8000", "", ""))(t)
	fixture.Equal(t, names(recovered.InheritNames(&seat)),
		"[iPAddress:10.0.0.5 dNSName:lb.example iPAddress:2001:db8::1]")
	fixture.Equal(t, names(recovered.WithNames([]string{"new.example"}).InheritNames(&seat)),
		"[iPAddress:10.0.0.5 dNSName:new.example]")

	for _, bad := range []string{"lb.example:443", "https://lb.example", "a,,b", "0.0.0.0", "1.2.3"} {
		fixture.Fails(t, fixture.Err(ParseBalancers(bad)), "--balancer", bad)
	}
}
