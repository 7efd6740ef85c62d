package banking

import (
	"flag"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/tests/fixture"
)

func TestBundle(t *testing.T) {
	b := fixture.Must(bundle.Read(App()))(t)
	if len(b.Modules) != 1 || b.Modules[0].Name != "banking.js" {
		t.Errorf("modules %v", b.Modules)
	}
	fromDisk, err := bundle.Build(".")
	if err != nil || fromDisk.Hash() != b.Hash() {
		t.Errorf("the embedded application differs from the folder: %v", err)
	}
}

// TestExports: every endpoint's module exports its function.
func TestExports(t *testing.T) {
	source := fixture.File(t, "src/banking.js")
	metadata := fixture.File(t, "app.json")
	list := regexp.MustCompile(`(?s)export \{(.*)\}`).FindSubmatch(source)
	if list == nil {
		t.Fatal("no export list")
	}
	exported := map[string]bool{}
	for _, name := range regexp.MustCompile(`\w+`).FindAllString(string(list[1]), -1) {
		exported[name] = true
	}
	for _, m := range regexp.MustCompile(`"js_function": "(\w+)"`).FindAllStringSubmatch(string(metadata), -1) {
		if !exported[m[1]] {
			t.Errorf("%s is not exported", m[1])
		}
	}
}

var typescript = flag.Bool("typescript", false, "build and test the sources; needs npm ci here")

// npmTool returns a pinned tool, which `npm ci` installs.
func npmTool(t *testing.T, name string) string {
	t.Helper()
	if !*typescript {
		t.Skip("make npm runs this, with -typescript")
	}
	return fixture.Must(filepath.Abs(filepath.Join("node_modules", ".bin", name)))(t)
}

// Building the sources gives the checked-in bundle.
func TestBuildIsReproducible(t *testing.T) {
	out := filepath.Join(t.TempDir(), "banking.js")
	cmd := exec.Command(npmTool(t, "esbuild"),
		"ts/main.ts", "--bundle", "--format=esm", "--target=es2022",
		"--charset=utf8", "--outfile="+out)
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	built := fixture.File(t, out)
	checkedIn := fixture.File(t, "src/banking.js")
	if string(built) != string(checkedIn) {
		t.Error("src/banking.js is stale: run npm run build")
	}
}

func TestTypes(t *testing.T) {
	if text, err := exec.Command(npmTool(t, "tsc"), "--noEmit").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, text)
	}
}

// Runs the application's own unit tests on a ledger in memory.
func TestUnits(t *testing.T) {
	out := filepath.Join(t.TempDir(), "banking.test.mjs")
	build := exec.Command(npmTool(t, "esbuild"),
		"test/banking.test.ts", "--bundle", "--format=esm", "--platform=node",
		"--target=node26", "--outfile="+out)
	if text, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	if text, err := exec.Command("node", "--test", out).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, text)
	}
}
