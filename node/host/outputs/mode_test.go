package outputs

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// chmodFails is a file system whose files cannot change their mode.
type chmodFails struct {
	chunk.FS
	err error
}

type chmodFailsFile struct {
	chunk.File
	err error
}

func (c chmodFails) Create(name string) (chunk.File, error) {
	f, err := c.FS.Create(name)
	return chmodFailsFile{f, c.err}, err
}

func (f chmodFailsFile) Chmod(os.FileMode) error { return &os.PathError{Op: "chmod", Err: f.err} }

// EGo answers fchmod with ENOSYS. Any other failure still counts.
func TestASystemWithoutModes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "nodecert.pem")
	fixture.Check(t, Write(chmodFails{chunk.OS, syscall.ENOSYS}, path, []byte("one"), ReadableMode))
	fixture.Fails(t, Write(chmodFails{chunk.OS, syscall.EIO}, path, []byte("two"), ReadableMode),
		syscall.EIO)
	fixture.Equal(t, string(fixture.File(t, path)), "one")
}

func TestCreateReadableIgnoresTheUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	f := fixture.Must(CreateReadable(t.TempDir(), "*.unfinished"))(t)
	defer f.Close()
	fixture.Equal(t, fixture.Must(f.Stat())(t).Mode(), ReadableMode)
	fixture.Equal(t, filepath.Ext(f.Name()), ".unfinished")
}
