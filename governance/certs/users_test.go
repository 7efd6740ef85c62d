package certs

import (
	"slices"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

func TestUsersGetThirtyDaysHoweverShortTheirCertificate(t *testing.T) {
	c := Certificate{Kind: User, Name: "ab12", CommonName: "erin\n", Window: keys.ValidForDays(begin, 31)}
	first := c.Window.NotAfter.Add(-30 * day)
	fixture.Equal(t, Check(c, first.Add(-time.Second)), nil)
	fixture.Contains(t, Check(c, first).Message, `user "erin\n" (ab12) expires in 30 days`, "renew_user")
}

func TestExpiredUsersHideNobody(t *testing.T) {
	list := slices.Repeat([]Certificate{{Kind: User, Window: keys.ValidForDays(begin, 1)}}, 50)
	list = append(list, Certificate{Kind: User, Window: keys.ValidForDays(begin, 10)})
	warnings := Warnings(list, begin.Add(2*day))
	fixture.Equal(t, len(warnings), MaxUserWarnings+1)
	fixture.Equal(t, warnings[MaxUserWarnings].State, Soon)
}
