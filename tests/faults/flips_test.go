package faults

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/cluster/recovery/public"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
	"concordat/tests/sim/simfs"
)

// For each file of a service, a flipped bit is either refused or makes no difference. If the end of
// the ledger is lost, the node says so. Package ledger/store has the same test for sealed state on
// the disk.
func TestFiveHundredFlippedBits(t *testing.T) {
	s := newScript(t, 120)
	disk := simfs.New()
	fixture.Must(s.run(disk))(t)
	open := simfs.New() // a node that died while its last chunk grew
	open.FailIn = disk.Ops * 9 / 10
	told, _ := s.run(open)
	open = open.AfterKill()
	rng := rand.New(rand.NewPCG(500, 1))
	for _, kind := range []struct {
		name string
		flip func(t *testing.T, rng *rand.Rand) (refused bool)
		n    int
	}{
		{"ledger chunks", func(t *testing.T, rng *rand.Rand) bool {
			return s.recoverFlipped(t, disk.AfterKill(), rng, s.book.id.Seqno, true)
		}, 150},
		{"a chunk that grows", func(t *testing.T, rng *rand.Rand) bool {
			return s.recoverFlipped(t, open.AfterKill(), rng, told, false)
		}, 100},
		{"snapshots", flippedSnapshot, 150},
		{"sealed secrets", flippedSealed, 70},
		{"certificates", s.flippedCertificate, 30},
	} {
		t.Run(kind.name, func(t *testing.T) {
			refused := 0
			for range kind.n {
				if kind.flip(t, rng) {
					refused++
				}
			}
			t.Logf("%d of %d were refused, the others made no difference or were told",
				refused, kind.n)
			if refused == 0 {
				t.Error("nothing is ever refused")
			}
		})
	}
}

func flip(b []byte, rng *rand.Rand) []byte {
	b = bytes.Clone(b)
	b[rng.IntN(len(b))] ^= 1 << rng.IntN(8)
	return b
}

// pickFile returns one of the files with matching names.
func pickFile(disk *simfs.FS, rng *rand.Rand, want func(n chunk.Name) bool) string {
	names := slices.Sorted(maps.Keys(diskFiles(disk)))
	names = slices.DeleteFunc(names, func(path string) bool {
		n, ok := chunk.ParseName(filepath.Base(path))
		return !ok || !want(n)
	})
	return names[rng.IntN(len(names))]
}

// recoverFlipped recovers a ledger with a flipped bit.
func (s *script) recoverFlipped(t *testing.T, disk *simfs.FS, rng *rand.Rand, told uint64,
	complete bool) (refused bool) {
	t.Helper()
	path := pickFile(disk, rng, func(n chunk.Name) bool { return n.Committed == complete })
	disk.Put(path, flip([]byte(diskFiles(disk)[path]), rng))
	before := diskFiles(disk)
	a, err := recoverFrom(t, disk, s.book.who)
	if err != nil {
		if !errors.Is(err, public.ErrUnusable) || !maps.Equal(diskFiles(disk), before) {
			t.Errorf("%s: %v", path, err)
		}
		return true
	}
	last := a.Origin.Last.Seqno
	if last < told && a.Dropped.Entries == 0 && a.Dropped.Torn == nil {
		t.Errorf("%s: %d were committed, recovered up to %d, and nothing is said", path, told, last)
	}
	for n := uint64(1); n <= last; n++ {
		raw, err := a.Files.ReadEntry(n)
		if err != nil {
			t.Errorf("%s: entry %d: %v", path, n, err)
			continue
		}
		e := entry(t, raw)
		good := s.book.truth[e.ID()]
		if bytes.Equal(raw, good) || n == last &&
			bytes.Equal(raw[ledger.HeaderSize:], good[ledger.HeaderSize:]) {
			continue // flags of the last entry have no effect
		}
		// No root covers the last signature transaction itself. Its unsigned parts are checked
		// against its tag as soon as the node has the secrets.
		if _, err := s.book.who.Secret.Open(e); n < last || err == nil {
			t.Errorf("%s: entry %d of %d is taken, and is another one", path, n, last)
		}
	}
	return false
}

// flippedSnapshot loads a recorded snapshot with a flipped bit, as a node does.
func flippedSnapshot(t *testing.T, rng *rand.Rand) (refused bool) {
	t.Helper()
	service := fixture.Dir(t, "ccf-services", "solo_js")
	files, err := filepath.Glob(filepath.Join(service, "snapshots", "*.committed"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%v %v", files, err)
	}
	file := files[rng.IntN(len(files))]
	cert := fixture.Must(keys.ParseCertPEM(fixture.File(t,
		filepath.Join(service, "common", "service_cert.pem"))))(t)
	good := fixture.Must(snapshots.Load(file, 0))(t)
	fixture.Check(t, good.Verify(cert))
	path := fixture.Save(t, filepath.Base(file), flip(fixture.File(t, file), rng))
	bad, err := snapshots.Load(path, 0)
	if err == nil {
		err = bad.Verify(cert)
	}
	if err != nil {
		return true
	}
	fixture.Equal(t, bad.Snapshot.Digest(), good.Snapshot.Digest(), file,
		"is taken, and is another one")
	return false
}

func flippedSealed(t *testing.T, rng *rand.Rand) (refused bool) {
	t.Helper()
	v, disk, l := sealedSecretDir(t)
	disk.Put(sealedFile, flip([]byte(diskFiles(disk)[sealedFile]), rng))
	s, err := v.Open("service", 42)
	if err == nil && !s.Equal(l.Secret) {
		t.Error("another secret")
	}
	return err != nil
}

// flippedCertificate recovers with a damaged certificate of the service before.
func (s *script) flippedCertificate(t *testing.T, rng *rand.Rand) (refused bool) {
	t.Helper()
	cert, err := keys.ParseCertPEM(flip(s.book.who.ServiceCert, rng))
	if err != nil {
		return true
	}
	disk := simfs.New()
	fixture.Must(s.run(disk))(t)
	who := *s.book.who
	who.Cert = cert
	_, err = recoverFrom(t, disk, &who)
	if err == nil && keys.CertKeyID(cert) != keys.CertKeyID(s.book.who.Cert) {
		t.Error("the certificate of another key is taken")
	}
	return err != nil
}
