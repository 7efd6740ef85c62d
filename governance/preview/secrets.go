package preview

import (
	"slices"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/keys"
)

// holder is the person who has one encryption key, and with it the shares of these members.
type holder struct {
	members      []string
	participants uint64
	owner        bool
}

// decrypts reports whether the holder can open the ledger alone.
func (h holder) decrypts(threshold uint64) bool {
	return h.owner || h.participants >= max(threshold, 1)
}

// holders returns the holders of one state, by key. Members who are not active yet are included,
// since they get their share without another vote.
func holders(ids []string, read func(table, key string) ([]byte, bool)) map[string]holder {
	all := map[string]holder{}
	for _, id := range ids {
		pem, _ := read(tables.MembersEncryption, id)
		key, err := keys.ParseEncryptionPublicPEM(pem)
		info := decoded[tables.MemberInfo](read(tables.MembersInfo, id))
		role := info.EffectiveRole(true)
		if err != nil || info.Status == "" || role == tables.NonParticipant {
			continue
		}
		modulus := string(key.N.Bytes()) // the same in every encoding of the key
		h := all[modulus]
		h.members, h.owner = append(h.members, id), h.owner || role == tables.Owner
		if role == tables.Participant {
			h.participants++
		}
		all[modulus] = h
	}
	return all
}

// checkShares warns if fewer people could decrypt the ledger.
func (c *comparison) checkShares() {
	old, now := rowsOf[tables.ServiceConfig](c, tables.ServiceConfigTable, single)
	lowered := now.RecoveryThreshold < old.RecoveryThreshold
	if lowered {
		c.warn(ThresholdLowered,
			"The recovery threshold would fall from %d to %d: that many members could decrypt the whole ledger, past and future.", old.RecoveryThreshold, now.RecoveryThreshold)
	}
	if !lowered && c.changes[tables.MembersInfo] == nil &&
		c.changes[tables.MembersEncryption] == nil {
		return
	}
	ids := c.keys(tables.MembersEncryption)
	before, after := holders(ids, c.before), holders(ids, c.after)
	var alone []string
	for _, key := range sortedKeys(after) {
		was, is := before[key], after[key]
		var names []string
		for _, id := range is.members {
			names = append(names, c.member(id))
		}
		if len(names) > max(len(was.members), 1) {
			c.warn(EncryptionKeyShared,
				"Members %s have the same encryption key: one person could open all their recovery shares, with a threshold of %d.", listed(names), now.RecoveryThreshold)
		}
		switch {
		case is.owner && (!was.owner || !slices.Equal(was.members, is.members)):
			c.warn(RecoveryOwner,
				"As a recovery owner, %s alone could decrypt the whole ledger, past and future.",
				listed(names))
		case is.decrypts(now.RecoveryThreshold) && !was.decrypts(old.RecoveryThreshold):
			alone = append(alone, names...)
		}
	}
	if slices.Sort(alone); len(alone) > 0 {
		c.warn(DecryptsAlone,
			"With a recovery threshold of %d, one key alone could decrypt the whole ledger, past and future: that of %s.", now.RecoveryThreshold, listed(alone))
	}
}

// checkSealing warns if operators could get at the ledger secret with less help from members.
func (c *comparison) checkSealing() {
	seals := func(n tables.NodeInfo) bool {
		return n.Status == tables.NodeTrusted && n.WillLocallySealLedgerSecrets
	}
	for _, id := range c.written(tables.NodesInfo) {
		if old, now := rowsOf[tables.NodeInfo](c, tables.NodesInfo, id); seals(now) && !seals(old) {
			c.warn(NodeSeals,
				"Node %s seals the ledger secret on its own disk: that machine could recover the whole private ledger without any recovery share.", action.Named("", id))
		}
	}
	old, now := rowsOf[tables.ServiceConfig](c, tables.ServiceConfigTable, single)
	if now.UnattendedRecovery && !old.UnattendedRecovery {
		c.warn(UnattendedRecovery,
			"With unattended recovery, operators of nodes that seal could reopen the service without a vote or a recovery share, also from an older copy of the ledger.")
	}
	if len(c.written(tables.NodesReplacement)) > 0 {
		c.warn(NodesWithoutVote,
			"By the replacement rule, new nodes could get the ledger secret without a vote.")
	}
}

// checkPlatforms warns if machines with less protection could get the ledger secret.
func (c *comparison) checkPlatforms() {
	const unprotected = "on the virtual platform, which protects nothing: its operator could read and change everything."
	if len(c.written(tables.NodesVirtualMeasurements))+
		len(c.written(tables.NodesVirtualHostData)) > 0 {
		c.warn(WeakPlatform, "A node could join %s", unprotected)
	}
	for _, id := range c.written(tables.NodesInfo) {
		old, now := rowsOf[tables.NodeInfo](c, tables.NodesInfo, id)
		if now.Status == tables.NodeTrusted && old.Status != tables.NodeTrusted &&
			now.QuoteInfo.Format == tables.QuoteVirtual && c.hasHardware() {
			c.warn(WeakPlatform, "Node %s runs %s", action.Named("", id), unprotected)
		}
	}
	for _, status := range c.written(tables.NodesIntelTCB) {
		old, now := rowsOf[*tables.AcceptedTCB](c, tables.NodesIntelTCB, status)
		if now != nil && (old == nil || !subset(now.Advisories, old.Advisories)) {
			c.warn(WeakPlatform,
				"Nodes could join on Intel platforms with known vulnerabilities, of status %s.",
				action.Label(status))
		}
	}
	for _, cpuid := range c.written(tables.NodesSNPTCB) {
		if lowerFirmware(rowsOf[tables.TCBVersion](c, tables.NodesSNPTCB, cpuid)) {
			c.warn(WeakPlatform,
				"Nodes could join with older AMD SEV-SNP firmware than today, on processors %s.",
				action.Label(cpuid))
		}
	}
}

// hasHardware reports whether a node on another platform than the virtual one is or was trusted.
func (c *comparison) hasHardware() bool {
	return slices.ContainsFunc(c.keys(tables.NodesInfo), func(id string) bool {
		old, now := rowsOf[tables.NodeInfo](c, tables.NodesInfo, id)
		return (old.Status == tables.NodeTrusted || now.Status == tables.NodeTrusted) &&
			now.QuoteInfo.Format != tables.QuoteVirtual
	})
}

func lowerFirmware(old, now tables.TCBVersion) bool {
	for _, part := range [][2]*uint64{
		{old.BootLoader, now.BootLoader}, {old.FMC, now.FMC}, {old.Microcode, now.Microcode},
		{old.SNP, now.SNP}, {old.TEE, now.TEE},
	} {
		if part[0] != nil && (part[1] == nil || *part[1] < *part[0]) {
			return true
		}
	}
	return false
}

// subset reports whether all items of a are in b.
func subset(a, b []string) bool {
	inB := map[string]bool{}
	for _, item := range b {
		inB[item] = true
	}
	return !slices.ContainsFunc(a, func(item string) bool { return !inB[item] })
}
