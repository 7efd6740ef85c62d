package preview

import (
	"bytes"

	"concordat/governance/action"
	"concordat/governance/readers"
	"concordat/governance/tables"
	"concordat/ledger/keyring"
)

// Codes of the warnings about erasure.
const (
	KeyringNeeded  = "KeyringNeeded"
	KeyringPublic  = "KeyringPublic"
	GraceShort     = "GraceShort"
	SealedDataLost = "SealedDataLost"
	ErasureOff     = "ErasureOff"
)

// minGraceSeconds is the shortest grace period without a warning: a day.
const minGraceSeconds = 24 * 60 * 60

// checkErasure says what a change of the rule for erasure puts at risk.
func (c *stateComparison) checkErasure() {
	old, now := decodeBoth[tables.ServiceConfig](c, tables.ServiceConfigTable, singleKey)
	before, after := old.Erasure, now.Erasure
	if after == nil {
		c.warnIfAppUsesErasure()
		return
	}
	if before == nil {
		before = &tables.ErasureRule{}
		c.warn(KeyringNeeded, "The keys of sealed data are in a keyring outside the ledger. If every copy of it is lost, so is all sealed data, even with the ledger and all shares. Followers and backups copy it from version 0.5.0 on, and earlier nodes get no seat.")
		if !readers.IsClosed(c.tx) {
			c.warn(KeyringPublic, "The service is open to strangers, so anybody can fetch the encrypted keyring and keep it. With such a copy, enough members could read all that is erased later, also of future subjects. Vote for set_closed_service first.")
		}
	}
	switch grace := action.FormatPeriod(after.GraceSeconds); {
	case after.GraceSeconds < before.GraceSeconds:
		c.warn(GraceShort, "The grace period would shrink from %s to %s, also for past erasures. After it nobody can undo an erasure that was a mistake.",
			action.FormatPeriod(before.GraceSeconds), grace)
	case after.GraceSeconds != before.GraceSeconds && after.GraceSeconds < minGraceSeconds:
		c.warn(GraceShort, "The grace period would be only %s. After it nobody can undo an erasure that was a mistake.", grace)
	}
	if record, _ := keyring.ReadRecord(c.tx); after.AcceptedLoss == record.LossID() &&
		after.AcceptedLoss != before.AcceptedLoss {
		c.warn(SealedDataLost, "Every sealed value whose key no node has would read as erased, even if the keyring is found later. First look for keyring_%s_* in the folder keyring of every node, follower and backup: one copy in a node's folder saves the data without this vote, however old it is, unless it is from a recovery that this ledger does not have.", record.ID)
	}
}

func (c *stateComparison) warnIfAppUsesErasure() {
	for _, name := range c.writtenKeys(tables.ModulesTable) {
		text, _ := c.rowAfter(tables.ModulesTable, name)
		if bytes.Contains(text, []byte("concordat.erasure")) {
			c.warn(ErasureOff, "The module %s uses concordat.erasure, whose calls fail until members vote for set_erasure.", action.Clip(name))
			return
		}
	}
}
