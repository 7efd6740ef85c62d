package image

import (
	"bytes"
	"debug/elf"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/watchdog"
)

// differences returns the names of what differs.
func differences(t *testing.T, own *Manifest, other []byte) (names []string) {
	t.Helper()
	for _, d := range fixture.Must(own.Compare(other))(t).Differences {
		names = append(names, d.Name)
	}
	return names
}

func TestEveryChangeIsMeasuredAndNamed(t *testing.T) {
	program := func(compiler, setting string) func(*Inputs) {
		return func(in *Inputs) { in.Program = fakeProgram(compiler, setting, elf.PT_NULL) }
	}

	own := map[Target]*Manifest{}
	for _, target := range []Target{SNP, TDX, Azure} {
		own[target] = build(t, fakeInputs(target)).Manifest
	}
	actions := map[Target]string{SNP: addMeasurement, TDX: addCode, Azure: addHostData}
	for _, tt := range []struct {
		cause   string
		targets []Target // a disk takes a second to hash
		change  func(*Inputs)
	}{
		{"input kernel", []Target{SNP, TDX}, func(in *Inputs) { in.Kernel[1100]++ }},
		{"command line", []Target{SNP, Azure}, func(in *Inputs) { in.CommandLine += " init=/bin/sh" }},
		{"input program", []Target{SNP, Azure}, func(in *Inputs) { in.Program = append(in.Program, 0) }},
		{"input stub", []Target{Azure}, func(in *Inputs) { in.Stub[1100]++ }},
		{"memory", []Target{TDX}, func(in *Inputs) { in.MemoryMiB++ }},
		{"compiler", []Target{SNP}, program("go1.26.2", "GOAMD64=v1")},
		{"compiler settings", []Target{SNP}, program("go1.26.1", "GOAMD64=v3")},
		{"input drivers", []Target{SNP}, func(in *Inputs) { in.Drivers[0].Code[0]++ }},
		{"input roots", []Target{SNP}, func(in *Inputs) { in.Roots = append(in.Roots, '\n') }},
		{"input firmware", []Target{SNP}, func(in *Inputs) { in.Firmware[2000]++ }},
	} {
		for _, target := range tt.targets {
			watchdog.Progress()
			in := fakeInputs(target)
			tt.change(in)
			got := differences(t, own[target], build(t, in).Manifest.Proposal())
			if len(got) < 2 || got[0] != tt.cause || got[len(got)-1] != "action "+actions[target] {
				t.Errorf("%s for %s: the differences are %q", tt.cause, target, got)
			}
		}
	}
	for target, m := range own {
		fixture.SlicesEqual(t, differences(t, m, m.Proposal()), nil, target)
		fixture.SlicesEqual(t, differences(t, m, encodeJSON(m)), nil, target)
	}
}

func TestTheActionsOfAProposalCount(t *testing.T) {
	own := build(t, fakeInputs(SNP)).Manifest
	honest := string(own.Proposal())
	replace := func(old, new string) []byte { return []byte(strings.Replace(honest, old, new, 1)) }
	add := func(action string) []byte { return replace(`"actions": [`, `"actions": [`+action+",") }
	reordered := own.listings()
	slices.Reverse(reordered)
	for i, tt := range []struct {
		text []byte
		want string
	}{
		{encodeJSON(map[string]any{"actions": reordered}), ""},
		{replace(`"r1"`, `"r2"`), "revision"},
		{replace(own.Measurement, "00"), "action " + addMeasurement},
		{replace(`"security_policy": ""`, `"security_policy": "x"`), "action " + addHostData},
		{add(`{"name":"add_snp_measurement","args":{"measurement":"00"}}`), "action " + addMeasurement},
		{add(`{"name":"add_snp_uvm_endorsement"}`), "action " + addEndorsement},
		{add(`{"name":"add_node_code"}`), "action " + addCode},
		{add(`{"name":"add_virtual_measurement","args":{}}`), "action add_virtual_measurement"},
		{encodeJSON(map[string]any{"actions": reordered[1:]}), "action " + addHostData},
		// Constitutions read the last of two members with one name.
		{[]byte(strings.TrimSuffix(honest, "}\n") + `,"actions":[]}`),
			"action " + addHostData + ", action " + addMeasurement},
	} {
		fixture.Equal(t, strings.Join(differences(t, own, tt.text), ", "), tt.want, "row", i)
	}
	c := fixture.Must(own.Compare(add(`{"name":"set_member"}`)))(t)
	fixture.DeepEqual(t, c, &Comparison{[]Difference{}, []string{"set_member"}})

	fixture.Fails(t, fixture.Err(own.Compare([]byte(`{}`))), "not the manifest")
	fixture.Fails(t, fixture.Err(own.Compare(replace(`"image_format": 1`, `"image_format": 2`))),
		"does not know")
	unlisted := &Manifest{Version: manifestVersion, For: TDX}
	fixture.SlicesEqual(t, differences(t, unlisted, []byte(`{"actions":[]}`)), []string{"listed code"})
}

func FuzzCompare(f *testing.F) {
	own := build(f, fakeInputs(SNP)).Manifest
	f.Add(own.Proposal())
	f.Add(encodeJSON(own))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := own.Compare(text)
		if err == nil && len(c.Differences) == 0 && !bytes.Contains(text, []byte(`\u`)) &&
			!bytes.Contains(text, []byte(own.Measurement)) {
			t.Error("a text without the measurement is identical")
		}
	})
}

// Go's own settings are the same for both engines.
func TestThePlainEngineIsAmongTheSettings(t *testing.T) {
	const plain = "GOAMD64=v1\ndep\tmodernc.org/libquickjs\tv0.14.0"
	const rewritten = plain + "\n=>\t./.cache/engine/libquickjs\t(devel)\t"
	wanted := map[string]string{plain: "GOAMD64=v1 ENGINE=plain", rewritten: "GOAMD64=v1"}
	wanted[plain+"\n=>\t./.cache/engine/libquickjs-masked\t(devel)\t"] = "GOAMD64=v1 ENGINE=masked"
	for info, want := range wanted {
		_, settings, err := describeProgram(fakeProgram("go1.26.1", info, elf.PT_NULL))
		fixture.Check(t, err)
		fixture.Equal(t, settings, want)
	}
}

// A fault ends a machine's node, and a script that damages any other engine can cause one.
func TestAnImageNeedsTheMaskedEngine(t *testing.T) {
	check := func(replacement string) error {
		info := "GOAMD64=v1\ndep\tmodernc.org/libquickjs\tv0.14.0" + replacement
		program := fakeProgram("go1.26.1", info, elf.PT_NULL)
		return CheckNodeOnly(append(program, "\x00concordat/node/host/machine."...))
	}
	fixture.Check(t, check("\n=>\t./.cache/engine/libquickjs-masked\t(devel)\t"))
	fixture.Fails(t, check("\n=>\t./.cache/engine/libquickjs\t(devel)\t"), "lacks the masked")
	fixture.Fails(t, check(""), "lacks the masked")
}
