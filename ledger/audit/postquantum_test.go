package audit

import (
	"encoding/base64"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestProtectionFollowsTheCiphertexts(t *testing.T) {
	row := func(table, value string) ledger.MapWrites {
		return ledger.MapWrites{Name: table, Writes: []ledger.Write{
			{Key: []byte(ledger.SingleKey), Value: []byte(value)},
		}}
	}
	hybrid := base64.StdEncoding.EncodeToString([]byte("concordat-hpke/1 any"))
	rekey := func(share, secret string, more ...ledger.MapWrites) ledger.WriteSet {
		return append(more, row(historicalSecretsTable, `{"previous_ledger_secret":{}}`),
			row(recoverySharesTable, `{"encrypted_shares":{"m":"`+share+`"}}`),
			row(encryptedSecretsTable, `{"n":[{"encrypted_secret":"`+secret+`"}]}`))
	}
	rule, sound := row(postQuantumTable, "{}"), rekey(hybrid, hybrid)
	removal := ledger.MapWrites{Name: postQuantumTable, Removes: [][]byte{[]byte(ledger.SingleKey)}}
	for name, c := range map[string]struct {
		entries []ledger.WriteSet
		want    ledger.Seqno
	}{
		"a founding":                {[]ledger.WriteSet{{rule}, sound}, 1},
		"a vote":                    {[]ledger.WriteSet{nil, rekey(hybrid, hybrid, rule), sound}, 3},
		"no rule":                   {[]ledger.WriteSet{nil, sound}, 0},
		"a rule without a rekey":    {[]ledger.WriteSet{nil, {rule}}, 0},
		"a share under RSA":         {[]ledger.WriteSet{{rule}, rekey("AAAA", hybrid)}, 0},
		"a node's secret under RSA": {[]ledger.WriteSet{{rule}, rekey(hybrid, "AAAA")}, 0},
		"commitments":               {[]ledger.WriteSet{{rule}, {row(shareCommitmentsTable, `""`)}}, 0},
		"a row that is no JSON":     {[]ledger.WriteSet{{rule}, {row(recoverySharesTable, "x")}}, 0},
		"a removed rule":            {[]ledger.WriteSet{{rule}, {removal}, sound}, 0},
		"a rekey after a breach":    {[]ledger.WriteSet{{rule}, rekey("AAAA", hybrid), sound}, 4},
	} {
		var s secretState
		for i, ws := range c.entries {
			s.protection.apply(ledger.Seqno(i+1), ws)
			saved := s.toPoint()
			s = saved.toState()
		}
		fixture.Equal(t, s.protection.From, c.want, name)
	}
}
