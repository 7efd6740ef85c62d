package preview

import (
	"concordat/governance/tables"
	"concordat/ledger/padding"
)

// Codes of the warnings that observers would learn more.
const (
	LessConfidential = "LessConfidential"
	StrangersRead    = "StrangersRead"
)

// paddingBefore returns the sizes of the application in the first state.
func (c *stateComparison) paddingBefore() (sizes padding.Sizes) {
	for _, table := range tables.AppTables {
		present := tables.Bytes{Name: table}.Keys(c.tx)
		for _, key := range append(present, sortedKeys(c.changes[table])...) {
			row, _ := c.rowBefore(table, key)
			sizes = sizes.Max(tables.PaddingOf(table, row))
		}
	}
	return sizes
}

// checkPadding also warns if a confidential application is removed: the next one has its tables.
func (c *stateComparison) checkPadding() {
	if len(c.changes[tables.EndpointsTable])+len(c.changes[tables.BuiltinAppTable]) == 0 {
		return
	}
	switch old, now := c.paddingBefore(), tables.ReadPadding(c.tx); {
	case now.Max(old) == now && !losesCompactRoom(old, now):
	case !now.IsSet():
		c.warn(LessConfidential, "The application would no longer be confidential: the sizes of entries and responses, logs and metrics could tell each host what others ask, and how they are answered.")
	case now.Entry < old.Entry || now.Response < old.Response:
		c.warn(LessConfidential, "The application would be padded less, so sizes could tell more: entries to %d bytes and responses to %d, in place of %d and %d.",
			now.Entry, now.Response, old.Entry, old.Response)
	case now.StoredBlock() < old.StoredBlock():
		c.warn(LessConfidential, "The responses that the application stores for retries would be padded less, so sizes could tell more: to %d bytes, in place of %d.",
			now.StoredBlock(), old.StoredBlock())
	default:
		c.warn(LessConfidential, "Adding or removing stored_bytes changes the length of the responses that the application stores for retries, so the sizes of entries could tell more. `concordat app test` checks the new sizes.")
	}
}

// losesCompactRoom reports whether the end of compact stored responses could show a secret. A
// response in full needs a block that is no smaller, and a larger entry.
func losesCompactRoom(old, now padding.Sizes) bool {
	return old.Stored > 0 && now.Stored == 0 &&
		(now.Response < old.Stored || now.Entry <= old.Entry)
}

func (c *stateComparison) checkClosed() {
	_, stays := c.rowAfter(tables.ClosedServiceTable, singleKey)
	if c.isChanged(tables.ClosedServiceTable, singleKey) && !stays {
		c.warn(StrangersRead, "Anybody who reaches a node could fetch the whole ledger, snapshots, the encrypted keyring and metrics, and read users, members, proposals and code.")
	}
}
