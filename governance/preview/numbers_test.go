package preview

import (
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestRoundedNumber(t *testing.T) {
	for _, c := range [][3]string{
		{"9007199254740993", "9007199254740992", "9007199254740993 9007199254740992"},
		{"[-18446744073709551615]", "[-18446744073709552000]", "18446744073709551615 18446744073709552000"},
		{"9007199254740993", "9007199254740993", " "},
		{"9007199254740992", "9007199254740992", " "},
	} {
		proposed, stored := roundedNumber(`{"user_data":{"id":`+c[0]+`}}`, ledger.WriteSet{{
			Name: tables.UsersInfo, Writes: []ledger.Write{{Value: []byte(`{"id":` + c[1] + `}`)}},
		}})
		fixture.Equal(t, proposed+" "+stored, c[2], c[0])
	}
}
