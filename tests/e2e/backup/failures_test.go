//go:build integration

package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// The error names the fault, and nothing is half done.
func TestStoresThatRefuse(t *testing.T) {
	s := newStore(t)
	cert, from := recordedService(t)
	good := s.target("x")

	stranger := good
	stranger.env = []string{"AWS_ACCESS_KEY_ID=" + storeID, "AWS_SECRET_ACCESS_KEY=another"}
	stranger.expectRefusal(t, 1, "the store refuses these credentials", "run", cert, from...)
	stranger.env[0] = "AWS_ACCESS_KEY_ID=somebody"
	stranger.expectRefusal(t, 1, "the store refuses these credentials", "verify", cert)
	nobody := good
	nobody.env = []string{"AWS_ACCESS_KEY_ID="}
	nobody.expectRefusal(t, 2, "AWS_ACCESS_KEY_ID", "run", cert, from...)
	nowhere := good
	nowhere.name = "s3://elsewhere/x"
	nowhere.expectRefusal(t, 1, "there is no such bucket", "run", cert, from...)
	unknown := good
	unknown.flags = []string{"--s3-endpoint", s.proxyAddress}
	unknown.expectRefusal(t, 1, "certificate", "run", cert, from...)
	good.expectRefusal(t, 1, "there is no backup here", "verify", cert)
	fixture.Equal(t, s.count.Load(), 0, "objects were stored")

	keys := filepath.Join(t.TempDir(), "credentials")
	text := "[nightly]\naws_access_key_id = " + storeID +
		"\naws_secret_access_key = " + storeSecret + "\n"
	fixture.Write(t, keys, text)
	// this machine's own store, without TLS
	plain := backupTarget{good.name, []string{
		"--s3-endpoint", s.server, "--s3-keys", keys, "--s3-profile", "nightly",
	}, nil}
	if a := plain.mustRun(t, "run", cert, from...); a.Copied == 0 {
		t.Errorf("%+v", a)
	}
}

// afterObjects calls a function once the store has accepted some objects.
func (s *s3Store) afterObjects(count int, then func()) {
	f := func(n int) {
		if n == count {
			then()
		}
	}
	s.count.Store(0)
	s.onStored.Store(&f)
}

// TestABucketVanishes: in the middle of a run the address leads to a store without the bucket. The
// run says why it ended. Once the bucket is there again, the next run continues.
func TestABucketVanishes(t *testing.T) {
	s := newStore(t)
	cert, from := recordedService(t)
	empty, p := startServer(t), s.target("x")
	s.afterObjects(3, func() { s.setUpstream(t, empty) })
	p.expectRefusal(t, 1, "there is no such bucket", "run", cert, from...)
	fixture.Equal(t, s.count.Load(), 3, "objects were stored in a bucket that went with the third")
	s.setUpstream(t, s.server)
	if a := p.mustRun(t, "run", cert, from...); a.Copied == 0 ||
		!p.mustRun(t, "verify", cert).Valid {
		t.Errorf("%+v", a)
	}
}

// An operator stops a run, or its machine dies, after a few chunks. The next run copies only the
// rest, and the result equals the backup of a single run.
func TestInterruptedRunResumes(t *testing.T) {
	s := newStore(t)
	cert, from := recordedService(t)
	whole := s.target("whole").mustRun(t, "run", cert, from...)
	for name, end := range map[string]os.Signal{"stopped": os.Interrupt, "killed": os.Kill} {
		t.Run(name, func(t *testing.T) {
			p := s.target(name)
			first := p.command(t, "run", cert, from...)
			s.afterObjects(3, func() { _ = first.Process.Signal(end) })
			code, stderr := first.exitStatus(t, first.Run())
			s.onStored.Store(nil)
			if end == os.Interrupt && (code != 3 ||
				!strings.Contains(stderr, "run the command again")) || code == 0 {
				t.Errorf("exit code %d: %s", code, stderr)
			}
			a := p.mustRun(t, "run", cert, from...)
			if a.Last != whole.Last || a.Root != whole.Root ||
				end == os.Interrupt && (a.Copied == 0 || a.Copied >= whole.Copied) {
				t.Errorf("the second run: %+v, one run: %+v", a, whole)
			}
			if v := p.mustRun(t, "verify", cert); v.Last != whole.Last || v.Chunks != whole.Copied {
				t.Errorf("%+v", v)
			}
		})
	}
}

// A bit flipped in the store, a chunk is missing, or somebody put another one there. No damaged
// file is restored as good.
func TestADamagedBackupIsFound(t *testing.T) {
	s := newStore(t)
	cert, from := recordedService(t)
	p := s.target("x")
	p.mustRun(t, "run", cert, from...)
	list, err := filepath.Glob(filepath.Join(from[1], "ledger_*.committed"))
	if err != nil || len(list) < 4 {
		t.Fatalf("%d chunks, %v", len(list), err)
	}
	victim := filepath.Base(list[len(list)/2])
	content := s.read(t, "x/ledger/"+victim)
	flipped := append([]byte{}, content...)
	flipped[len(flipped)/2] ^= 4
	for what, bad := range map[string][]byte{
		"a flipped bit": flipped, "half of it": content[:len(content)/2],
		"another chunk": s.read(t, "x/ledger/"+filepath.Base(list[0])),
	} {
		s.overwrite(t, "x/ledger/"+victim, bad)
		to := filepath.Join(t.TempDir(), "restored")
		p.expectRefusal(t, 4, victim, "verify", cert)
		p.expectRefusal(t, 4, victim, "restore", cert, to)
		if _, err := os.Stat(filepath.Join(to, "ledger", victim)); err == nil {
			t.Errorf("%s: the file is restored", what)
		}
		fixture.Contains(t, fixture.File(t, to, "missing.txt"), victim)
	}
	s.overwrite(t, "x/ledger/"+victim, content)
	if a := p.mustRun(t, "verify", cert); !a.Valid {
		t.Errorf("%+v", a)
	}
}
