package cluster

import (
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

type fixedRole struct {
	leads bool
	view  ledger.View
}

func (r fixedRole) CanReplicate() bool { return r.leads }
func (r fixedRole) Term() ledger.View  { return r.view }

// No signature is committed between two elections of one node. What it left undone meanwhile must
// begin again.
func TestAPrimaryNoticesThatItWasElectedAgain(t *testing.T) {
	c := &Cluster{}
	for _, step := range []struct {
		fixedRole
		changed bool
	}{
		{fixedRole{false, 2}, false}, {fixedRole{true, 3}, true}, {fixedRole{true, 3}, false},
		{fixedRole{true, 5}, true}, {fixedRole{false, 6}, true}, {fixedRole{false, 7}, false},
	} {
		fixture.Equal(t, c.updatePrimaryView(step.fixedRole), step.changed, step)
	}
}
