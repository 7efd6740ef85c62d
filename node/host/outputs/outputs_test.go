package outputs_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"concordat/ledger/chunk"
	"concordat/node/host/outputs"
	"concordat/tests/fixture"
)

func installPIDFile(t *testing.T, path, text string) {
	t.Helper()
	fixture.Write(t, path, text)
}

// expectFiles checks that a folder has these files with these contents, and no others.
func expectFiles(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != len(want) {
		t.Errorf("%v, want %d files (%v)", entries, len(want), err)
	}
	for name, text := range want {
		if b, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(b) != text {
			t.Errorf("%s: %q %v, want %q", name, b, err, text)
		}
	}
}

func TestAFileReplacesAnother(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "cert.pem")
	installPIDFile(t, path, "a longer one")
	fixture.Check(t, outputs.Write(chunk.OS, path, []byte("new"), outputs.ReadableMode))
	expectFiles(t, dir, map[string]string{"cert.pem": "new"})
	if info, err := os.Stat(path); err != nil || info.Mode() != outputs.ReadableMode {
		t.Errorf("%v %v", info.Mode(), err)
	}
	fixture.Fails(t, outputs.Write(chunk.OS, dir, nil, 0), "", "a folder was replaced")
	expectFiles(t, dir, map[string]string{"cert.pem": "new"})
}

// TestNodesShareAFolder: each node writes its own certificate there.
func TestNodesShareAFolder(t *testing.T) {
	path := filepath.Join(t.TempDir(), "nodecert.pem")
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			if err := outputs.Write(chunk.OS, path, []byte("certificate"),
				outputs.ReadableMode); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	expectFiles(t, filepath.Dir(path), map[string]string{"nodecert.pem": "certificate"})
}

func TestReplacedFileIsPreserved(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "cert.pem")
	keep := func(want string) {
		t.Helper()
		if preserved, err := outputs.Preserve(path); err != nil || preserved != want {
			t.Errorf("%q %v, want %q", preserved, err, want)
		}
	}
	keep("")
	installPIDFile(t, path, "")
	keep("") // as after a power cut
	for _, service := range []string{"one", "two"} {
		fixture.Check(t, outputs.Write(chunk.OS, path, []byte(service), 0))
		keep(path + map[string]string{"one": ".1", "two": ".2"}[service])
	}
	expectFiles(t, dir, map[string]string{
		"cert.pem": "two", "cert.pem.1": "one", "cert.pem.2": "two",
	})
}

// An old file does not count, even if its id is that of a running process, such as this one.
func TestAPIDFileCountsWhileItsNodeRuns(t *testing.T) {
	self := strconv.Itoa(os.Getpid())
	for _, left := range []string{self, self + "\n", "1", "", "\x00\x00\x00"} {
		path := filepath.Join(t.TempDir(), "node.pid")
		installPIDFile(t, path, left)
		if err := outputs.CheckPIDFileFree(path); err != nil {
			t.Errorf("%q: %v", left, err)
		}
		p, err := outputs.WritePID(path)
		if err != nil {
			t.Errorf("%q: %v", left, err)
			continue
		}
		expectFiles(t, filepath.Dir(path), map[string]string{"node.pid": self})
		for _, err := range []error{
			outputs.CheckPIDFileFree(path), second(outputs.WritePID(path)),
		} {
			if !fixture.ErrorContains(err, "the node with PID "+self+" runs") {
				t.Errorf("beside a node that runs: %v", err)
			}
		}
		if err := p.Remove(); err != nil {
			t.Error(err)
		}
		expectFiles(t, filepath.Dir(path), nil)
	}
}

func second(_ *outputs.PIDFile, err error) error { return err }

func TestAFileThatIsNoPIDFileStays(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key.pem")
	for _, text := range []string{"-----BEGIN", "12 34", strings.Repeat("1", 33), "-1"} {
		installPIDFile(t, path, text)
		for _, err := range []error{
			outputs.CheckPIDFileFree(path), second(outputs.WritePID(path)),
		} {
			if !fixture.ErrorContains(err, "is no PID file") {
				t.Errorf("%q: %v", text, err)
			}
		}
		expectFiles(t, filepath.Dir(path), map[string]string{"key.pem": text})
	}
}

// The first node's file was removed, which stops a node in an enclave. Another node started before
// the first had ended.
func TestTheFileOfAnotherNodeStays(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node.pid")
	first := fixture.Must(outputs.WritePID(path))(t)
	fixture.Check(t, os.Remove(path))
	next := fixture.Must(outputs.WritePID(path))(t)
	if err := first.Remove(); err != nil {
		t.Error(err)
	}
	expectFiles(t, filepath.Dir(path), map[string]string{"node.pid": strconv.Itoa(os.Getpid())})
	if err := next.Remove(); err != nil {
		t.Error(err)
	}
	if err := (*outputs.PIDFile)(nil).Remove(); err != nil {
		t.Error(err)
	}
}

// TestOneOfManyStarts: of nodes that start at the same moment, at most one gets the file.
func TestOneOfManyStarts(t *testing.T) {
	for _, left := range []bool{false, true} {
		path := filepath.Join(t.TempDir(), "node.pid")
		if left {
			installPIDFile(t, path, "1")
		}
		var all sync.WaitGroup
		got := make(chan *outputs.PIDFile, 20)
		for range cap(got) {
			all.Go(func() {
				if p, err := outputs.WritePID(path); err == nil {
					got <- p
				}
			})
		}
		all.Wait()
		close(got)
		if len(got) > 1 || !left && len(got) == 0 {
			t.Errorf("%d nodes have the file", len(got))
		}
		for p := range got {
			if err := p.Remove(); err != nil {
				t.Error(err)
			}
		}
	}
}

// The second name of a file may be too long.
func TestUnpreservedFileIsNotRestored(t *testing.T) {
	path := filepath.Join(t.TempDir(), strings.Repeat("x", 254))
	fixture.Write(t, path, "another service")
	var f outputs.Files
	if _, err := f.PreserveServiceCert(path); err == nil {
		t.Fatal("a name of 256 bytes was given")
	}
	if err := f.Cleanup(false); err != nil {
		t.Errorf("the end adds an error: %v", err)
	}
}
