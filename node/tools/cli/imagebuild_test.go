package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/host/machine"
	"concordat/tests/fixture"
)

// tests/machine builds images from real inputs.
func TestImageBuildRefusesWrongFlags(t *testing.T) {
	for args, want := range map[string]string{
		"":                       "want snp, tdx or azure",
		"--for sgx":              `--for "sgx"`,
		"--for snp --like quote": "only for tdx",
		"--for snp --ram 4GB":    "only for tdx",
		"--for tdx --ram 1MB":    "at least 512MB",
		"--for snp --against=":   "--against is empty",
	} {
		runCLI(t, strings.Fields("image build "+args)...).Exits(exitUsage).PrintsStderr(want)
	}
	runCLI(t, "image", "build", "--for", "snp", "--inputs", t.TempDir()).Exits(exitError).
		PrintsStderr("vmlinuz", "make machine-image")
}

func TestImageBuildSaysHowToGetTheProgram(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{"vmlinuz": "", "roots.pem": "", "linuxx64.efi.stub": ""}
	for _, driver := range machine.Drivers("azure") {
		files["modules/"+driver+".ko.xz"] = ""
	}
	fixture.Tree(t, filepath.Join(dir, "inputs"), files)
	build := []string{"image", "build", "--for", "azure", "--inputs", filepath.Join(dir, "inputs")}
	runCLI(t, build...).Exits(exitError).PrintsStderr(filepath.Join(dir, "concordat-node"),
		"`make machine-image` builds it there", "with --program")
	runCLI(t, append(build, "--program", "mistyped")...).Exits(exitError).
		PrintsStderr("--program: ", "mistyped")
}
