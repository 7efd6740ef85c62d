package history

import (
	"fmt"
	"maps"

	"concordat/governance/tables"
)

// The service drops old code without a vote, under an upgrade that members voted before. The entry
// removes the upgrade's row and the code that it names, and writes nothing else.

// checkUpgradeEnd reports whether the entry ends an upgrade as members allowed. It reports any
// other change of the upgrade.
func (x *entryCheck) checkUpgradeEnd() bool {
	if len(x.changedRows(tables.CodeUpgradeTable)) == 0 {
		return false
	}
	if why := x.upgradeViolation(); why != "" {
		x.addDiscrepancy("the upgrade changes, but no proposal is accepted and %s", why)
		return false
	}
	x.addEffect("the upgrade is complete: all seats run the new code, and the old code is dropped")
	return true
}

func (x *entryCheck) upgradeViolation() string {
	u, found, err := tables.Upgrading.Get(x.tx)
	if err != nil || !found {
		return "members voted for none"
	}
	left, err := u.SeatsLeft(x.tx)
	switch {
	case err != nil:
		return "a node's row cannot be read"
	case x.statusBefore() != tables.ServiceOpen:
		return "the service is not open"
	case len(left) > 0:
		return fmt.Sprintf("the seat of node %s has not moved", shortID(left[0]))
	case !u.IsListed(x.tx):
		return "the new code is not listed"
	}
	voted, removed := map[[2]string]bool{}, map[[2]string]bool{}
	u.EachRemoval(x.tx, func(table, key string) { voted[[2]string{table, key}] = true })
	for _, m := range x.ws {
		if len(m.Writes) > 0 {
			return fmt.Sprintf("the entry writes %.200s", m.Name)
		}
		for _, key := range m.Removes {
			removed[[2]string{m.Name, string(key)}] = true
		}
	}
	if !maps.Equal(voted, removed) {
		return "the entry does not remove exactly the old code"
	}
	return ""
}

// isUpgradeCode reports whether an upgrade lets a node take a seat with its code.
func (x *entryCheck) isUpgradeCode(n *tables.NodeInfo) bool {
	u, found, err := tables.Upgrading.Get(x.tx)
	return err == nil && found && u.Admits(n)
}
