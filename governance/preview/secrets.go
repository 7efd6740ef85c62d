package preview

import (
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/snpfloor"
	"concordat/governance/tables"
	"concordat/ledger/keys"
)

// keyHolder is the person who has one encryption key, and with it the shares of these members.
type keyHolder struct {
	members      []string
	participants uint64
	owner        bool
}

// canDecryptAlone reports whether the holder can open the ledger alone.
func (h keyHolder) canDecryptAlone(threshold uint64) bool {
	return h.owner || h.participants >= max(threshold, 1)
}

// groupKeyHolders returns the holders of one state, by key. Members who are not active yet are
// included, since they get their share without another vote.
func groupKeyHolders(ids []string,
	read func(table, key string) ([]byte, bool)) map[string]keyHolder {
	all := map[string]keyHolder{}
	for _, id := range ids {
		pem, _ := read(tables.MembersEncryption, id)
		key, err := keys.ParseRecipientPEM(pem)
		info := decodeOrZero[tables.MemberInfo](read(tables.MembersInfo, id))
		role := info.EffectiveRole(true)
		if err != nil || info.Status == "" || role == tables.NonParticipant {
			continue
		}
		digest := organisation.KeyDigests(string(keys.PublicPEM(key.SPKI())))[0] // in any encoding
		h := all[digest]
		h.members, h.owner = append(h.members, id), h.owner || role == tables.Owner
		if role == tables.Participant {
			h.participants++
		}
		all[digest] = h
	}
	return all
}

// checkShares warns if fewer people could decrypt the ledger.
func (c *stateComparison) checkShares() {
	old, now := decodeBoth[tables.ServiceConfig](c, tables.ServiceConfigTable, singleKey)
	lowered := now.RecoveryThreshold < old.RecoveryThreshold
	if lowered {
		c.warn(ThresholdLowered,
			"The recovery threshold would fall from %d to %d: that many members could decrypt the whole ledger, past and future.", old.RecoveryThreshold, now.RecoveryThreshold)
	}
	if !lowered && c.changes[tables.MembersInfo] == nil &&
		c.changes[tables.MembersEncryption] == nil {
		return
	}
	ids := c.allKeys(tables.MembersEncryption)
	before, after := groupKeyHolders(ids, c.rowBefore), groupKeyHolders(ids, c.rowAfter)
	var alone []string
	for _, key := range sortedKeys(after) {
		was, is := before[key], after[key]
		var names []string
		for _, id := range is.members {
			names = append(names, c.formatMember(id))
		}
		if len(names) > max(len(was.members), 1) {
			c.warn(EncryptionKeyShared,
				"Members %s have the same encryption key: one person could open all their recovery shares, with a threshold of %d.", formatList(names), now.RecoveryThreshold)
		}
		switch {
		case is.owner && (!was.owner || !slices.Equal(was.members, is.members)):
			c.warn(RecoveryOwner,
				"As a recovery owner, %s alone could decrypt the whole ledger, past and future.",
				formatList(names))
		case is.canDecryptAlone(now.RecoveryThreshold) &&
			!was.canDecryptAlone(old.RecoveryThreshold):
			alone = append(alone, names...)
		}
	}
	if slices.Sort(alone); len(alone) > 0 {
		c.warn(DecryptsAlone,
			"With a recovery threshold of %d, one key alone could decrypt the whole ledger, past and future: that of %s.", now.RecoveryThreshold, formatList(alone))
	}
}

// checkSealing warns if operators could get at the ledger secret with less help from members.
func (c *stateComparison) checkSealing() {
	seals := func(n tables.NodeInfo) bool {
		return n.Status == tables.NodeTrusted && n.WillLocallySealLedgerSecrets
	}
	for _, id := range c.writtenKeys(tables.NodesInfo) {
		if old, now := decodeBoth[tables.NodeInfo](c, tables.NodesInfo, id); seals(now) &&
			!seals(old) {
			c.warn(NodeSeals,
				"Node %s seals the ledger secret on its own disk: that machine could recover the whole private ledger without any recovery share.", action.NameWithID("", id))
		}
	}
	old, now := decodeBoth[tables.ServiceConfig](c, tables.ServiceConfigTable, singleKey)
	if now.UnattendedRecovery && !old.UnattendedRecovery {
		c.warn(UnattendedRecovery,
			"With unattended recovery, operators of nodes that seal the ledger secret on their disks could reopen the service without a vote or a recovery share, also from an older copy of the ledger.")
	}
	if len(c.writtenKeys(tables.RecoveryApproval)) > 0 {
		c.warn(FollowersRecover,
			"The followers of more than half of the members could reopen the service on nodes that seal the ledger secret on their disks, without a vote or a recovery share.")
	}
	if len(c.writtenKeys(tables.CodeUpgradeTable)) > 0 {
		c.warn(NodesWithoutVote,
			"Under a replacement rule, nodes with the new code or any old one could get the ledger secret without a further vote.")
	}
	if len(c.writtenKeys(tables.NodesReplacement)) > 0 && !c.onlyLosesOperators() {
		c.warn(NodesWithoutVote,
			"By the replacement rule, new nodes could get the ledger secret without a vote.")
	}
}

// checkPlatforms warns if machines with less protection could get the ledger secret.
func (c *stateComparison) checkPlatforms() {
	const unprotected = "on the virtual platform, which protects nothing: its operator could read and change everything."
	if len(c.writtenKeys(tables.NodesVirtualMeasurements))+
		len(c.writtenKeys(tables.NodesVirtualHostData)) > 0 {
		c.warn(WeakPlatform, "A node could join %s", unprotected)
	}
	for _, id := range c.writtenKeys(tables.NodesInfo) {
		old, now := decodeBoth[tables.NodeInfo](c, tables.NodesInfo, id)
		if now.Status != tables.NodeTrusted || old.Status == tables.NodeTrusted {
			continue
		}
		q := &now.QuoteInfo
		if q.Format == tables.QuoteVirtual && c.hasHardware() {
			c.warn(WeakPlatform, "Node %s runs %s", action.NameWithID("", id), unprotected)
		}
		if unfixed := snpfloor.UnfixedInQuote(q.Format, q.Quote); len(unfixed) > 0 {
			c.warn(WeakPlatform, "Node %s runs on AMD SEV-SNP firmware that lacks the fixes of %s.",
				action.NameWithID("", id), strings.Join(unfixed, ", "))
		}
	}
	c.checkFirmwareOnly()
	c.checkEndorsedVersions()
	for _, status := range c.writtenKeys(tables.NodesIntelTCB) {
		old, now := decodeBoth[*tables.AcceptedTCB](c, tables.NodesIntelTCB, status)
		if now != nil && (old == nil || !isSubset(now.Advisories, old.Advisories)) {
			c.warn(WeakPlatform,
				"Nodes could join on Intel platforms with known vulnerabilities, of status %s.",
				action.FormatName(status))
		}
	}
	for _, cpuid := range c.writtenKeys(tables.NodesSNPTCB) {
		c.checkFirmware(cpuid)
	}
}

// checkFirmware warns of a minimum that falls, and of any other that lacks AMD's fixes.
func (c *stateComparison) checkFirmware(cpuid string) {
	old, now := decodeBoth[tables.TCBVersion](c, tables.NodesSNPTCB, cpuid)
	unfixed := snpfloor.AllUnfixed(cpuid, now)
	switch {
	case isFirmwareLowered(old, now):
		c.warn(WeakPlatform,
			"Nodes could join with older AMD SEV-SNP firmware than today, on processors %s.",
			action.FormatName(cpuid))
	case len(unfixed) > 0:
		c.warn(WeakPlatform,
			"Nodes could join with AMD SEV-SNP firmware that lacks the fixes of %s, on processors %s.",
			strings.Join(unfixed, ", "), action.FormatName(cpuid))
	}
}

// hasHardware reports whether a node on another platform than the virtual one is or was trusted.
func (c *stateComparison) hasHardware() bool {
	return slices.ContainsFunc(c.allKeys(tables.NodesInfo), func(id string) bool {
		old, now := decodeBoth[tables.NodeInfo](c, tables.NodesInfo, id)
		return (old.Status == tables.NodeTrusted || now.Status == tables.NodeTrusted) &&
			now.QuoteInfo.Format != tables.QuoteVirtual
	})
}

func isFirmwareLowered(old, now tables.TCBVersion) bool {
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

// isSubset reports whether all items of a are in b.
func isSubset(a, b []string) bool {
	inB := map[string]bool{}
	for _, item := range b {
		inB[item] = true
	}
	return !slices.ContainsFunc(a, func(item string) bool { return !inB[item] })
}
