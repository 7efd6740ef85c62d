//go:build integration

package machine

import (
	"bytes"
	"crypto/sha256"
	"debug/pe"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/node/attest/dcap"
	guest "concordat/node/host/machine"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/image"
	"concordat/tests/fixture"
)

// buildRun runs a program in a folder.
func buildRun(t *testing.T, dir string, args ...string) fixture.CommandResult {
	t.Helper()
	return fixture.Command(t, args, func(out, errs io.Writer) int {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, out, errs
		if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
			t.Fatal(err)
		}
		return cmd.ProcessState.ExitCode()
	})
}

// buildOutput returns what a program prints, which must succeed.
func buildOutput(t *testing.T, dir string, args ...string) string {
	t.Helper()
	return buildRun(t, dir, args...).Exits(0).Out
}

// buildCached returns a file that make machine-image left beside the tools.
func buildCached(name string) string { return filepath.Join(filepath.Dir(*concordatFlag), name) }

func buildImage(t *testing.T, args ...string) fixture.CommandResult {
	t.Helper()
	return buildRun(t, t.TempDir(), append(
		[]string{*concordatFlag, "image", "build", "--inputs", buildCached("inputs")}, args...)...)
}

// buildOffline runs the script in a working copy, with a mirror that has nothing.
func buildOffline(t *testing.T, root string, settings ...string) fixture.CommandResult {
	t.Helper()
	return buildRun(t, root, slices.Concat([]string{"env", "MIRROR=file://" + t.TempDir()},
		settings, []string{"node/deploy/machine-image"})...)
}

func buildDigest(t *testing.T, path ...string) string {
	f := fixture.Must(os.Open(filepath.Join(path...)))(t)
	defer f.Close()
	h := sha256.New()
	fixture.Must(io.Copy(h, f))(t)
	return hex.EncodeToString(h.Sum(nil))
}

// The other member has another folder, and only the kept packages. Go's cache is the same.
func TestAnotherMemberBuildsTheSameBytes(t *testing.T) {
	first, m := vmImage(t, image.SNP)
	root, other := fixture.Root(t), t.TempDir()
	buildOutput(t, root, "bash", "-c", `set -o pipefail; git ls-files -z -c -o --exclude-standard |
		tar -c --null --ignore-failed-read -T - | tar -x -C "$0"`, other)
	git := strings.TrimSpace(buildOutput(t, root, "git", "rev-parse", "--absolute-git-dir"))
	fixture.Write(t, filepath.Join(other, ".git"), "gitdir: "+git)

	buildOffline(t, other, "GIT_OPTIONAL_LOCKS=0", "FOR=snp", "KEPT="+first+"/../kept",
		"AGAINST="+filepath.Join(first, image.ProposalFile)).
		Exits(0).Prints("The other image is identical to your build.", m.Measurement)
	for _, file := range fixture.Find(t, first, "*") {
		fixture.Equal(t, buildDigest(t, other, "dist/machine/snp", filepath.Base(file)),
			buildDigest(t, file), file)
	}
	fixture.Contains(t, m.Revision, buildOutput(t, root, "git", "rev-parse", "HEAD")[:40])

	// The member's own folder kept lacks a file, as that of an earlier release does.
	fixture.Check(t, os.Remove(fixture.Find(t, other, "dist/machine/kept/*-snp.fd")[0]))
	buildOffline(t, other, "GIT_OPTIONAL_LOCKS=0", "FOR=snp", "APP=tests/apps/gologging/cmd/logging",
		"KEPT=dist/machine/kept",
		"AGAINST="+filepath.Join(first, image.ManifestFile)).Exits(cmdutil.ExitRefused).
		Prints("input program is different", "measurement is different")
}

// The wide engine stops a wild access by a fault, which in an image would end the node.
func TestTheImageHasTheMaskedEngine(t *testing.T) {
	_, m := vmImage(t, image.SNP)
	fixture.Contains(t, m.Settings, "ENGINE=masked")
}

func TestPackagesThatAreNotThePinnedOnesAreRefused(t *testing.T) {
	first, _ := vmImage(t, image.SNP)
	root, cache := fixture.Root(t), "CACHE="+t.TempDir()
	buildOffline(t, root, cache).Exits(1).PrintsStderr("Mirrors drop old packages", "KEPT=DIR")
	buildOffline(t, root, cache, "FOR=sgx").Exits(2).PrintsStderr("want snp, tdx or azure")

	name := filepath.Base(fixture.Find(t, first, "../kept/linux-image-*")[0])
	const pool = "debian-security/pool/updates/main/l/linux-6.12"
	mirror := fixture.Tree(t, t.TempDir(), map[string]string{pool + "/" + name: "another kernel"})
	buildOffline(t, root, cache, "MIRROR=file://"+mirror).Exits(1).PrintsStderr("has another file")
	buildOffline(t, root, cache, "KEPT="+filepath.Join(mirror, pool)).Exits(1).
		PrintsStderr("is not the pinned package")
}

func TestTheLaunchDigestIsThatOfSevSnpMeasure(t *testing.T) {
	dir, m := vmImage(t, image.SNP)
	const venv = ".cache/sev-snp-measure"
	buildOutput(t, fixture.Root(t), "bash", "-ec",
		". tests/run/common; python_env "+venv+" --no-deps sev-snp-measure==0.0.13")
	tool := filepath.Join(fixture.Root(t), venv, "bin/sev-snp-measure")
	if _, err := os.Stat(tool); err != nil {
		fixture.Missing(t, "sev-snp-measure")
	}
	buildRun(t, dir, tool, "--mode", "snp", "--vcpus", "1", "--vcpu-type", "EPYC-v4",
		"--ovmf", image.FirmwareFile, "--kernel", image.KernelFile, "--initrd", image.InitrdFile,
		"--append", string(fixture.File(t, dir, image.CommandLineFile))).PrintsOnly(m.Measurement + "\n")
}

func TestOtherProgramsReadTheDisks(t *testing.T) {
	azure, m := vmImage(t, image.Azure)
	dir := t.TempDir()
	var info struct {
		Size int64 `json:"virtual-size"`
	}
	buildRun(t, azure, "qemu-img", "info", "--output=json", "-f", "vpc", image.VHDFile).Decode(&info)
	fixture.Equal(t, info.Size, 1<<30)
	buildOutput(t, dir, "mcopy", "-i", filepath.Join(azure, image.VHDFile)+"@@1M",
		"::EFI/BOOT/BOOTX64.EFI", "program")
	fixture.Equal(t, buildDigest(t, dir, "program"), m.Outputs[image.UnifiedFile])
	program := fixture.Must(pe.NewFile(bytes.NewReader(fixture.File(t, dir, "program"))))(t)
	line := program.Section(".cmdline")
	fixture.Equal(t, string(fixture.Must(line.Data())(t)[:line.VirtualSize]), m.CommandLine)

	buildImage(t, "--for", "tdx", "--ram", "16GB", "--out", dir).Exits(0).
		Prints("mrtd", "rtmr0", "proposal.json", "one processor and 16384MB")
	buildRun(t, dir, *concordatFlag, "image", "run", ".", "data.img", "--dry-run").Prints("-m 16384")
	buildRun(t, dir, "tar", "-xzvf", image.GoogleFile).Exits(0).PrintsOnly("disk.raw\n")
	buildOutput(t, dir, "qemu-img", "compare", "-f", "raw", "-F", "raw", "disk.raw", image.DiskFile)
	fixture.Equal(t, buildDigest(t, dir, "disk.raw"),
		fixture.Must(image.ReadManifest(dir))(t).Outputs[image.DiskFile])
}

func TestTDXIsMeasuredLikeARecordedMachine(t *testing.T) {
	vmImage(t, image.SNP)
	quote := fixture.Read(t, "clouds/google-tdx-collateral/td-quote.bin")
	like := fixture.Save(t, "self.json", fixture.Encode(t, map[string][]byte{"raw": quote}))
	var got struct {
		Proposal string
		Manifest image.Manifest
	}
	buildImage(t, "--for", "tdx", "--like", like, "--out", t.TempDir(), "--output", "json").
		Exits(0).Decode(&got)
	td := fixture.Must(dcap.ParseQuote(quote))(t).TD
	for _, i := range []int{1, 2} {
		register := got.Manifest.Registers[fmt.Sprint("rtmr", i)]
		td.RTMR[i] = [48]byte(fixture.Must(hex.DecodeString(register))(t))
	}
	fixture.Contains(t, fixture.File(t, got.Proposal), `"code_id": "`+dcap.Measure(td))
	buildImage(t, "--for", "tdx", "--like", like).Exits(0).
		Prints("mrtd differs: copied", "You trust", "rtmr1 differs", "rtmr3 is as predicted")

	out, unmeasured := t.TempDir(), fixture.Read(t, "clouds/azure-tdx-2026/td-quote.bin")
	buildImage(t, "--for", "tdx", "--like", fixture.Save(t, "quote", unmeasured), "--out", out).
		Exits(cmdutil.ExitError).PrintsStderr("rtmr0 is zero, so it measures nothing")
	fixture.Equal(t, len(fixture.Must(os.ReadDir(out))(t)), 0)
}

func TestWhatIsNotANodeOrAQuoteIsRefused(t *testing.T) {
	dir, _ := vmImage(t, image.SNP)
	manifest := filepath.Join(dir, image.ManifestFile)
	for want, args := range map[string][]string{
		"build your application with -tags nodeonly": {"--program", *concordatFlag},
		"cannot be a machine's first process":        {"--program", manifest},
		"has no quote of a TDX machine":              {"--like", manifest},
	} {
		buildImage(t, append(args, "--for", "tdx")...).Exits(cmdutil.ExitError).PrintsStderr(want)
	}
}

func TestDriversComeAfterThoseThatTheyNeed(t *testing.T) {
	vmImage(t, image.SNP)
	depends := regexp.MustCompile(`\x00depends=([\w,-]*)\x00`)
	plain := strings.NewReplacer("-", "_").Replace
	for _, place := range []string{guest.SNP, guest.TDX, guest.Azure} {
		loaded := []string{""}
		for _, name := range guest.Drivers(place) {
			code := buildOutput(t, buildCached("inputs/modules"), "xz", "-dc", name+".ko.xz")
			for needed := range strings.SplitSeq(depends.FindStringSubmatch(code)[1], ",") {
				if !slices.Contains(loaded, plain(needed)) {
					t.Errorf("%s: %s needs %s before it", place, name, needed)
				}
			}
			loaded = append(loaded, plain(name))
		}
	}
}
