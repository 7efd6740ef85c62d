package cluster

import (
	"testing"

	"concordat/tests/fixture"
)

func TestARetiredNodeRemembersThatOthersRefusedIt(t *testing.T) {
	var r ownRetirement
	for i, step := range []struct {
		seen contactObservation
		want bool
	}{
		{contactObservation{refused: true}, false},
		{contactObservation{retired: true}, false},
		{contactObservation{retired: true, refused: true}, true},
		{contactObservation{retired: true}, true},
	} {
		r.observeContact(step.seen, true)
		fixture.Equal(t, r.refused.Load(), step.want, i)
	}
}
