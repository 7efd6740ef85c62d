package backup

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// pausedStore calls a function before its first write of the tail.
type pausedStore struct {
	Store
	beforeTail func()
}

func (s pausedStore) Overwrite(ctx context.Context, name, file string) error {
	s.beforeTail()
	return s.Store.Overwrite(ctx, name, file)
}

func TestASecondRunWaitsForTheFirst(t *testing.T) {
	w, s, to := withTail(t)
	w.write(false)
	var second sync.WaitGroup
	fixture.Must(s.run(t, pausedStore{to, sync.OnceFunc(func() {
		w.write(false)
		waits := make(chan bool, 2)
		j := &Job{
			From: fixture.Must(OpenFolders([]string{s.ledger}, nil))(t), To: to,
			Staging: t.TempDir(), ServiceCert: s.cert, OnBusy: func() { waits <- true },
		}
		second.Go(func() {
			_, err := j.Run(t.Context())
			fixture.NoError(t, err)
			waits <- false
		})
		fixture.Equal(t, <-waits, true)
	})}))(t)
	second.Wait()
	fixture.Equal(t, fixture.Must(s.check(t, to).Verify(t.Context()))(t).Last, w.id)
}

// In each kind of store, a run writes twice, and then another run writes.
func TestABucketKeepsTheOtherRunsWrite(t *testing.T) {
	for _, kind := range []string{"honours", "ignores", "refuses"} {
		var version, duringUpload atomic.Int64
		store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				etag, condition := fmt.Sprintf(`"%d"`, version.Add(duringUpload.Load())), r.Header.Get("If-Match")
				if condition != "" && (kind == "refuses" || kind == "honours" && condition != etag) {
					w.WriteHeader(http.StatusPreconditionFailed)
					return
				}
				version.Add(1)
			}
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.Header().Set("ETag", fmt.Sprintf(`"%d"`, version.Load()))
		}))
		t.Cleanup(store.Close)
		bucket := fixture.Must(Open(Options{
			Endpoint: store.URL, Region: "r", Bucket: "backups", Keys: Keys{ID: "a", Secret: "b"},
		}))(t)
		fixture.Must(bucket.Claim(t.Context()))(t)
		for range 2 {
			fixture.Check(t, bucket.Replace(t.Context(), tailName, []byte("a")), kind)
		}
		if kind == "ignores" {
			version.Add(1)
		} else {
			duringUpload.Store(1)
		}
		fixture.Fails(t, bucket.Replace(t.Context(), tailName, []byte("b")), ErrBusy, kind)
		fixture.Equal(t, version.Load(), 3, kind)
	}
}

func TestAStoreWithoutETagsIsComparedByDigests(t *testing.T) {
	written := objectVersion{true, "only in the answer to the upload", "a"}
	for found, want := range map[objectVersion]bool{
		{true, "", "a"}: false, {true, "", ""}: false, {true, "", "b"}: true, {}: true,
	} {
		fixture.Equal(t, found.differsFrom(written), want, found)
	}
}

// The node is a backup, and neither its published address nor the primary's answers.
func TestARunNeedsOnlyTheGivenName(t *testing.T) {
	const name = "ledger_1-9.committed"
	gone := httptest.NewTLSServer(nil)
	gone.Close()
	flags := pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		switch target := r.URL.RequestURI(); target {
		case "/node/ledger_chunk?since=1":
			http.Redirect(w, r, gone.URL+"/node/ledger_chunk/"+name, http.StatusPermanentRedirect)
		case "/node/ledger_chunk/" + name:
			w.Header().Set(chunkRoute.header, name)
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader("content"))
		case "/node/state":
			fmt.Fprint(w, `{"startup_seqno":99}`)
		default:
			http.Redirect(w, r, gone.URL+target, http.StatusPermanentRedirect)
		}
	})
	node := &Remote{Client: fixture.Must(client.New(
		client.Options{URL: flags[1], ServiceCert: fixture.File(t, flags[3])}))(t)}
	var got strings.Builder
	fixture.Check(t, node.Fetch(t.Context(), fixture.Must(node.Chunk(t.Context(), 1))(t), &got))
	fixture.Equal(t, got.String(), "content")
	_, err := node.Chunk(t.Context(), 10)
	fixture.Fails(t, err, ErrNotFound)
	fixture.Equal(t, len(fixture.Must(node.Snapshots(t.Context()))(t)), 0)
}
