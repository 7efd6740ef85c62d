package snpfloor

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestTheBuiltinFloor(t *testing.T) {
	fixture.DeepEqual(t, Builtin(), Floor{
		"00a00f11": "de1f000000000000", "00a00f12": "471f000000000000",
		"00a10f11": "5b1e000000000000", "00a10f12": "5b1e000000000000",
		"00aa0f02": "1f1e000000000000",
		"00b00f21": "7600000008000000", "00b10f10": "4e00000008000000",
	})
	page := string(fixture.File(t, "..", "..", "docs", "spec", "platforms.md"))
	for cpuid, version := range Builtin() {
		fixture.Contains(t, page, "`"+cpuid+"` | `"+version+"`")
	}
}

func TestFlaws(t *testing.T) {
	for _, c := range []struct{ cpuid, version, want string }{
		{"00a00f11", "0000000000000000", "AMD-SB-3019 AMD-SB-3020 AMD-SB-3027"},
		{"00a00f11", "db18000000000004", "AMD-SB-3020 AMD-SB-3027"},
		{"00a00f11", "ff1a000000000004", "AMD-SB-3020"},
		{"00a00f11", "ddff000000000004", "AMD-SB-3027"},
		{"00a00f11", "471b000000000004", "AMD-SB-3019 AMD-SB-3027"},
		{"00a00f12", "471b000000000004", ""},
		{"00b00f21", "5100000003ffffff", "AMD-SB-3020"},
		{"00b00f21", "5100000004010101", ""},
		{"00a00f10", "ffff00000000ffff", UnknownProcessor},
	} {
		v := fixture.Must(Split(c.cpuid, c.version))(t)
		fixture.Equal(t, strings.Join(Flaws(c.cpuid, v), " "), c.want, c)
		fixture.Equal(t, Builtin().Admits(c.cpuid, v), false, c)
	}
}

func TestTheFloorRefusesWhatLacksAnyKnownFix(t *testing.T) {
	for cpuid, least := range fixture.Must(Builtin().Rows())(t) {
		fixture.SlicesEqual(t, AllUnfixed(cpuid, least), nil, cpuid)
		for _, level := range []*uint64{least.SNP, least.Microcode} {
			*level--
			fixture.Equal(t, len(AllUnfixed(cpuid, least)) > 0, true, cpuid)
			fixture.Equal(t, Builtin().Admits(cpuid, least), false, cpuid)
			*level++
		}
	}
}

func TestRowsRefuses(t *testing.T) {
	for _, f := range []Floor{
		{"": ""}, {"00a00f11": "de1b"}, {"00A00F11": "de1b000000000000"},
		{"00830f10": "de1b000000000000"}, {"00b00f21": "de1b000000000000"},
	} {
		fixture.Fails(t, fixture.Err(f.Rows()), "want the CPUID", f)
	}
}

// A lowered floor admits the new version, and all that it did before.
func FuzzLower(f *testing.F) {
	f.Add("00a00f11", "ff18000000000004")
	f.Add("00b00f21", "4700000009030201")
	f.Add("00a00f10", "7918000000000004")
	f.Fuzz(func(t *testing.T, cpuid, version string) {
		rows, err := Floor{cpuid: version}.Rows()
		if err != nil {
			return
		}
		floor := Builtin()
		floor.Lower(cpuid, rows[cpuid])
		fixture.Equal(t, floor.Admits(cpuid, rows[cpuid]), true)
		for known, row := range fixture.Must(Builtin().Rows())(t) {
			fixture.Equal(t, floor.Admits(known, row), true, known)
		}
	})
}
