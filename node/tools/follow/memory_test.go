package follow

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"concordat/ledger/witness"
	"concordat/tests/fixture"
)

func loadForkProof(t *testing.T) *witness.Proof {
	file := filepath.Join(fixture.Root(t), "ledger", "witness", "testdata", "fork.json")
	return fixture.Must(ReadUntrusted(file, witness.ParseProof))(t)
}

func TestAMemoryThatIsGoneIsNotForgotten(t *testing.T) {
	places, dir := Registry(t.TempDir()), t.TempDir()
	m := MemoryIn(dir)
	fixture.Check(t, replaceFile(m.dir, memoryRoot, loadForkProof(t).Short.Marshal()))
	fixture.Check(t, places.Register("alice", dir))
	fixture.Check(t, places.Register("alice", dir+"/."))
	fixture.Equal(t, fmt.Sprint(fixture.Must(places.FollowerDirs("alice"))(t)), "["+dir+"]")
	fixture.Equal(t, len(fixture.Must(places.FollowerDirs("bob"))(t)), 0)
	fixture.Equal(t, len(fixture.Must(Registry(os.DevNull).FollowerDirs("alice"))(t)), 0)
	fixture.Check(t, os.Remove(m.File()))
	_, err := places.FollowerDirs("alice")
	fixture.Fails(t, err, fs.ErrNotExist)
}

func TestALossIsForOneServiceAndForWhatWasSeenThen(t *testing.T) {
	m, p := MemoryIn(t.TempDir()), loadForkProof(t)
	fixture.Check(t, replaceFile(m.dir, memoryRoot, p.Short.Marshal()))
	accept := func(to uint64) {
		fixture.Must(m.writeLoss(fixture.Must(witness.NewLoss(witness.Terms{
			From: 6, To: to, Of: p.Short.Service, Service: p.Long.Service,
		}, nil))(t)))(t)
	}
	fixture.Equal(t, m.AcceptsLoss(p.Long.Service, 6), false)
	accept(p.Short.ID.Seqno - 1) // the old service went on afterwards
	fixture.Equal(t, m.AcceptsLoss(p.Long.Service, 6), false)
	accept(p.Short.ID.Seqno)
	fixture.Equal(t, m.AcceptsLoss(p.Long.Service, 6), true)
	fixture.Equal(t, m.AcceptsLoss(p.Long.Service, 5), false)
	fixture.Equal(t, m.AcceptsLoss("another", 6), false)
}

func TestWhatOthersPutIntoASharedFolderIsBounded(t *testing.T) {
	dir, p := t.TempDir(), loadForkProof(t)
	fixture.Check(t, replaceFile(filepath.Join(dir, "alice"), memoryRoot, p.Short.Marshal()))
	fixture.Check(t, replaceFile(filepath.Join(dir, "alice"), forkPrefix+"a.json", p.Marshal()))
	pipe := filepath.Join(dir, "pipe.json")
	fixture.Check(t, syscall.Mkfifo(pipe, 0o600))
	fixture.Check(t, os.Symlink(dir, filepath.Join(dir, "loop")))
	fixture.Equal(t, len(fixture.Must(ReadRoots(dir))(t)), 1)
	_, err := ReadUntrusted(pipe, witness.Parse)
	fixture.Fails(t, err, "is not a file")

	huge := filepath.Join(dir, "huge.json")
	fixture.Write(t, huge, "")
	fixture.Check(t, os.Truncate(huge, 1<<40))
	_, err = ReadUntrusted(huge, witness.Parse)
	fixture.Fails(t, err, witness.ErrInvalid)
	for i := range maxFolderFiles {
		fixture.Write(t, filepath.Join(dir, fmt.Sprint(i, ".json")), "")
	}
	_, err = listJSONFiles(dir, 1)
	fixture.Fails(t, err, "not all are read")
}

func TestAnotherFollowersAddressCannotRedirectOrFlood(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "/endless", http.StatusFound)
			return
		}
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, 1<<16))
		}
	}))
	_, err := fetchRoot(t.Context(), s.URL+"/moved")
	fixture.Fails(t, err, "it answered 302")
	fixture.Equal(t, len(fixture.Must(fetchRoot(t.Context(), s.URL+"/endless"))(t)), witness.MaxFile+1)
	s.Close()
	_, err = fetchRoot(t.Context(), s.URL+"/root?token=secret")
	fixture.Equal(t, err != nil && !strings.Contains(err.Error(), "secret"), true, err)
}
