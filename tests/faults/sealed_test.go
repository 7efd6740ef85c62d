package faults

import (
	"bytes"
	crand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"concordat/ledger/secret"
	"concordat/node/attest/virtual"
	secrets "concordat/node/cluster/recovery"
	"concordat/tests/fixture"
	"concordat/tests/sim/simfs"
)

const (
	sealedDir  = "sealed"
	sealedFile = sealedDir + "/42.sealed.json"
)

// sealedSecretDir returns a machine's folder with one sealed secret, valid from 42 on.
func sealedSecretDir(t *testing.T) (v *secrets.Vault, disk *simfs.FS, l secret.Link) {
	t.Helper()
	machine := fixture.Must(virtual.NewSealer(filepath.Join(t.TempDir(), "key"), crand.Reader))(t)
	disk = simfs.New()
	v = &secrets.Vault{Dir: sealedDir, Sealer: machine, FS: disk}
	l = secret.Link{Start: 42, Secret: fixture.Must(secret.Generate(crand.Reader))(t)}
	fixture.Check(t, v.Store("service", l))
	return v, disk, l
}

// The folder then has either the old secret or the new one, and the next attempt works.
func TestCrashWhileSealing(t *testing.T) {
	for at := range fixture.Rounds(t) {
		v, disk, old := sealedSecretDir(t)
		fresh := secret.Link{Start: 42, Secret: fixture.Must(secret.Generate(crand.Reader))(t)}
		disk.FailIn = at
		err := v.Store("service", fresh)
		if disk.FailIn > 0 {
			if err != nil || at < 5 {
				t.Fatalf("%d operations: %v", at, err)
			}
			return
		}
		for kind, lose := range losses {
			t.Run(fmt.Sprintf("operation %d, %s", at, kind), func(t *testing.T) {
				v.FS = lose(disk, rand.New(rand.NewPCG(uint64(at), 3)))
				if s, err := v.Open("service", 42); err != nil ||
					!s.Equal(old.Secret) && !s.Equal(fresh.Secret) {
					t.Errorf("%v", err)
				}
				fixture.NoError(t, v.Store("service", fresh), "sealing again")
			})
		}
	}
}

// Whichever bit flips, unsealing gives the right secret or none.
func TestEveryBitOfASealedSecret(t *testing.T) {
	v, disk, l := sealedSecretDir(t)
	good := []byte(diskFiles(disk)[sealedFile])
	refused := 0
	for i := range 8 * len(good) {
		bad := bytes.Clone(good)
		bad[i/8] ^= 1 << (i % 8)
		disk := simfs.New()
		disk.Put(sealedFile, bad)
		v.FS = disk
		s, err := v.Open("service", 42)
		if err == nil && !s.Equal(l.Secret) {
			t.Fatalf("bit %d: another secret", i)
		}
		if err != nil {
			refused++
		}
	}
	if refused < 7*len(good) {
		t.Errorf("only %d of %d flips were noticed", refused, 8*len(good))
	}
}
