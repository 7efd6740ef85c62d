// Command rewrite makes a copy of the JavaScript engine for linux/amd64 that is confined to a
// region of memory, can be halted in every loop, and has keyed hashes. It prints the flag with
// which the Go command builds with it:
//
//	go build -trimpath $(go run concordat/js-apps/runtime/rewrite) .
//
// It writes to .cache/engine in the module of the working directory. Its optional argument is the
// platform of the build, such as linux/arm64; for another than linux/amd64 it prints nothing.
// With -masked it makes the form that enclaves need, and otherwise the faster wide one.
// js-apps/DESIGN.md says what is changed, and why all engines give the same results.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

const (
	engineModule = "modernc.org/libquickjs"
	// Programs record moduleDir, so it is the same in every checkout.
	outputDir = ".cache/engine"
	moduleDir = outputDir + "/libquickjs"
	// maxFileBytes bounds the engine's source and this program.
	maxFileBytes = 64 << 20
)

func main() {
	masked := flag.Bool("masked", false, "make the form for enclaves")
	flag.Parse()
	platform := runtime.GOOS + "/" + runtime.GOARCH
	if flag.NArg() > 0 {
		platform = flag.Arg(0)
	}
	if flag.NArg() > 1 || strings.Count(platform, "/") != 1 {
		fmt.Fprintln(os.Stderr, "usage: rewrite [-masked] [OS/ARCHITECTURE]")
		os.Exit(2)
	}
	if platform != "linux/amd64" {
		return
	}
	modfile, err := generate(*masked)
	if err != nil {
		fmt.Fprintln(os.Stderr, "rewrite:", err)
		os.Exit(1)
	}
	fmt.Println("-modfile=" + modfile)
}

// generate writes the module and a go.mod that uses it, whose relative path it returns.
func generate(masked bool) (string, error) {
	if err := checkNoWorkspace(); err != nil {
		return "", err
	}
	root, err := findModule("list", "-m", "-json")
	if err != nil {
		return "", err
	}
	engine, err := findModule("list", "-m", "-json", engineModule)
	if err == nil && engine == "" {
		engine, err = findModule("mod", "download", "-json", engineModule)
	}
	if err != nil {
		return "", err
	}
	suffix := ""
	if masked {
		suffix = "-masked"
	}
	if err := writeModule(engine, filepath.Join(root, moduleDir+suffix), masked); err != nil {
		return "", err
	}
	// Not go.mod: that would make the folder a module.
	modfile := filepath.Join(root, outputDir, "engine"+suffix+".mod")
	mod, errMod := readFile(filepath.Join(root, "go.mod"))
	sum, errSum := readFile(filepath.Join(root, "go.sum"))
	here, errHere := os.Getwd()
	if err := errors.Join(errMod, errSum, errHere); err != nil {
		return "", err
	}
	if err := errors.Join(writeFile(filepath.Join(root, outputDir, "engine"+suffix+".sum"), sum),
		writeFile(modfile, mod+"\nreplace "+engineModule+" => ./"+moduleDir+suffix+"\n")); err != nil {
		return "", err
	}
	return filepath.Rel(here, modfile)
}

// checkNoWorkspace fails below a go.work, where the Go command refuses -modfile.
func checkNoWorkspace() error {
	out, err := exec.Command("go", "env", "GOWORK").Output()
	if err != nil {
		return fmt.Errorf("go env: %w", err)
	}
	if file := strings.TrimSpace(string(out)); file != "" && file != "off" {
		return fmt.Errorf("the workspace %s allows only the plain engine: export GOWORK=off", file)
	}
	return nil
}

// findModule returns the folder of the module that a Go command describes.
func findModule(args ...string) (string, error) {
	cmd := exec.Command("go", args...) // go run puts its own Go first on PATH
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	var module struct{ Dir string }
	if err == nil {
		err = json.Unmarshal(out, &module)
	}
	if err != nil {
		return "", fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return module.Dir, nil
}

// writeModule rewrites the module in the folder from, unless the folder to has the result already.
func writeModule(from, to string, masked bool) error {
	stampFile := to + ".stamp"
	if old, err := readFile(stampFile); err == nil {
		if now, err := stamp(from, to); err == nil && now == old {
			return nil
		}
	}
	files := map[string]string{}
	for name := range inputs {
		text, err := readFile(filepath.Join(from, name))
		if err != nil {
			return err
		}
		files[name] = text
	}
	if err := rewriteModule(files, masked); err != nil {
		return err
	}
	for name, text := range files {
		if err := writeFile(filepath.Join(to, name), text); err != nil {
			return err
		}
	}
	now, err := stamp(from, to)
	if err != nil {
		return err
	}
	return writeFile(stampFile, now)
}

// stamp returns the digests of this program, its input and its output. It fails if the output has
// a further file, which the compiler would take too.
func stamp(from, to string) (string, error) {
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	present, err := filepath.Glob(filepath.Join(to, "[^.]*"))
	if err != nil || len(present) > len(inputs) {
		return "", fmt.Errorf("%s has foreign files: remove that folder", to)
	}
	files := []string{program}
	for _, name := range slices.Sorted(maps.Keys(inputs)) {
		files = append(files, filepath.Join(from, name), filepath.Join(to, name))
	}
	var lines strings.Builder
	for _, file := range files {
		text, err := readFile(file)
		if err != nil {
			return "", err
		}
		lines.WriteString(digest(text) + "\n")
	}
	return lines.String(), nil
}

func readFile(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFileBytes))
	if len(text) == maxFileBytes {
		return "", fmt.Errorf("%s is too large", name)
	}
	return string(text), err
}

// writeFile replaces a file at once, since other builds may be reading it.
func writeFile(name, text string) error {
	if old, err := readFile(name); err == nil && old == text {
		return nil
	}
	dir := filepath.Dir(name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	temporary := filepath.Join(dir, fmt.Sprint(".new", os.Getpid())) // Go ignores such names
	if err := os.WriteFile(temporary, []byte(text), 0o644); err != nil {
		return err
	}
	return os.Rename(temporary, name)
}
