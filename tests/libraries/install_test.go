//go:build integration

package libraries

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/watchdog"
)

var installers = map[string]func(*testing.T) []*program{
	"go": installGo, "python": installPython, "typescript": installTypeScript,
}

// install copies a folder out of the checkout, and runs a script in the copy.
func install(t *testing.T, folder, script string) (dir string) {
	dir = t.TempDir()
	fixture.Check(t, os.CopyFS(dir, os.DirFS(folder)))
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "ROOT="+fixture.Root(t), "PYTHON="+*python)
	out, err := cmd.CombinedOutput()
	fixture.Check(t, err, string(out))
	watchdog.Progress()
	return dir
}

func installGo(t *testing.T) []*program {
	dir := install(t, "testdata/go", `cp "$ROOT"/go.{mod,sum} .
		go mod edit -module teller -require concordat@v0.0.0 -replace "concordat=$ROOT"
		go build -ldflags=-s -o bin/ ./...`)
	return []*program{{name: "go", policy: "user_cert", dir: dir, args: []string{"bin/teller"}}}
}

func installPython(t *testing.T) []*program {
	dir := install(t, "python", `"$ROOT/node/client/python/pack" "$PWD"
		"$PYTHON" -m venv --without-pip venv
		"$PYTHON" -m pip --python venv install --no-compile concordat-*.whl gunicorn==27.0.1 \
			--constraint "$ROOT/node/client/python/tests/requirements.txt"`)
	teller := func(name, policy, mode string) *program {
		args := []string{"venv/bin/python", "-I", "teller.py", mode}
		return &program{name: name, policy: policy, dir: dir, args: args}
	}
	return []*program{
		teller("python", "user_cert", "sync"),
		teller("python-signed", "user_cose_sign1", "sync"),
		teller("python-async", "jwt", "async"),
		{name: "gunicorn", policy: "user_cert", dir: dir, args: []string{"venv/bin/python", "-I", "gateway.py"}},
	}
}

// runPythonExample runs the first example of the README where the wheel is installed.
func runPythonExample(t *testing.T, dir string, c config) {
	readme := fixture.File(t, fixture.Root(t), "node/client/python/README.md")
	_, example, _ := strings.Cut(string(readme), "```python\n")
	example, _, _ = strings.Cut(example, "```")
	if _, body, _ := strings.Cut(example, "\n\n"); strings.Count(body, "\n") > 5 {
		t.Errorf("the example has more than five lines:\n%s", body)
	}
	example = strings.NewReplacer("https://127.0.0.1:8000", c.URLs[0], "ca_cert.pem", c.CA,
		"user0_cert.pem", c.Cert, "user0_privk.pem", c.Key).Replace(example)
	out, err := exec.CommandContext(t.Context(), dir+"/venv/bin/python", "-Ic", example).CombinedOutput()
	fixture.Check(t, err, string(out))
	fixture.Contains(t, out, "204 ")
}

func installTypeScript(t *testing.T) []*program {
	dir := install(t, "typescript", `cp "$(bash "$ROOT/tests/run/typescript-package")" .
		npm install --prefix . --prefer-offline --no-audit --no-fund --ignore-scripts ./concordat-*.tgz`)
	return []*program{
		{name: "node", policy: "user_cert", dir: dir, args: []string{"node", "node.mjs"}},
		{name: "node-signed", policy: "user_cose_sign1", dir: dir, args: []string{"node", "node.mjs"}},
		{name: "chromium", policy: "jwt", dir: dir, args: []string{"node", "chromium.mjs"}},
	}
}
