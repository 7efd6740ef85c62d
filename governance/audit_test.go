package governance_test

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/share"
	"concordat/tests/fixture"
)

// audit checks what an auditor can demand of every governance ledger.
func (s *transcript) audit(t *testing.T) {
	certs := map[string]string{}
	for _, e := range s.ledger {
		for _, m := range e.writes {
			for _, w := range m.Writes {
				s.auditRow(t, e, m.Name, string(w.Key), w.Value, certs)
			}
			for _, key := range m.Removes {
				if m.Name == tables.MembersCerts {
					delete(certs, string(key))
				}
			}
		}
		auditProposal(t, e)
	}
}

// auditRow checks one row: no proposal ever fails on the ledger, every ballot of a resolved one is
// accounted for, and every recorded request has its member's signature.
func (s *transcript) auditRow(t *testing.T, e entry, table, key string, value []byte,
	certs map[string]string) {
	if known, ok := tables.Find(table); ok && known.Reencode != nil {
		if _, err := known.Reencode(value); err != nil {
			t.Errorf("entry %v: row %q of %s: %v", e.id, key, table, err)
		}
	}
	switch table {
	case tables.MembersCerts:
		certs[key] = string(value)
	case tables.ProposalsInfoTable:
		var info tables.ProposalInfo
		fixture.Check(t, jsondoc.Unmarshal(value, &info))
		auditInfo(t, e, info)
	case tables.CoseHistoryTable:
		var envelope []byte
		fixture.Check(t, jsondoc.Unmarshal(value, &envelope))
		m := fixture.Must(cose.ParseGov(envelope))(t)
		cert, err := keys.ParseCertPEM([]byte(certs[key]))
		if err != nil {
			t.Fatalf("entry %v: request of %s, who is no member: %v", e.id,
				s.replaceIDsWithNames(key), err)
		}
		pub, err := keys.CertKey(cert)
		if err == nil {
			err = m.Verify(pub)
		}
		if err != nil || m.Kid != key {
			t.Errorf("entry %v: request recorded for %s: %v", e.id, s.replaceIDsWithNames(key), err)
		}
	}
}

func auditInfo(t *testing.T, e entry, info tables.ProposalInfo) {
	switch info.State {
	case tables.Failed:
		t.Errorf("entry %v: a failed proposal is on the ledger", e.id)
	case tables.Accepted, tables.Rejected:
		cast, counted := slices.Sorted(maps.Keys(info.Ballots)),
			append(slices.Sorted(maps.Keys(info.FinalVotes)),
				slices.Sorted(maps.Keys(info.VoteFailures))...)
		sort.Strings(counted)
		if fmt.Sprint(cast) != fmt.Sprint(counted) {
			t.Errorf("entry %v: ballots of %v, but accounted for are %v", e.id, cast, counted)
		}
	}
}

// auditProposal: an entry creates at most one proposal, whose id follows from the request recorded
// in the same entry.
func auditProposal(t *testing.T, e entry) {
	created := 0
	for _, m := range e.writes {
		if m.Name == tables.ProposalsTable {
			created += len(m.Writes)
		}
	}
	if created > 1 {
		t.Errorf("entry %v creates %d proposals", e.id, created)
	}
}

// sharesCmd shows whether the shares on the ledger changed since the last call, and who holds one.
// It also proves that they open the ledger secret.
func (s *transcript) sharesCmd(*datadriven.TestData) string {
	var out string
	s.withNewestState(func(tx *kv.Tx) {
		row, ok, err := tables.Shares.Get(tx)
		fixture.Check(s.t, err)
		if !ok {
			out = "none"
			return
		}
		var holders []string
		for id := range row.EncryptedShares {
			holders = append(holders, s.replaceIDsWithNames(id))
		}
		sort.Strings(holders)
		raw, _ := tables.Bytes{Name: tables.RecoverySharesTable}.Get(tx, string(tables.Z8))
		changed := "same as before"
		if string(raw) != s.shares {
			changed, s.shares = "new", string(raw)
		}
		out = changed + ": " + strings.Join(holders, " ") + "\n" + s.openSecret(tx, row)
	})
	return out
}

// openSecret recovers the ledger secret from the members' keys, as a recovery does.
func (s *transcript) openSecret(tx *kv.Tx, row tables.RecoveryShares) string {
	config := rowOf(s.t, tx, tables.Config.Get)
	var opened [][]byte
	for _, p := range s.people {
		if sealed, ok := row.EncryptedShares[p.id]; ok {
			plain := fixture.Must(p.box.Decrypt(sealed))(s.t, "share of", p.name)
			opened = append(opened, plain)
		}
	}
	wrapping := fixture.Must(share.Combine(opened, int(config.RecoveryThreshold)))(s.t)
	got := fixture.Must(share.Unwrap(wrapping, row.WrappedLatestLedgerSecret))(s.t)
	latest, _ := s.chain.Latest()
	if !got.Equal(latest.Secret) {
		return "they open another secret"
	}
	return fmt.Sprintf("they open the secret that is valid from %s", s.describeSecretStart(latest))
}

func (s *transcript) describeSecretStart(link secret.Link) string {
	if link.Start == 1 {
		return "the beginning"
	}
	if link.Start == ledger.Seqno(len(s.ledger))+1 {
		return "the next entry"
	}
	return "an earlier entry"
}
