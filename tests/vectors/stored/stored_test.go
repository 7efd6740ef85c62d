//go:build integration

package stored

import (
	"crypto/sha256"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/revision"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

func TestWhatEachReleaseStoredOpens(t *testing.T) {
	t.Parallel()
	for _, release := range revision.Releases()[1:] {
		t.Run(release.Version, func(t *testing.T) {
			t.Parallel()
			archive := filepath.Join("testdata", release.Version+".tar.xz")
			if _, err := os.Stat(archive); err != nil {
				t.Fatalf("%v: run tests/vectors/stored/record with that release's program", err)
			}
			openRecording(t, archive, release.Version)
		})
	}
}

// The next release must not be the first to find that the script fails.
func TestThisVersionCanBeRecorded(t *testing.T) {
	t.Parallel()
	archive := filepath.Join(t.TempDir(), "today.tar.xz")
	runTool(t, "bash", "record", service.Binary(t), archive)
	openRecording(t, archive, laterThanAll)
}

const laterThanAll = "999.0.0"

// openRecording gives each way to use a recording a copy of its own.
func openRecording(t *testing.T, archive, release string) {
	for name, use := range map[string]func(*recording){
		"files": (*recording).auditFiles, "disk": (*recording).recoverFromTheDisk,
		"backup": (*recording).recoverFromTheBackup,
	} {
		t.Run(name, func(t *testing.T) {
			r := &recording{t: t, Org: orgs.New(t, "alice")[0], release: release}
			runTool(t, "tar", "--extract", "--xz", "--no-same-owner", "--file", archive,
				"--directory", r.Path(".."))
			use(r)
		})
	}
}

func runTool(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", name, args[0], err, out)
	}
}

// recording is an unpacked archive. Its organisation runs today's program, at a new address.
type recording struct {
	*orgs.Org
	t       *testing.T
	release string
}

// isFrom reports whether a release is the recording's, or an earlier one.
func (r *recording) isFrom(release string) bool {
	return version.Compare("go"+r.release, "go"+release) >= 0
}

// run runs a command in the organisation's folder, which must succeed.
func (r *recording) run(parts ...string) fixture.CommandResult {
	r.t.Helper()
	result := r.try(parts...).Exits(0)
	if result.Code != 0 {
		r.t.FailNow()
	}
	return result
}

func (r *recording) try(parts ...string) fixture.CommandResult {
	r.t.Helper()
	return r.Run("concordat " + strings.Join(parts, " "))
}

// elsewhere returns the recording in an empty folder with an empty home, as on another machine.
func (r *recording) elsewhere() *recording {
	other := &recording{t: r.t, Org: r.On(r.t), release: r.release}
	other.Dir = r.t.TempDir()
	other.LoseHome()
	return other
}

// trust returns the flag with the certificate that clients have. 0.2.0 had no authority.
func (r *recording) trust() string {
	if r.isFrom("0.3.0") {
		return "--service-cert " + r.Path("ca_cert.pem")
	}
	return "--service-cert " + r.Path("service_cert.pem")
}

func (r *recording) url() string { return "--url https://" + r.Address }

// newCode returns the flag that admits today's program.
func (r *recording) newCode() string {
	return fmt.Sprintf("--new-code %x", sha256.Sum256(fixture.File(r.t, service.Binary(r.t))))
}

// check is a command, and a part of what it prints for the recordings from one release on.
type check struct{ since, line, prints string }

// expect runs the checks that apply to the recording, each with some further flags.
func (r *recording) expect(checks []check, flags ...string) {
	r.t.Helper()
	for _, c := range checks {
		if r.isFrom(c.since) {
			r.run(append([]string{c.line}, flags...)...).Prints(c.prints)
		}
	}
}
