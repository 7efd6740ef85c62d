package history

import (
	"cmp"

	"concordat/governance/action"
	"concordat/governance/tables"
)

// describeErasureChange says what a vote did to the rule for erasure.
func describeErasureChange(before, after *tables.ErasureRule) (list []string) {
	if after == nil {
		return nil
	}
	switch grace := action.FormatPeriod(after.GraceSeconds); {
	case before == nil:
		list = append(list, "erasure was switched on, with a grace period of "+grace)
	case before.GraceSeconds != after.GraceSeconds:
		list = append(list, "the grace period of erasure was set to "+grace)
	}
	before = cmp.Or(before, &tables.ErasureRule{})
	if after.AcceptedLoss != "" && after.AcceptedLoss != before.AcceptedLoss {
		list = append(list, "the loss of the keyring was accepted")
	}
	return list
}
