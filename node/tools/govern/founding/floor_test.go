package founding

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/snpfloor"
	"concordat/governance/tables"
	"concordat/node/attest"
	"concordat/node/attest/platform"
	"concordat/tests/fixture"
)

const milan, patched, unpatched = "00a00f11", "de1f000000000004", "db18000000000004"

// earlier reaches the floor of 0.7.0, and lacks the newest fixes.
const earlier = "de1b000000000004"

func snpCode(allow ...string) Code {
	return Code{
		Platform: platform.SNP, Measurement: strings.Repeat("5f", 48), HostData: strings.Repeat("0", 64),
		Floor: snpfloor.Builtin(), Flaws: allow,
	}
}

func TestOnlyAllowLowersTheFloor(t *testing.T) {
	for want, change := range map[string]func(*Code){
		"only --allow":      func(c *Code) { c.Floor[milan] = unpatched },
		"want the CPUID":    func(c *Code) { c.Floor["\x1b"] = patched },
		"--allow: ":         func(c *Code) { c.Flaws = []string{milan + ":db18"} },
		"there is no floor": func(c *Code) { c.Floor, c.Flaws = nil, []string{milan + ":" + patched} },
		"TDX has no floor":  func(c *Code) { c.Platform, c.HostData = platform.TDX, "" },
	} {
		code := snpCode()
		change(&code)
		fixture.Fails(t, code.validate(), want)
	}
	code, want := snpCode(milan+":"+unpatched), snpfloor.Builtin()
	want[milan] = "db18000000000000"
	fixture.DeepEqual(t, snpfloor.Floor(founderConfig(t, code).Attestation.SNPFloor), want)
	fixture.DeepEqual(t, code.Floor, snpfloor.Builtin())
	fixture.Equal(t, len(code.Allowed()), 0)
}

// The founder's node, later nodes and the first entry are each held to the floor.
func TestAServiceBelowTheFloor(t *testing.T) {
	_, bob, _ := people(t)
	released := snpCode()
	released.Floor = nil
	older := snpCode()
	older.Floor[milan] = "de1b000000000000"
	fixture.Check(t, older.validate())
	const below = "below the floor"
	for i, c := range []struct {
		code                          Code
		cpuid, reported, launch, want string
	}{
		{snpCode(), milan, patched, "", ""},
		{snpCode(), milan, unpatched, "", below},
		{snpCode(), milan, patched, unpatched, below},
		{snpCode(), milan, earlier, "", below},
		{snpCode(milan + ":" + earlier), milan, earlier, "", ""},
		{older, milan, earlier, "", ""},
		{snpCode(), "00a00f10", patched, "", below},
		{snpCode("00a00f10:" + patched), "00a00f10", patched, "", ""},
		{snpCode(milan + ":" + unpatched), milan, unpatched, "", ""},
		{snpCode(milan + ":" + unpatched), milan, "da18000000000004", "", below},
		{snpCode(milan + ":" + unpatched), "00a10f11", unpatched, "", below},
		{released, milan, unpatched, "", ""},
	} {
		claims := verifiedAs{
			Format: attest.FormatSNP, Measurement: c.code.Measurement, HostData: c.code.HostData,
			TCB: &attest.TCBClaims{CPUID: c.cpuid, Version: c.reported, Launch: c.launch},
		}
		fixture.FailsOrNoError(t, verifyClaims(c.code, claims), c.want, "founder", i)

		// A member completes the founding when the joiner's evidence is no longer valid.
		r := newReader(newCharter(t), Actor{Verifier: attest.Registry{}, PastVerifier: claims}, "")
		r.charter.Code = c.code
		first := genesis(t)
		delete(first, tables.VirtualMeasure.Name)
		delete(first, tables.VirtualHosts.Name)
		first[tables.SNPTCB.Name] = object{
			c.cpuid: fixture.Must(snpfloor.Split(c.cpuid, claims.TCB.Lowest()))(t),
		}
		fixture.FailsOrNoError(t, r.charter.checkGenesis(first.writes(t)), c.want, "entry", i)

		joined := entry{tables.Nodes.Name: {"n1": nodeRow(bob, tables.NodeTrusted)}}.writes(t)
		fixture.Check(t, r.applyNodes(joined))
		fixture.FailsOrNoError(t, r.verifyJoiners(joined), c.want, "joiner", i)
	}
}

// A founding of an earlier release keeps its signed bytes, also when it is repeated.
func TestAFoundingWithAnEarlierFloorOrNone(t *testing.T) {
	repeatFounding(t, nil, "")
	repeatFounding(t, snpfloor.Floor{milan: "de1b000000000000"},
		`,"snp_floor":{"00a00f11":"de1b000000000000"}`)
}

func repeatFounding(t *testing.T, floor snpfloor.Floor, inJSON string) {
	alice, _, _ := people(t)
	f := fixture.Must(InitMember(t.Context(), t.TempDir(), "alice",
		&ExistingKey{Member: alice.member, Signer: "./sign"}))(t)
	c, text := newCharter(t), constitution.Default()
	c.Code, c.Constitution, c.Cards[0] = snpCode(), DigestOf(text), *f.Card
	c.Code.Floor = floor
	fixture.Equal(t, string(fixture.Must(json.Marshal(c.Code))(t)),
		`{"platform":"SNP","measurement":"`+c.Code.Measurement+`","host_data":"`+c.Code.HostData+`"`+
			inJSON+`}`)
	at := fixture.Must(NewAddresses(c.Address, "", ""))(t)
	fixture.Check(t, f.writeNode(founderFiles(c, at, text)))
	fixture.Check(t, f.saveInvitation(fixture.Must(signCharter(t.Context(), *c, alice.member))(t)))

	asked := *c
	asked.Code.Floor = nil
	again := fixture.Must(f.Found(t.Context(), asked, text, at, alice.member))(t)
	fixture.Equal(t, again.Fingerprint(), c.Fingerprint())
	fixture.Check(t, os.RemoveAll(f.path(NodeDir)))
	anew := fixture.Must(f.Found(t.Context(), asked, text, at, alice.member))(t)
	fixture.DeepEqual(t, anew.Code.Floor, snpfloor.Builtin())
}
