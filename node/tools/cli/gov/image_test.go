package gov_test

import (
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/image"
	"concordat/tests/fixture"
)

func TestDiffComparesAMachineImage(t *testing.T) {
	manifest := func(kernel, launch string) *image.Manifest {
		return &image.Manifest{Version: 1, For: image.SNP, Revision: "r1",
			Inputs: map[string]string{"kernel": kernel}, Measurement: launch}
	}
	own, build := manifest("k1", "aa11"), t.TempDir()
	fixture.Check(t, (&image.Image{Manifest: own}).Write(build))
	n := newSignedNode(t)

	n.propose(string(own.Proposal()))
	n.run("diff").Exits(cmdutil.ExitOK).Prints("machine_image, the proposer's word",
		`"revision": "r1"`, `{"measurement":"aa11"}`)
	n.run("diff", "--against", build).Exits(cmdutil.ExitOK).
		PrintsOnly("Identical to your build in " + build + ": the machine image.\n")
	n.run("diff", "--against", filepath.Dir(build)).Exits(cmdutil.ExitRefused).
		Prints("lists a machine image, and none was built", image.ManifestFile)

	n.propose(string(manifest("k2", "bb22").Proposal()))
	n.run("diff", "--against", build).Exits(cmdutil.ExitRefused).
		Prints("image input kernel is different", "\n  -k1\n  +k2\n")

	// The manifest is that of the build, and the action lists something else.
	n.propose(strings.Replace(string(own.Proposal()), "aa11", "bb22", 1))
	n.run("diff", "--against", build).Exits(cmdutil.ExitRefused).
		Prints("image action add_snp_measurement is different", "bb22")

	n.propose(strings.Replace(string(own.Proposal()), "[", `[{"name":"set_member"},`, 1))
	n.run("diff", "--against", build).Prints("The proposal also has set_member, which")
}
