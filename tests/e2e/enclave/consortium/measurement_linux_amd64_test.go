//go:build integration

package consortium

import (
	"crypto/x509"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/node/tools/develop/sandbox"
	"concordat/node/tools/enclave/sgxmanifest"
	"concordat/tests/e2e/enclave/standin"
	"concordat/tests/fixture"
)

// checkOneMeasurement builds as other members do, and compares with the first build.
func checkOneMeasurement(t *testing.T, e *sandbox.Enclave) {
	first := filepath.Dir(e.Program)
	build := func(size string, env ...string) (string, error) {
		env = append(env, "OUT="+t.TempDir(), "AGAINST="+filepath.Join(first, "build.json"))
		text, err := standin.Script(t, env, "tests/run/enclave", size).CombinedOutput()
		return string(text), err
	}
	settings := fixture.Must(exec.Command("go", "env", "GOPROXY", "GOMODCACHE", "GOCACHE").Output())(t)
	own := strings.Split(string(settings), "\n")
	text, err := build("small", "CGO_CFLAGS=-O0", "CC=cc", "GOFLAGS=-ldflags=-s",
		"GOPROXY="+own[0], "GOMODCACHE="+own[1], "GOCACHE="+own[2],
		"GOENV="+fixture.Save(t, "env", "CGO_LDFLAGS=-Wl,-z,now\n"))
	fixture.Check(t, err, text)
	fixture.Contains(t, text, "The other enclave is identical to your build.")

	text, err = build("medium")
	fixture.Fails(t, err, "exit status 4", text)
	differing := regexp.MustCompile(`"(.*)" is different`).FindAllString(text, -1)
	fixture.Equal(t, strings.Join(differing, ", "),
		`"manifest" is different, "measurement" is different`)

	m := fixture.Must(sgxmanifest.Parse(fixture.File(t, first, "enclave.json")))(t)
	for _, f := range m.Files {
		fixture.Equal(t, filepath.IsLocal(f.Source), true, f.Source, "is the builder's")
	}
	roots := fixture.File(t, first, "roots.pem")
	fixture.Equal(t, x509.NewCertPool().AppendCertsFromPEM(roots), true)
}
