package standin

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"concordat/node/tools/enclave/sgxmanifest"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// standIns are EGo's programs. This executable is each of them when it is called by that name.
var standIns = map[string]func(args []string) error{
	"ego": standInTool, "ego-go": standInCompiler, "ego-host": standInLoader,
}

// Main is service.Main for tests that use the stand-in.
func Main(m *testing.M, programs ...func()) {
	if run := standIns[filepath.Base(os.Args[0])]; run != nil { // also without any variables
		Exit(run(os.Args[1:]))
	}
	service.Main(m, programs...)
}

// Exit ends a program that the test's executable stands in for.
func Exit(err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", os.Args[0], err)
		os.Exit(1)
	}
	os.Exit(0)
}

// Install returns the folder bin of an installation like EGo's.
func Install(t testing.TB) string {
	t.Helper()
	prefix := t.TempDir()
	bin, share := filepath.Join(prefix, "bin"), filepath.Join(prefix, "share")
	fixture.Check(t, errors.Join(os.Mkdir(bin, 0o755), os.Mkdir(share, 0o755),
		os.WriteFile(filepath.Join(share, "ego-enclave"), nil, 0o644),
		// The installation is found by following links from ego, so that one is no link.
		os.WriteFile(filepath.Join(bin, "ego"),
			fmt.Appendf(nil, "#!/usr/bin/env bash\nexec -a ego %q \"$@\"\n", service.Binary(t)), 0o755),
		os.Symlink(service.Binary(t), filepath.Join(bin, "ego-go")),
		os.Symlink(service.Binary(t), filepath.Join(bin, "ego-host"))))
	return bin
}

// readManifest returns the manifest with which a program was signed.
func readManifest(program string) (*sgxmanifest.Manifest, error) {
	text, err := os.ReadFile(program)
	if err != nil {
		return nil, err
	}
	_, signed, _ := bytes.Cut(text, []byte(manifestMark))
	return sgxmanifest.Parse(signed)
}

// standInTool signs nothing, but needs the files that `ego` needs, and measures them.
func standInTool(args []string) error {
	fmt.Fprintln(os.Stderr, "2026/01/02 03:04:05 INFO EGo version=1.11.1 git_commit=0000000")
	switch args[0] {
	case "--help":
		return nil
	case "run":
		return runLoader(args[1], args[2:])
	case "sign":
		return appendManifest(args[1])
	}
	program, err := os.ReadFile(args[1])
	fmt.Printf("%x\n", sha256.Sum256(program))
	return err
}

// runLoader starts the loader as a child, as `ego run` does.
func runLoader(program string, args []string) error {
	cmd := exec.Command("ego-host", append([]string{"ego-enclave:" + program}, args...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// manifestMark is before the manifest at the end of a signed program.
const manifestMark = "\x00the manifest follows\x00"

// appendManifest puts a manifest and the files that it names into its program.
func appendManifest(name string) error {
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	m, err := sgxmanifest.Parse(text)
	if err != nil {
		return err
	}
	var files []byte
	for _, f := range m.Files {
		content, err := os.ReadFile(f.Source)
		if err != nil {
			return err
		}
		files = append(files, content...)
	}
	return appendToFile(m.Exe, slices.Concat(files, []byte(manifestMark), text))
}

func appendToFile(name string, data []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	return errors.Join(fixture.Err(f.Write(data)), f.Close())
}

// standInCompiler builds with the ordinary Go, without cgo and without GOEXPERIMENT: either would
// compile all dependencies once more. Without cgo a node never believes that it is under EGo, so an
// overlay changes that one answer. Settings that would change EGo's program change this one too.
func standInCompiler(args []string) error {
	if !slices.Contains(strings.Split(os.Getenv("GOEXPERIMENT"), ","), "preemptibleloops") {
		return errors.New("an enclave needs GOEXPERIMENT=preemptibleloops")
	}
	cmd := exec.Command("go", args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if args[0] != "build" {
		return cmd.Run()
	}
	program := args[slices.Index(args, "-o")+1]
	overlay, err := writeOverlay(filepath.Dir(program))
	if err != nil {
		return err
	}
	settings, err := exec.Command("go", "env", "CC", "CGO_CFLAGS", "CGO_LDFLAGS", "GOFLAGS",
		"GOTOOLCHAIN").Output()
	cached, errFlags := exec.Command("bash", "tests/run/goflags").Output() // as the tests were built
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOEXPERIMENT=",
		"GOFLAGS="+strings.TrimSpace(string(cached))+" -overlay="+overlay)
	return errors.Join(err, errFlags, cmd.Run(), appendToFile(program, settings))
}

// writeOverlay writes an overlay for `go build` in which device.UnderEGo is true.
func writeOverlay(dir string) (name string, err error) {
	const answer = "func UnderEGo() bool { return "
	source, err := filepath.Abs("node/attest/device/without.go")
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(source)
	if err != nil || !strings.Contains(string(text), answer+"false") {
		return "", errors.Join(err, fmt.Errorf("%s lacks %q", source, answer+"false"))
	}
	changed, name := filepath.Join(dir, "without.go"), filepath.Join(dir, "overlay.json")
	return name, errors.Join(
		os.WriteFile(changed, []byte(strings.Replace(string(text), answer+"false", answer+"true", 1)), 0o644),
		os.WriteFile(name, fmt.Appendf(nil, `{"Replace": {%q: %q}}`, source, changed), 0o644))
}

// standInLoader runs RUNTIME:PROGRAM under the filter, in the folder and with the variables of its
// manifest. Unlike EGo it hides no files.
func standInLoader(args []string) error {
	_, program, _ := strings.Cut(args[0], ":")
	program, errPath := filepath.Abs(program)
	m, err := readManifest(program)
	if err != nil || errPath != nil {
		return errors.Join(errPath, err)
	}
	var env []string
	for _, e := range m.Env {
		env = append(env, e.Name+"="+e.Value)
	}
	// EGo's loader ignores it too. The node cannot, since its own rt_sigaction has no effect.
	signal.Ignore(syscall.SIGPIPE)
	if err := errors.Join(os.Chdir(m.Mounts[0].Source), InstallFilter()); err != nil {
		return err
	}
	return syscall.Exec(program, append([]string{program}, args[1:]...), env)
}
