package preview

import (
	"regexp"
	"strconv"

	"concordat/governance/tables"
	"concordat/ledger"
)

// longInteger finds integers that JavaScript may round, and writes without an exponent.
var longInteger = regexp.MustCompile(`\b\d{16,21}\b`)

// checkRoundedNumbers warns of a constitution that reads data with JSON.parse alone, as CCF's and
// those of earlier releases do.
func (r *dryRun) checkRoundedNumbers() {
	if proposed, stored := roundedNumber(r.subject.Text, r.Tx.WriteSet()); proposed != "" {
		r.warn(NumberRounded,
			"The constitution would store %s as %s: write the number as a text, in quotes.",
			proposed, stored)
	}
}

// roundedNumber returns the first integer of a proposal that the data of users, members and nodes
// have only in rounded form; "" if there is none.
func roundedNumber(proposal string, writes ledger.WriteSet) (proposed, stored string) {
	written := map[string]bool{}
	for _, table := range []string{tables.UsersInfo, tables.MembersInfo, tables.NodesInfo} {
		m, _ := writes.Map(table)
		for _, w := range m.Writes {
			for _, digits := range longInteger.FindAll(w.Value, -1) {
				written[string(digits)] = true
			}
		}
	}
	if len(written) == 0 {
		return "", ""
	}
	for _, digits := range longInteger.FindAllString(proposal, -1) {
		f, _ := strconv.ParseFloat(digits, 64) // they are digits
		if rounded := strconv.FormatFloat(f, 'f', -1, 64); written[rounded] && !written[digits] {
			return digits, rounded
		}
	}
	return "", ""
}
