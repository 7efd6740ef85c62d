//go:build integration

// Package release rehearses `make release` in a scratch clone.
package release

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// clone is a scratch clone, with a bare repository as its origin.
type clone struct {
	*testing.T
	dir string
}

func (c clone) try(script string) (string, error) {
	cmd := exec.CommandContext(c.Context(), "bash", "-eo", "pipefail", "-c", script)
	cmd.Dir = c.dir
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "STAGE_TABLE=", "ALLOW_SKIP=", "ROOT="+fixture.Root(c))
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (c clone) run(script string) string {
	c.Helper()
	out, err := c.try(script)
	fixture.NoError(c, err, script, out)
	return out
}

// newClone commits this working copy, with a text of a file of the constitution that no release
// has had.
func newClone(t *testing.T) clone {
	c := clone{t, t.TempDir()}
	c.run(`git clone --quiet --bare "$ROOT" origin && git -C origin tag | xargs -r git -C origin tag --delete
		git clone --quiet origin work && cd work
		git config user.name a && git config user.email a@example.com && git config commit.gpgsign false
		git switch --quiet --create rehearsal
		git --work-tree="$ROOT" add --all && git commit --quiet --allow-empty -m copy && git reset --quiet --hard
		printf '// This line is new.\n' >> governance/constitution/js/readers.js
		git commit --quiet --all -m news`)
	c.dir = filepath.Join(c.dir, "work")
	return c
}

// passAllStages runs make test-all with a table that has each stage already, so that none runs.
func (c clone) passAllStages() {
	c.run(`table=$(mktemp); trap 'rm "$table"' EXIT
		awk '/^[a-z]/ { print $1, "ok", $2, $2 }' tests/run/times.txt > "$table"
		STAGE_TABLE=$table make test-all`)
}

func TestARelease(t *testing.T) {
	c := newClone(t)
	version := strings.TrimSuffix(c.run("node/deploy/version"), "-dev")
	var major, minor int
	fixture.Must(fmt.Sscanf(version, "%d.%d", &major, &minor))(t)
	next := fmt.Sprintf("%d.%d.0-dev", major, minor+1)
	release, start := "make release VERSION="+version+" PLATFORMS=", c.run("git rev-parse HEAD")

	out, err := c.try(release)
	fixture.Fails(t, err, "exit status 2")
	fixture.Contains(t, out, "has not passed make test-all")
	c.passAllStages()
	out, err = c.try(release + "linux/unknown")
	fixture.Fails(t, err, "exit status 2")
	fixture.Contains(t, out, "it failed, and your branch is as it was")
	fixture.Equal(t, c.run("git rev-parse HEAD; git status --porcelain; git worktree list | sed 1d"), start)

	out = c.run(release + "linux/" + runtime.GOARCH)
	released := c.run("git rev-parse HEAD^")
	fixture.Equal(t, c.run("git rev-parse HEAD^^; git status --porcelain; git tag --list v"+version), start)
	fixture.Equal(t, c.run("node/deploy/version"), next)
	fixture.Equal(t, c.run("tail -n 1 tests/revision/releases.txt"), version+" "+released)
	c.checkPackages(version, released)
	c.checkPrintedCommands(out, version, released)
	c.checkNextVersion(version)
}

func (c clone) checkPackages(version, commit string) {
	fixture.Contains(c, c.run("cd dist && sha256sum --check SHA256SUMS"), ".deb: OK", ".rpm: OK",
		"concordat-"+version+"-py3-none-any.whl: OK", "concordat-"+version+".tgz: OK")
	printed := c.run("tar -xzf dist/*.tar.gz -C .cache && .cache/concordat-*/bin/concordat version")
	fixture.Contains(c, printed, "concordat "+version+"\n", commit[:12])
}

// checkPrintedCommands runs them, with a stand-in for gh that lists the files to upload.
func (c clone) checkPrintedCommands(out, version, commit string) {
	commands := regexp.MustCompile(`(?m)^  (git|gh) .*`).FindAllString(out, -1)
	uploaded := c.run(`gh() { ls "${@:7}"; }` + "\n" + strings.Join(commands, "\n"))
	fixture.Contains(c, uploaded, "dist/SHA256SUMS", ".deb", ".whl")
	fixture.Equal(c, c.run("git -C ../origin rev-parse v"+version+"^{commit}"), commit)
}

// checkNextVersion demands that only the second commit makes the release the oldest peer, and that
// it has the release's constitution and a recording of its stored data.
func (c clone) checkNextVersion(version string) {
	const oldestPeer = "git grep -h '^const OldestPeer = ' %s -- governance/features"
	peerAt := func(commit string) string { return c.run(fmt.Sprintf(oldestPeer, commit)) }
	fixture.Equal(c, peerAt("HEAD"), `const OldestPeer = "`+version+`"`)
	fixture.Equal(c, peerAt("HEAD^"), peerAt("HEAD^^"))
	fixture.Contains(c, c.run("cat governance/constitution/releasedfiles.go"), `{"`+version+`", "readers.js"`)
	fixture.Contains(c, c.run("git show HEAD:tests/vectors/stored/testdata/"+version+".tar.xz | tar -tJ"),
		"alice/node/ledger/", "backup/")
	c.run("tests/run/gotest -tags= ./tests/lint ./governance/constitution " +
		"-run 'Release|OneVersion|AgreeWithTheTable'")
}
