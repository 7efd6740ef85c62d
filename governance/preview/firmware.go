package preview

import (
	"maps"
	"slices"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/firmware"
)

// checkFirmwareOnly warns of nodes and measurements of SEV-SNP that are known not to cover the
// program.
func (c *stateComparison) checkFirmwareOnly() {
	const consequence = "covers only a cloud's firmware, not the program: anybody who rents such a machine could pass with any program, and read and change everything."
	for _, id := range c.writtenKeys(tables.NodesInfo) {
		old, now := decodeBoth[tables.NodeInfo](c, tables.NodesInfo, id)
		if now.Status == tables.NodeTrusted && old.Status != tables.NodeTrusted &&
			isFirmwareOnly(&now) {
			c.warn(WeakPlatform, "The evidence of node %s %s", action.NameWithID("", id), consequence)
		}
	}
	for _, measurement := range c.writtenKeys(tables.NodesSNPMeasurements) {
		shownByNode := func(id string) bool {
			_, now := decodeBoth[tables.NodeInfo](c, tables.NodesInfo, id)
			return now.CodeDigest == measurement && isFirmwareOnly(&now)
		}
		if firmware.IsCloudMeasurement(measurement) ||
			slices.ContainsFunc(c.allKeys(tables.NodesInfo), shownByNode) {
			c.warn(WeakPlatform, "The measurement %s %s", action.NameWithID("", measurement),
				consequence)
		}
	}
}

// checkEndorsedVersions warns if the lowest version of a paravisor or a utility VM is set back.
func (c *stateComparison) checkEndorsedVersions() {
	for _, did := range c.writtenKeys(tables.NodesSNPUVM) {
		old, now := decodeBoth[map[string]tables.UVMFeed](c, tables.NodesSNPUVM, did)
		for _, feed := range slices.Sorted(maps.Keys(old)) {
			if now[feed].Admits(old[feed].SVN) && !old[feed].Admits(now[feed].SVN) {
				c.warn(WeakPlatform,
					"Nodes could join under an older paravisor or utility VM than today, of the feed %s.",
					action.FormatName(feed))
			}
		}
	}
}

func isFirmwareOnly(n *tables.NodeInfo) bool {
	return n.QuoteInfo.Format == tables.QuoteSNP && firmware.IsAllThatIsMeasured(n.QuoteInfo.Quote)
}
