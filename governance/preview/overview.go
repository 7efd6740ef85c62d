package preview

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode/utf8"

	"concordat/governance"
	"concordat/governance/action"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/kv"
)

// Overview is what a member should know before it becomes active or votes to open the service.
type Overview struct {
	// Warnings are those that proposals would get for making the present state from nothing.
	Warnings []Warning `json:"warnings"`
	// Decided has the tables that changed since the founding. A service prunes closed proposals,
	// so these are their results.
	Decided []DecidedTable `json:"decided"`
}

// DecidedTable has the rows of a table that were written since the founding.
type DecidedTable struct {
	Table string       `json:"table"`
	Rows  []DecidedRow `json:"rows"`
	// More counts the rows that are not listed.
	More int `json:"more"`
	// Removed: the last change of the table removed rows.
	Removed bool `json:"removed"`
}

// DecidedRow is one of these rows.
type DecidedRow struct {
	Key   string       `json:"key"`
	Seqno ledger.Seqno `json:"seqno"`
	// Value is the row, the name in its certificate, or the size and digest of a long one.
	Value string `json:"value"`
}

const (
	govPrefix = "public:ccf.gov."
	// maxDecidedRows is the number of listed rows of one table, and maxDecidedValue the size of a
	// value that is shown.
	maxDecidedRows, maxDecidedValue = 100, 400
)

// bookkeepingTables has the tables of governance that hold no decision.
var bookkeepingTables = map[string]bool{
	tables.ProposalsTable: true, tables.ProposalsInfoTable: true, tables.CoseHistoryTable: true,
	tables.RecentProposalsTable: true, tables.HistoryTable: true, tables.MembersAcks: true,
	tables.ModulesBytecode: true, tables.ModulesEngine: true, tables.InterpreterFlush: true,
	tables.NodesEndorsedCerts: true, tables.ServiceInfoTable: true,
	tables.PreviousServiceIdentityTable: true,
}

// Summarise returns the overview of the state that tx sees.
func Summarise(tx *kv.Tx) (*Overview, error) {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return nil, err
	}
	o := &Overview{Warnings: []Warning{}, Decided: []DecidedTable{}}
	if service.Status == tables.ServiceRecovering {
		o.Warnings = append(o.Warnings, Warning{
			Code: Recovery, Text: describeRecoveryPoint(tx, &service),
		})
	}
	o.Warnings = append(o.Warnings, compareWithEmpty(tx).runChecks()...)
	for _, m := range tx.Maps() {
		// Until the opening nothing but votes can write the tables of an application.
		governed := strings.HasPrefix(m.Name, govPrefix) ||
			service.Status == tables.ServiceOpening && strings.HasPrefix(m.Name, "public:") &&
				!strings.HasPrefix(m.Name, tables.FrameworkPublicPrefix)
		// Members and nodes change without a vote too, and have their own lists.
		if governed && m.Version > governance.GenesisID.Seqno && !bookkeepingTables[m.Name] &&
			m.Name != tables.MembersInfo && m.Name != tables.NodesInfo {
			o.Decided = append(o.Decided, listDecidedRows(tx, m))
		}
	}
	return o, tx.Err()
}

func listDecidedRows(tx *kv.Tx, m kv.MapInfo) DecidedTable {
	t := DecidedTable{Table: m.Name, Rows: []DecidedRow{}, Removed: true}
	tx.Map(m.Name).ForEachVersion(func(row kv.Row) bool {
		t.Removed = t.Removed && row.Version != m.Version
		switch {
		case row.Version <= governance.GenesisID.Seqno:
		case len(t.Rows) == maxDecidedRows:
			t.More++
		default:
			key := strings.TrimPrefix(string(row.Key), singleKey)
			t.Rows = append(t.Rows, DecidedRow{
				action.Clip(key), row.Version, summariseValue(row.Value),
			})
		}
		return true
	})
	return t
}

func summariseValue(value []byte) string {
	switch name := commonName(value); {
	case name != "":
		return "certificate of " + action.FormatName(name)
	case string(value) == singleKey:
		return "present"
	case len(value) <= maxDecidedValue && utf8.Valid(value):
		return string(value)
	}
	return fmt.Sprintf("%s, SHA-256 %x", escape.Plural(len(value), "byte", "bytes"),
		sha256.Sum256(value))
}

// LastRetainedTxID returns the last transaction of the previous service, given the one that created
// the recovered service. It is "" if that is no transaction id.
func LastRetainedTxID(created string) string {
	id, err := ledger.ParseTxID(created)
	step := recoverytx.FirstTxIDAfter(ledger.TxID{})
	if err != nil || id.View <= step.View || id.Seqno <= step.Seqno {
		return ""
	}
	return ledger.TxID{View: id.View - step.View, Seqno: id.Seqno - step.Seqno}.String()
}

// describeRecoveryPoint says what a recovering service has of the previous one.
func describeRecoveryPoint(tx *kv.Tx, service *tables.ServiceInfo) string {
	source := "the ledger of the node that recovers"
	created, _ := ledger.ParseTxID(service.CurrentServiceCreateTxID)
	if at, lost := tx.Map(tables.LostTreeTable).Version(tables.Z8); lost && at == created.Seqno {
		source = "a snapshot alone, without the ledger and its history"
	}
	return fmt.Sprintf("This is a recovery from %s. It keeps the transactions up to %s: whatever the previous service committed after that is lost. Compare it with the newest transaction that you know.",
		source, cmp.Or(LastRetainedTxID(service.CurrentServiceCreateTxID), "an unknown one"))
}

// checkEndOfRecovery says what is kept, if the proposal lets a recovering service continue.
func (r *dryRun) checkEndOfRecovery(after *stateSummary) {
	if before := &r.before.service; before.Status == tables.ServiceRecovering &&
		after.service.Status != before.Status {
		r.warn(Recovery, "%s", describeRecoveryPoint(r.Tx, before))
	}
}
