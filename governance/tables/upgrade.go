package tables

import (
	"encoding/hex"
	"slices"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// CodeUpgradeTable is Concordat's own. It has a row while the seats move to other code, and
// during the trial after that.
const CodeUpgradeTable = "public:ccf.gov.nodes.upgrade"

// Upgrading is the handle of CodeUpgradeTable.
var Upgrading = Cell[CodeUpgrade]{CodeUpgradeTable}

// CodeUpgrade is the row of CodeUpgradeTable, as members voted it.
type CodeUpgrade struct {
	Format QuoteFormat `json:"format"`
	// HostData and Measurement name the new code. A part that the upgrade leaves alone is "".
	HostData    string `json:"host_data,omitempty"`
	Measurement string `json:"measurement,omitempty"`
	// OldHostData and OldMeasurements are what else was listed at the vote.
	OldHostData     []string `json:"old_host_data,omitempty"`
	OldMeasurements []string `json:"old_measurements,omitempty"`
	// TrialDays is nil for DefaultTrialDays.
	TrialDays *uint16 `json:"trial_days,omitempty"`
}

// DefaultTrialDays is how long the old code stays listed after the last seat has moved.
const DefaultTrialDays = 7

// Days returns the length of the trial.
func (u *CodeUpgrade) Days() int {
	if u.TrialDays == nil {
		return DefaultTrialDays
	}
	return int(*u.TrialDays)
}

// UpgradeTrialTable is Concordat's own. The primary keeps its row during an upgrade. It is internal
// because no vote writes it.
const UpgradeTrialTable = internal + "concordat.upgrade_trial"

// Trial is the handle of UpgradeTrialTable.
var Trial = Cell[UpgradeTrial]{UpgradeTrialTable}

// UpgradeTrial is the row of UpgradeTrialTable.
type UpgradeTrial struct {
	// Ends is in seconds since 1970. It is 0 until all seats have moved.
	Ends int64 `json:"ends,omitempty"`
	// Features are those that the old code has, and those that were in use while it ran.
	Features []string `json:"features"`
	// Upgrade is the seqno of the row of CodeUpgradeTable that this is about.
	Upgrade uint64 `json:"upgrade"`
}

// ReadUpgrade returns the upgrade in force and its trial. Each is nil if there is none, or its row
// cannot be read.
func ReadUpgrade(tx *kv.Tx) (*CodeUpgrade, *UpgradeTrial) {
	u, found, err := Upgrading.Get(tx)
	if err != nil || !found {
		return nil, nil
	}
	since, _ := tx.Map(CodeUpgradeTable).Version(Z8)
	if trial, found, err := Trial.Get(tx); err == nil && found && trial.Upgrade == since {
		return &u, &trial
	}
	return &u, nil
}

// CodeTables returns the tables whose keys tell the programs of a platform apart, "" for none.
func (f QuoteFormat) CodeTables() (measurements, hostData string) {
	switch f {
	case QuoteVirtual:
		return "", NodesVirtualHostData
	case QuoteSNP:
		return NodesSNPMeasurements, NodesSNPHostData
	case QuoteAzureSNP:
		return "", NodesSNPHostData
	case QuoteSGX, QuoteTDX:
		return NodesCodeIDs, ""
	}
	return "", ""
}

// The bounds of HOST_DATA in a report of SEV-SNP.
const snpHostDataStart, snpHostDataEnd = 0xC0, 0xE0

// Code returns a node's keys in CodeTables. It verifies nothing: the service did at the join.
func (n *NodeInfo) Code() (measurement, hostData string) {
	switch q := &n.QuoteInfo; {
	case q.Format == QuoteVirtual:
		var v VirtualQuote
		_ = jsondoc.Unmarshal(q.Quote, &v) // "" is no code
		return "", v.HostData
	case q.Format == QuoteAzureSNP:
		return "", n.CodeDigest
	case q.Format == QuoteSNP && len(q.Quote) >= snpHostDataEnd:
		return n.CodeDigest, hex.EncodeToString(q.Quote[snpHostDataStart:snpHostDataEnd])
	}
	return n.CodeDigest, ""
}

// Admits reports whether a node runs the new code or an old one.
func (u *CodeUpgrade) Admits(n *NodeInfo) bool {
	m, h := n.Code()
	return n.QuoteInfo.Format == u.Format && u.Measurement+u.HostData != "" &&
		(u.Measurement == "" || m == u.Measurement || slices.Contains(u.OldMeasurements, m)) &&
		(u.HostData == "" || h == u.HostData || slices.Contains(u.OldHostData, h))
}

// IsNew reports whether a node runs the new code.
func (u *CodeUpgrade) IsNew(n *NodeInfo) bool {
	target := CodeUpgrade{Format: u.Format, HostData: u.HostData, Measurement: u.Measurement}
	return target.Admits(n)
}

// IsOld reports whether a node runs an old code.
func (u *CodeUpgrade) IsOld(n *NodeInfo) bool { return u.Admits(n) && !u.IsNew(n) }

// SeatsLeft returns the trusted nodes without the new code, and the vacant seats that had a node:
// that may come back with the old code. A seat that never had one holds nothing up.
func (u *CodeUpgrade) SeatsLeft(tx *kv.Tx) (ids []string, err error) {
	err = Nodes.Each(tx, func(id string, n NodeInfo) bool {
		if n.Status == NodeTrusted && !u.IsNew(&n) {
			ids = append(ids, id)
		}
		return true
	})
	for id, seat := range ReadVacantSeats(tx) {
		if seat.Node != nil {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids, err
}

// IsListed reports whether members still list the new code.
func (u *CodeUpgrade) IsListed(tx *kv.Tx) bool {
	m, h := u.Format.CodeTables()
	return (u.Measurement == "" || m != "" && Bytes{m}.Has(tx, u.Measurement)) &&
		(u.HostData == "" || h != "" && Bytes{h}.Has(tx, u.HostData))
}

// ListsOldCode reports whether members still list any old code.
func (u *CodeUpgrade) ListsOldCode(tx *kv.Tx) (listed bool) {
	u.EachRemoval(tx, func(table, _ string) { listed = listed || table != CodeUpgradeTable })
	return listed
}

// EachRemoval names the rows that the end of the upgrade removes: its own, and the old code.
func (u *CodeUpgrade) EachRemoval(tx *kv.Tx, remove func(table, key string)) {
	removeListed := func(table string, keys []string) {
		for _, key := range keys {
			if table != "" && (Bytes{table}).Has(tx, key) {
				remove(table, key)
			}
		}
	}
	m, h := u.Format.CodeTables()
	removeListed(m, u.OldMeasurements)
	removeListed(h, u.OldHostData)
	remove(CodeUpgradeTable, string(Z8))
}
