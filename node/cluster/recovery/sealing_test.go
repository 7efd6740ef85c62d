package recovery_test

import (
	"context"
	crand "crypto/rand"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/secret"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/node/cluster/recovery"
	"concordat/tests/fixture"
)

func machine(t *testing.T) attest.Sealer {
	t.Helper()
	return fixture.Must(virtual.NewSealer(filepath.Join(t.TempDir(), "key"), crand.Reader))(t)
}

func link(t *testing.T, start ledger.Seqno) secret.Link {
	t.Helper()
	s := fixture.Must(secret.Generate(crand.Reader))(t)
	return secret.Link{Start: start, Secret: s, PreviousStored: new(start)}
}

const service = "5e"

func vault(t *testing.T) (v *recovery.Vault, newest secret.Link) {
	v = &recovery.Vault{Dir: filepath.Join(t.TempDir(), "sealed"), Sealer: machine(t)}
	newest = link(t, 42)
	for _, l := range []secret.Link{link(t, 1), newest} {
		fixture.Check(t, v.Store(service, l))
	}
	return v, newest
}

// firmware derives a key from each version, as SEV-SNP does.
type firmware string

func (f firmware) NewestKey() (key, info []byte, err error) {
	key, err = f.RederiveKey([]byte(f))
	return key, []byte(f), err
}

func (firmware) RederiveKey(info []byte) ([]byte, error) {
	key := sha256.Sum256(info)
	return key[:], nil
}

// A node derives its keys when it starts: also those of files from before an update.
func TestTheBoxesNameTheKeysOfOlderFirmware(t *testing.T) {
	v := &recovery.Vault{Dir: t.TempDir(), Sealer: attest.NewSealer(firmware("1"), crand.Reader)}
	sealed := link(t, 42)
	fixture.Check(t, v.Store(service, sealed))
	fixture.Tree(t, v.Dir, map[string]string{"1.sealed.json": "damaged", "notes.txt": "{}"})
	fixture.Equal(t, len(v.Boxes()), 1, "boxes")

	v.Sealer = attest.NewSealer(firmware("2"), crand.Reader).Detach(v.Boxes())
	fixture.Equal(t, fixture.Must(v.Open(service, 42))(t).Equal(sealed.Secret), true)
}

func TestASealedSecretComesBack(t *testing.T) {
	v, newest := vault(t)
	s, err := v.Open(service, 42)
	if err != nil || !s.Equal(newest.Secret) {
		t.Errorf("%v", err)
	}
	again := link(t, 42) // by another attempt
	fixture.Check(t, v.Store(service, again))
	if s, err := v.Open(service, 42); err != nil || !s.Equal(again.Secret) {
		t.Errorf("the file is not replaced: %v", err)
	}
}

// Every other file is refused, with the reason.
func TestWhatIsNotTheNewestSecretOfThisMachine(t *testing.T) {
	const older, newest = "1.sealed.json", "42.sealed.json"
	type files map[string][]byte
	for what, c := range map[string]struct {
		change func(v *recovery.Vault, f files)
		want   string
	}{
		"an empty folder":                  {func(_ *recovery.Vault, f files) { clear(f) }, "sealed has none"},
		"an older folder":                  {func(_ *recovery.Vault, f files) { delete(f, newest) }, "sealed has those from [1]"},
		"an older file under the new name": {func(_ *recovery.Vault, f files) { f[newest] = f[older] }, "it has the secret from 1"},
		"that, with another label": {func(_ *recovery.Vault, f files) {
			f[newest] = []byte(strings.Replace(string(f[older]),
				`\"version\":1`, `\"version\":42`, 1))
		}, "cannot be unsealed here"},
		"another machine":  {func(v *recovery.Vault, _ files) { v.Sealer = machine(t) }, "cannot be unsealed here"},
		"nothing":          {func(_ *recovery.Vault, f files) { f[newest] = nil }, "it has 0 bytes"},
		"half a file":      {func(_ *recovery.Vault, f files) { f[newest] = f[newest][:100] }, "damaged"},
		"a very long file": {func(_ *recovery.Vault, f files) { f[newest] = make([]byte, 1<<20) }, "it has 1048576 bytes"},
		"a secret of another service": {func(v *recovery.Vault, f files) {
			other := recovery.Vault{Dir: t.TempDir(), Sealer: v.Sealer}
			fixture.Check(t, other.Store("other", link(t, 42)))
			f[newest] = fixture.File(t, other.Dir, newest)
		}, "another service"},
	} {
		t.Run(what, func(t *testing.T) {
			v, _ := vault(t)
			f := files{
				older:  fixture.File(t, v.Dir, older),
				newest: fixture.File(t, v.Dir, newest),
			}
			c.change(v, f)
			for _, name := range []string{older, newest} {
				path := filepath.Join(v.Dir, name)
				err := os.Remove(path)
				if b, ok := f[name]; ok && err == nil {
					err = os.WriteFile(path, b, 0o600)
				}
				fixture.Check(t, err)
			}
			s, err := v.Open(service, 42)
			if s != nil || !errors.Is(err, recovery.ErrRefused) ||
				!strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %s", err, c.want)
			}
		})
	}
}

func TestSealerSealsEachSecretOnce(t *testing.T) {
	v := &recovery.Vault{Dir: t.TempDir(), Sealer: machine(t)}

	secrets := []*secret.Link{nil, new(link(t, 1)), new(link(t, 1)), new(link(t, 9))}
	asked := make(chan struct{})
	k := recovery.NewSecretSealer(v, func(ctx context.Context) (string, *secret.Link, error) {
		select {
		case asked <- struct{}{}:
		case <-ctx.Done():
			return "", nil, ctx.Err()
		}
		l := secrets[0]
		secrets = secrets[1:]
		return service, l, nil
	}, nil, fixture.Quiet)
	stop := fixture.Background(t, k.Run)
	first, last := secrets[1], secrets[3]
	for range secrets {
		<-asked
		k.Wake()
	}
	for { // the last one is being sealed
		if s, err := v.Open(service, 9); err == nil && s.Equal(last.Secret) {
			break
		}
	}
	stop()
	if s, err := v.Open(service, 1); err != nil || !s.Equal(first.Secret) {
		t.Errorf("the first secret: %v", err)
	}
	(*recovery.SecretSealer)(nil).Wake()
}
