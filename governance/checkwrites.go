package governance

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// checkWrites checks the rows that an accepted proposal wrote, before they count: a row that the
// service cannot read could keep members from deciding anything again. It returns an error if the
// service could not read what tx writes, or if clients could no longer connect. text is the
// proposal. A row that was no better before may stay, because its JSON members may be corrected one
// at a time.
func checkWrites(tx *kv.Tx, text string, now time.Time) error {
	for _, m := range tx.WriteSet() {
		for _, w := range m.Writes {
			err := tables.ValidateRow(m.Name, w.Value)
			if err == nil {
				if err := checkDeadline(tx, m.Name, w.Value, now); err != nil {
					return err
				}
				if err := checkOrgAuthority(tx, m.Name, string(w.Key), now); err != nil {
					return err
				}
				err = checkValidityDates(tx, m.Name, w, now)
			} else if before, was := tx.Map(m.Name).Before(w.Key); was &&
				tables.ValidateRow(m.Name, before) != nil {
				err = nil
			}
			if err != nil {
				return fmt.Errorf("%sthe service could not use what this proposal leaves in %s: %w",
					blameAction(text, err), m.Name, err)
			}
		}
	}
	return nil
}

// checkDeadline refuses a grant or an overlap of credentials that cannot begin now. So a vote that
// comes after the deadline fails, and ends no credential.
func checkDeadline(tx *kv.Tx, table string, value []byte, now time.Time) error {
	switch table {
	case tables.AuthorityOverlapTable:
		return checkAuthorityOverlap(tx, now)
	case tables.UsersOverlaps:
		var row tables.UserOverlap
		_ = jsondoc.Unmarshal(value, &row) // the row is valid
		return row.Until.Check(now)
	case tables.DisclosuresTable:
		var row tables.Disclosure
		_ = jsondoc.Unmarshal(value, &row) // the row is valid
		return row.CheckExpiry(now)
	}
	return nil
}

// checkOrgAuthority refuses an authority that admits no caller, or could be taken for another.
func checkOrgAuthority(tx *kv.Tx, table, name string, now time.Time) error {
	if table != tables.OrgAuthoritiesTable {
		return nil
	}
	if err := orgcert.CheckVote(tx, name, now); err != nil {
		return fmt.Errorf("the authority of %.40q: %w", name, err)
	}
	return nil
}

// maxFutureValidity is how far in the future the start of a certificate counts as a mistake.
const maxFutureValidity = 365 * 24 * time.Hour

// checkValidityDates refuses a new certificate of the service or a node that has expired, or that
// begins after maxFutureValidity. It would be in use at once, and clients would refuse it.
func checkValidityDates(tx *kv.Tx, table string, w ledger.Write, now time.Time) error {
	text := string(w.Value)
	switch table {
	case tables.ServiceInfoTable:
		var before, after tables.ServiceInfo
		row, _ := tx.Map(table).Before(w.Key)
		if jsondoc.Unmarshal(w.Value, &after) != nil ||
			jsondoc.Unmarshal(row, &before) == nil && before.Cert == after.Cert {
			return nil
		}
		text = after.Cert
	case tables.NodesEndorsedCerts:
	default:
		return nil
	}
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		return err
	}
	stamp := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	switch {
	case now.After(cert.NotAfter):
		return &tables.ValueError{
			Problem: "has a certificate that expired at " + stamp(cert.NotAfter) + ", and it is " +
				stamp(now) + " now: choose a later valid_from or more validity_period_days",
		}
	case cert.NotBefore.After(now.Add(maxFutureValidity)):
		return &tables.ValueError{
			Problem: "has a certificate that is not valid before " + stamp(cert.NotBefore) +
				", and it is " + stamp(now) + " now: choose an earlier valid_from",
		}
	}
	return nil
}

// blameAction names the action that caused a fault, if its arguments show it: the only action, or
// the first one with an argument of that name.
func blameAction(text string, err error) string {
	p, parseErr := action.ParseProposal([]byte(text))
	if parseErr != nil {
		return ""
	}
	var fault *tables.ValueError
	argument := ""
	if errors.As(err, &fault) {
		argument = fault.Member[strings.LastIndexByte(fault.Member, '.')+1:]
	}
	for _, a := range p.Actions {
		if name, _ := a.Name(); len(p.Actions) == 1 ||
			argument != "" && jsonContains(a.Args(), argument) {
			return name + ": "
		}
	}
	return ""
}

// jsonContains reports whether a value has a member with that name, at any depth.
func jsonContains(v jsondoc.Value, name string) bool {
	return slices.ContainsFunc(v.Members(), func(m jsondoc.Member) bool {
		return m.Name == name || jsonContains(m.Value, name)
	}) ||
		slices.ContainsFunc(v.Items(), func(item jsondoc.Value) bool {
			return jsonContains(item, name)
		})
}
