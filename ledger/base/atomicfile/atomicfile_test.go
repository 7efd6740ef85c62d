package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/iotest"

	"concordat/tests/fixture"
)

// requireOnlyFile checks the content of a file, and that nothing else is in its folder.
func requireOnlyFile(t *testing.T, path, content string) {
	t.Helper()
	fixture.Equal(t, string(fixture.Must(os.ReadFile(path))(t)), content)
	fixture.Equal(t, len(fixture.Must(os.ReadDir(filepath.Dir(path)))(t)), 1, "files in the folder")
}

func TestWriteReplacesContentAndMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for _, c := range []struct {
		content    string
		mode, want os.FileMode
	}{{"the first", 0, 0o600}, {"second", 0o666, 0o666}, {"", 0, 0o600}} {
		fixture.Check(t, Write(path, strings.NewReader(c.content), Options{Mode: c.mode}))
		requireOnlyFile(t, path, c.content)
		fixture.Equal(t, fixture.Must(os.Stat(path))(t).Mode(), c.want)
	}
}

func TestFailedWriteLeavesOnlyTheOldFile(t *testing.T) {
	path, errRead := filepath.Join(t.TempDir(), "file"), errors.New("the source failed")
	fixture.Write(t, path, "old")
	content := io.MultiReader(strings.NewReader("half"), iotest.ErrReader(errRead))
	fixture.Fails(t, Write(path, content, Options{}), errRead)
	requireOnlyFile(t, path, "old")
}

func TestFailedRenameRemovesTheTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	fixture.Check(t, os.Mkdir(filepath.Join(dir, "folder"), 0o755))
	err := Write(filepath.Join(dir, "folder"), strings.NewReader("new"), Options{})
	fixture.Fails(t, err, "rename")
	fixture.Equal(t, len(fixture.Must(os.ReadDir(dir))(t)), 1, "files in the folder")
}

// eofHook is an empty reader that calls a function when it is read.
type eofHook func()

func (f eofHook) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestUnfinishedContentIsOnlyInTheTemporaryFile(t *testing.T) {
	path, incoming := filepath.Join(t.TempDir(), "file"), t.TempDir()
	fixture.Write(t, path, "old")
	var unfinished []string
	content := io.MultiReader(strings.NewReader("new"), eofHook(func() {
		requireOnlyFile(t, path, "old")
		unfinished = fixture.Must(filepath.Glob(filepath.Join(incoming, "part-*")))(t)
	}))
	fixture.Check(t, Write(path, content, Options{TempDir: incoming, TempPattern: "part-*"}))
	fixture.Equal(t, len(unfinished), 1, "temporary files")
	requireOnlyFile(t, path, "new")
}

func TestKeepExistingLetsTheFirstWriterWin(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	seen := make([]string, 8)
	var writers sync.WaitGroup
	for i := range seen {
		writers.Go(func() {
			content := strings.NewReader(strings.Repeat("k", i+1))
			fixture.NoError(t, Write(path, content, Options{KeepExisting: true}))
			key, err := os.ReadFile(path)
			fixture.NoError(t, err)
			seen[i] = string(key)
		})
	}
	writers.Wait()
	for _, key := range seen {
		requireOnlyFile(t, path, key)
	}
}

func TestFailuresOfTheDiskAreNotTakenForUnsupportedSync(t *testing.T) {
	for errno, want := range map[syscall.Errno]bool{
		syscall.EINVAL: true, syscall.ENOTSUP: true, syscall.EACCES: true,
		syscall.EIO: false, syscall.ENOSPC: false, syscall.ENOENT: false,
	} {
		fixture.Equal(t, IsDirSyncUnsupported(&os.PathError{Op: "sync", Err: errno}), want, errno)
	}
	fixture.Fails(t, SyncDir(filepath.Join(t.TempDir(), "missing")), os.ErrNotExist)
}
