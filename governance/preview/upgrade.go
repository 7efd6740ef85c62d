package preview

import (
	"concordat/governance/features"
	"concordat/governance/tables"
)

// EndsTrial is the code of the warning that a proposal closes the way back from an upgrade.
const EndsTrial = "EndsTrial"

// checkTrial warns of a feature for which the primary would drop the old code.
func (r *dryRun) checkTrial() {
	u, trial := tables.ReadUpgrade(r.Tx)
	if trial == nil || !u.ListsOldCode(r.Tx) {
		return
	}
	if lacks := (features.Support{Features: trial.Features}).Lacks(r.Tx); len(lacks) > 0 {
		r.warn(EndsTrial,
			"The previous program lacks %s. So this proposal would end the trial of the upgrade: the service would drop the old code, and operators could no longer go back to it.", features.Describe(lacks))
	}
}
