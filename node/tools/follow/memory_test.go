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
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
)

func loadForkProof(t *testing.T) *witness.Proof {
	file := filepath.Join(fixture.Root(t), "ledger", "witness", "testdata", "fork.json")
	return fixture.Must(jsonfile.Read(file, witness.ParseProof))(t)
}

func TestAMemoryThatIsGoneIsNotForgotten(t *testing.T) {
	places, dir := memdir.Registry(t.TempDir()), t.TempDir()
	m := memdir.In(dir)
	fixture.Check(t, m.Replace(memdir.RootFile, loadForkProof(t).Short.Marshal()))
	fixture.Check(t, places.Register("alice", dir))
	fixture.Check(t, places.Register("alice", dir+"/."))
	fixture.Equal(t, fmt.Sprint(fixture.Must(places.FollowerDirs("alice"))(t)), "["+dir+"]")
	fixture.Equal(t, len(fixture.Must(places.FollowerDirs("bob"))(t)), 0)
	fixture.Equal(t, len(fixture.Must(memdir.Registry(os.DevNull).FollowerDirs("alice"))(t)), 0)
	fixture.Check(t, os.Remove(m.File()))
	_, err := places.FollowerDirs("alice")
	fixture.Fails(t, err, fs.ErrNotExist)
}

func TestALossIsForOneServiceAndForWhatWasSeenThen(t *testing.T) {
	m, p := memdir.In(t.TempDir()), loadForkProof(t)
	fixture.Check(t, m.Replace(memdir.RootFile, p.Short.Marshal()))
	accept := func(to uint64) {
		fixture.Must(m.WriteLoss(fixture.Must(witness.NewLoss(witness.Terms{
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
	fixture.Check(t, jsonfile.Replace(filepath.Join(dir, "alice"), memdir.RootFile, p.Short.Marshal()))
	fixture.Check(t, jsonfile.Replace(filepath.Join(dir, "alice"), memdir.ForkPrefix+"a.json", p.Marshal()))
	pipe := filepath.Join(dir, "pipe.json")
	fixture.Check(t, syscall.Mkfifo(pipe, 0o600))
	fixture.Check(t, os.Symlink(dir, filepath.Join(dir, "loop")))
	fixture.Equal(t, len(fixture.Must(memdir.ReadRoots(dir))(t)), 1)
	_, err := jsonfile.Read(pipe, witness.Parse)
	fixture.Fails(t, err, "is not a file")

	huge := filepath.Join(dir, "huge.json")
	fixture.Write(t, huge, "")
	fixture.Check(t, os.Truncate(huge, 1<<40))
	_, err = jsonfile.Read(huge, witness.Parse)
	fixture.Fails(t, err, witness.ErrInvalid)
	for i := range jsonfile.MaxFolderFiles {
		fixture.Write(t, filepath.Join(dir, fmt.Sprint(i, ".json")), "")
	}
	_, err = jsonfile.List(dir, 1)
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
