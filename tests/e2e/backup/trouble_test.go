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
	cert, from := recorded(t)
	good := s.place("x")

	stranger := good
	stranger.env = []string{"AWS_ACCESS_KEY_ID=" + storeID, "AWS_SECRET_ACCESS_KEY=another"}
	stranger.refuses(t, 1, "the store refuses these credentials", "run", cert, from...)
	stranger.env[0] = "AWS_ACCESS_KEY_ID=somebody"
	stranger.refuses(t, 1, "the store refuses these credentials", "verify", cert)
	nobody := good
	nobody.env = []string{"AWS_ACCESS_KEY_ID="}
	nobody.refuses(t, 2, "AWS_ACCESS_KEY_ID", "run", cert, from...)
	nowhere := good
	nowhere.name = "s3://elsewhere/x"
	nowhere.refuses(t, 1, "there is no such bucket", "run", cert, from...)
	unknown := good
	unknown.flags = []string{"--s3-endpoint", s.front}
	unknown.refuses(t, 1, "certificate", "run", cert, from...)
	good.refuses(t, 1, "there is no backup here", "verify", cert)
	fixture.Equal(t, s.count.Load(), 0, "objects were stored")

	keys := filepath.Join(t.TempDir(), "credentials")
	text := "[nightly]\naws_access_key_id = " + storeID +
		"\naws_secret_access_key = " + storeSecret + "\n"
	fixture.Write(t, keys, text)
	// this machine's own store, without TLS
	plain := place{good.name, []string{
		"--s3-endpoint", s.server, "--s3-keys", keys, "--s3-profile", "nightly",
	}, nil}
	if a := plain.must(t, "run", cert, from...); a.Copied == 0 {
		t.Errorf("%+v", a)
	}
}

// after calls a function once the store has accepted some objects.
func (s *store) after(count int, then func()) {
	f := func(n int) {
		if n == count {
			then()
		}
	}
	s.count.Store(0)
	s.stored.Store(&f)
}

// TestABucketVanishes: in the middle of a run the address leads to a store without the bucket. The
// run says why it ended. Once the bucket is there again, the next run continues.
func TestABucketVanishes(t *testing.T) {
	s := newStore(t)
	cert, from := recorded(t)
	empty, p := startServer(t), s.place("x")
	s.after(3, func() { s.stand(t, empty) })
	p.refuses(t, 1, "there is no such bucket", "run", cert, from...)
	fixture.Equal(t, s.count.Load(), 3, "objects were stored in a bucket that went with the third")
	s.stand(t, s.server)
	if a := p.must(t, "run", cert, from...); a.Copied == 0 || !p.must(t, "verify", cert).Valid {
		t.Errorf("%+v", a)
	}
}

// An operator stops a run, or its machine dies, after a few chunks. The next run copies only the
// rest, and the result equals the backup of a single run.
func TestAnInterruptedRunIsGoneOnWith(t *testing.T) {
	s := newStore(t)
	cert, from := recorded(t)
	whole := s.place("whole").must(t, "run", cert, from...)
	for name, end := range map[string]os.Signal{"stopped": os.Interrupt, "killed": os.Kill} {
		t.Run(name, func(t *testing.T) {
			p := s.place(name)
			first := p.command(t, "run", cert, from...)
			s.after(3, func() { _ = first.Process.Signal(end) })
			code, stderr := first.ended(t, first.Run())
			s.stored.Store(nil)
			if end == os.Interrupt && (code != 3 ||
				!strings.Contains(stderr, "run the command again")) || code == 0 {
				t.Errorf("exit code %d: %s", code, stderr)
			}
			a := p.must(t, "run", cert, from...)
			if a.Last != whole.Last || a.Root != whole.Root ||
				end == os.Interrupt && (a.Copied == 0 || a.Copied >= whole.Copied) {
				t.Errorf("the second run: %+v, one run: %+v", a, whole)
			}
			if v := p.must(t, "verify", cert); v.Last != whole.Last || v.Chunks != whole.Copied {
				t.Errorf("%+v", v)
			}
		})
	}
}

// A bit flipped in the store, a chunk is missing, or somebody put another one there. No damaged
// file is restored as good.
func TestADamagedBackupIsFound(t *testing.T) {
	s := newStore(t)
	cert, from := recorded(t)
	p := s.place("x")
	p.must(t, "run", cert, from...)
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
		p.refuses(t, 4, victim, "verify", cert)
		p.refuses(t, 4, victim, "restore", cert, to)
		if _, err := os.Stat(filepath.Join(to, "service_cert.pem")); err == nil {
			t.Errorf("%s: the restored folder claims to be whole", what)
		}
	}
	s.overwrite(t, "x/ledger/"+victim, content)
	if a := p.must(t, "verify", cert); !a.Valid {
		t.Errorf("%+v", a)
	}
}
