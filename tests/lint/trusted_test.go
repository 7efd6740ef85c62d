package lint

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const (
	trustedFile   = "testdata/trusted.txt"
	trustedHeader = `# All that is compiled into concordat-node for linux/amd64.
# Of Go's standard library it has the packages that the others import.
# "enclave" marks what only the build for EGo has, and "ordinary" what only the other one has.
# Write it again with: go test ./tests/lint -run TestTrustedCodeIsListed -update
`
	nodeProgram    = "./node/cmd/concordat-node"
	nodeOnlySample = "./tests/apps/goloans/cmd/loans"
)

// buildMode is a way to build a program.
type buildMode struct{ tags, cgo string }

func (m buildMode) nodeOnly() buildMode {
	return buildMode{strings.Trim(m.tags+",nodeonly", ","), m.cgo}
}

var (
	ordinaryBuild = buildMode{cgo: "0"}
	enclaveBuild  = buildMode{tags: "ego,pebblegozstd", cgo: "1"}
)

// linkedPackage is a package in the output of `go list -deps -json`.
type linkedPackage struct {
	ImportPath           string
	Standard             bool
	Imports              []string
	CgoFiles, EmbedFiles []string
	Module               *struct{ Path, Version string }
}

// linkedPackages returns all packages of a program.
func linkedPackages(t *testing.T, mode buildMode, program string) []linkedPackage {
	t.Helper()
	cmd := exec.Command("go", "list", "-deps", "-tags", mode.tags,
		"-json=ImportPath,Standard,Imports,CgoFiles,EmbedFiles,Module", program)
	cmd.Dir, cmd.Stderr = fixture.Root(t), os.Stderr
	cmd.Env = append(os.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED="+mode.cgo)
	d := json.NewDecoder(strings.NewReader(string(fixture.Must(cmd.Output())(t, "go list"))))
	var all []linkedPackage
	for {
		var p linkedPackage
		err := d.Decode(&p)
		if errors.Is(err, io.EOF) {
			return all
		}
		fixture.Check(t, err)
		all = append(all, p)
	}
}

// trustedLines names the modules, packages and embedded files of one build of concordat-node. It
// leaves out the standard packages that only other standard packages import, because they change
// with the compiler and not with a commit.
func trustedLines(t *testing.T, mode buildMode) (lines []string) {
	mode = mode.nodeOnly()
	isStandard := map[string]bool{}
	for _, p := range linkedPackages(t, mode, nodeProgram) { // each after those that it imports
		isStandard[p.ImportPath] = p.Standard
		if p.Standard {
			continue
		}
		for _, imported := range p.Imports {
			if isStandard[imported] {
				lines = append(lines, "package "+imported)
			}
		}
		lines = append(lines, "package "+p.ImportPath)
		for _, file := range p.EmbedFiles {
			lines = append(lines, "file "+p.ImportPath+"/"+file)
		}
		if p.Module.Version != "" {
			lines = append(lines, fmt.Sprintf("module %s %s", p.Module.Path, p.Module.Version))
		}
	}
	return lines
}

// Members vote for this code with a measurement, so each addition to it must show in a review.
func TestTrustedCodeIsListed(t *testing.T) {
	ordinary, enclave := trustedLines(t, ordinaryBuild), trustedLines(t, enclaveBuild)
	now := slices.Compact(slices.Sorted(slices.Values(slices.Concat(ordinary, enclave))))
	for i, line := range now {
		if !slices.Contains(ordinary, line) {
			now[i] += " enclave"
		} else if !slices.Contains(enclave, line) {
			now[i] += " ordinary"
		}
	}
	if *update {
		text := trustedHeader + strings.Join(now, "\n") + "\n"
		fixture.Check(t, os.WriteFile(trustedFile, []byte(text), 0o644))
	}
	text := strings.TrimPrefix(string(fixture.File(t, trustedFile)), trustedHeader)
	listed := strings.Split(strings.TrimSpace(text), "\n")
	const remedy = "if that is meant, run this test with -update"
	for _, line := range missingFrom(listed, now) {
		t.Errorf("concordat-node has a new %s: %s", line, remedy)
	}
	for _, line := range missingFrom(now, listed) {
		t.Errorf("concordat-node no longer has the %s: %s", line, remedy)
	}
}

func missingFrom(list, wanted []string) []string {
	return slices.DeleteFunc(slices.Clone(wanted), func(s string) bool {
		return slices.Contains(list, s)
	})
}

// toolPackages are folders that a node does not need. Those outside node/tools have released import
// paths, or belong to one that has.
var toolPackages = []string{
	"node/tools", "node/client", "node/attest/pin", "ledger/audit", "governance/history",
	"github.com/spf13/cobra", "github.com/spf13/pflag", "github.com/minio/minio-go",
}

// toolsIn returns the folders of toolPackages that a program reaches.
func toolsIn(linked []linkedPackage) []string {
	return slices.DeleteFunc(slices.Clone(toolPackages), func(tool string) bool {
		return !slices.ContainsFunc(linked, func(p linkedPackage) bool {
			return in(p.ImportPath, tool)
		})
	})
}

func TestNodeOnlyProgramsHaveNoTools(t *testing.T) {
	fixture.SlicesEqual(t, toolsIn(linkedPackages(t, ordinaryBuild, nodeOnlySample)), toolPackages,
		"the tools of a program that has them all")
	for _, mode := range []buildMode{ordinaryBuild, enclaveBuild} {
		for _, program := range []string{nodeProgram, nodeOnlySample} {
			tagged := mode.nodeOnly()
			if tools := toolsIn(linkedPackages(t, tagged, program)); len(tools) > 0 {
				t.Errorf("%s with the tags %q has %v", program, tagged.tags, tools)
			}
		}
	}
}

// It would lack the built-in applications, or have the tools.
func TestTheNodeProgramDoesNotBuildWithoutItsTag(t *testing.T) {
	build := exec.Command("go", "build", "-o", t.TempDir(), nodeProgram)
	build.Dir = fixture.Root(t)
	out, err := build.CombinedOutput()
	fixture.Fails(t, err, "exit status")
	fixture.Contains(t, out, "build constraints exclude all Go files")
}

// EGo has only a part of the C library, and refuses to sign a program that needs more. So a further
// package with cgo has to be tried under EGo before it is added here.
func TestPackagesWithCgoInTheEnclave(t *testing.T) {
	want := []string{
		"github.com/cockroachdb/pebble/v2/internal/manual",
		"github.com/edgelesssys/ego/enclave", "github.com/edgelesssys/ego/internal/attestation",
		"net", "runtime/cgo",
	}
	var got []string
	for _, p := range linkedPackages(t, enclaveBuild.nodeOnly(), nodeProgram) {
		if len(p.CgoFiles) > 0 {
			got = append(got, p.ImportPath)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("the packages with cgo are\n%q, want\n%q", got, want)
	}
}
