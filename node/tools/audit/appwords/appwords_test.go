package appwords

import (
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func describeRow(table, key, value string) string {
	return strings.Join(Describe(&ledger.MapWrites{
		Name: table, Writes: []ledger.Write{{Key: []byte(key), Value: []byte(value)}},
	}), "; ")
}

// statement has the claims {1: "i", 2: "s\n"}, and neither payload nor signature.
const statement = "\xd2\x84\x4c\xa2\x01\x26\x0f\xa2\x01\x61i\x02\x62s\n\xa0\x40\x40"

func TestRows(t *testing.T) {
	for _, c := range [][4]string{
		{statementsTable, "", statement, `registers a statement about "s\n" by "i"`},
		{statementsTable, "", statement[:9], ""},
		{"public:other", "", statement, ""},
		{
			ledgerUsersTable, `a" b`, `{"roles":["Contributor","Reader"],"issuer":"https://i"}`,
			`makes the ledger's user "a\" b" of "https://i" Contributor and Reader`,
		},
		{ledgerUsersTable, "a", `{"roles":["King"]}`, ""},
		{ledgerUsersTable, "a", `[]`, ""},
	} {
		fixture.Equal(t, describeRow(c[0], c[1], c[2]), c[3])
	}
	fixture.SlicesEqual(t,
		Describe(&ledger.MapWrites{Name: ledgerUsersTable, Removes: [][]byte{[]byte("AB")}}),
		[]string{`removes the ledger's user "AB"`})
}

func FuzzSentencesAreOneLine(f *testing.F) {
	f.Add("", statement)
	f.Add("\x1b", `{"roles":["Reader"],"issuer":"\n"}`)
	f.Fuzz(func(t *testing.T, key, value string) {
		text := describeRow(statementsTable, key, value) + describeRow(ledgerUsersTable, key, value)
		fixture.Equal(t, strings.ContainsAny(text, "\n\r\x1b"), false, text)
	})
}
