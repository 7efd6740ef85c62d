package virtual_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/tests/fixture"
)

func TestWhoHasTheKeyFileUnseals(t *testing.T) {
	path := filepath.Join(t.TempDir(), "machine.key")
	open := func(path string) attest.Sealer {
		t.Helper()
		return fixture.Must(virtual.NewSealer(path, rand.Reader))(t)
	}
	box := fixture.Must(open(path).Seal([]byte("ledger secret"), []byte("7")))(t)
	if data, err := open(path).Unseal(box, []byte("7")); err != nil ||
		!bytes.Equal(data, []byte("ledger secret")) {
		t.Errorf("a later process reads %q, %v", data, err)
	}
	if _, err := open(path+"2").Unseal(box, []byte("7")); !errors.Is(err, attest.ErrUnseal) ||
		!strings.Contains(err.Error(), "another file") {
		t.Errorf("under another key: %v", err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key file: %v, %v", info.Mode(), err)
	}
	if left, _ := filepath.Glob(path + ".*"); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestAKeyFileOfAnotherSizeIsRefused(t *testing.T) {
	path := fixture.Save(t, "short", "short")
	fixture.Fails(t, fixture.Err(virtual.NewSealer(path, rand.Reader)), "5 bytes")
}
