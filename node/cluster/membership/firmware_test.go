package membership

import (
	"testing"

	"concordat/governance"
	"concordat/governance/snpfloor"
	"concordat/node/attest"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// Each refusal names its reason and a vote, and that vote admits the machine.
func TestFirmwareRefusals(t *testing.T) {
	for _, c := range []struct{ cpuid, reported, launch, reason, vote string }{
		{"00a00f11", "df18000000000004", "", "is de1f000000000000: update", "de18000000000000"},
		{"00a00f11", "de1b000000000004", "", "update", "de1b000000000000"},
		{"00a00f11", "de1f000000000004", "d51b000000000004", "start the VM again", "d51b000000000000"},
		{"00a00f11", "db1b000000000004", "de18000000000004", "update", "db18000000000000"},
		{"00b00f21", "5100000003010101", "", "is 7600000008000000", "5100000003000000"},
		{"00a00f10", "7a1b000000000004", "", "not listed", "7a1b000000000004"},
	} {
		for _, format := range []attest.Format{attest.FormatSNP, attest.FormatAzureSNP} {
			tx := memory.Store(t).Begin()
			list := func(f snpfloor.Floor) {
				fixture.Check(t, (&governance.Trust{TCB: fixture.Must(f.Rows())(t)}).Write(tx))
			}
			claims := &attest.Claims{Format: format, TCB: &attest.TCBClaims{
				CPUID: c.cpuid, Version: c.reported, Launch: c.launch,
			}}
			list(snpfloor.Builtin())
			err := CheckFirmware(tx, claims)
			fixture.Fails(t, err, c.reason)
			fixture.Fails(t, err, `_hex {"cpuid":"`+c.cpuid+`","tcb_version":"`+c.vote+`"}`)
			list(snpfloor.Floor{c.cpuid: c.vote})
			fixture.NoError(t, CheckFirmware(tx, claims))
			tx.Release()
		}
	}
}

func TestFirmwareFlaws(t *testing.T) {
	c := &attest.Claims{Format: attest.FormatSNP, TCB: &attest.TCBClaims{
		CPUID: "00a00f11", Version: "de1b000000000004",
	}}
	fixture.SlicesEqual(t, FirmwareFlaws(c), nil)
	c.TCB.Launch, c.TCB.NoAliasCheck = "db1b000000000004", true
	fixture.SlicesEqual(t, FirmwareFlaws(c), []string{"AMD-SB-3015", "AMD-SB-3027"})
}
