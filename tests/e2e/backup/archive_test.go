//go:build integration

package backup

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var ledgerMB = flag.Int("ledger-mb", 2, "size of the ledger of TestOldFilesLiveInTheBucket")

// archiveRig is a service whose nodes read a bucket through `backup serve`, and a proxy that
// counts.
type archiveRig struct {
	*drill.Service
	t           *testing.T
	store       *s3Store
	bucket      backupTarget
	stopGateway func()
	// rangeGets and rangeBytes count what the nodes fetch of files.
	rangeGets, rangeBytes atomic.Int64
}

// Sizes follow that of the ledger, up to the default of a chunk.
func valueBytes() int { return min(*ledgerMB*10_000, 500_000) }
func chunkBytes() int { return min(*ledgerMB*20_000, 5_000_000) }

func newArchiveRig(t *testing.T) *archiveRig {
	r := &archiveRig{t: t, store: newStore(t)}
	r.bucket = r.store.target("banking")
	r.bucket.flags = []string{"--s3-endpoint", r.store.server}
	r.Service = drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	var gateway string
	gateway, r.stopGateway = r.ServeBackup(r.bucket.env, append(r.bucket.flags, r.bucket.name)...)
	proxy := httputil.NewSingleHostReverseProxy(fixture.Must(url.Parse(gateway))(t))
	proxy.ModifyResponse = func(a *http.Response) error {
		if a.StatusCode == http.StatusPartialContent {
			r.rangeGets.Add(1)
			r.rangeBytes.Add(a.ContentLength)
		}
		return nil
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	r.Adjust = func(config map[string]any) {
		drill.UseArchive(config, front.URL)
		service.ConfigObject(config, "ledger")["chunk_size"] = fmt.Sprint(chunkBytes())
		for _, i := range service.Interfaces(config) {
			i.(map[string]any)["enabled_operator_features"] = []string{"SnapshotRead", "LedgerChunkRead"}
		}
	}
	return r
}

// writeLarge commits values that overwrite each other, so that only the ledger grows. It returns
// the first transaction.
func (r *archiveRig) writeLarge(n *drill.Node, size int) ledger.TxID {
	c := fixture.Must(n.Client())(r.t)
	defer c.Close()
	const writers = 4
	value := strings.Repeat("x", valueBytes())
	write := func(key int) ledger.TxID {
		id, err := service.SendCommitted(r.t.Context(), c, http.MethodPut,
			fmt.Sprint("/app/drill?table=large&key=", key), value)
		fixture.NoError(r.t, err)
		return id
	}
	first := write(0)
	var all sync.WaitGroup
	for key := range writers {
		all.Go(func() {
			for sent := 0; sent < size/writers && !r.t.Failed(); sent += len(value) {
				write(key)
			}
		})
	}
	all.Wait()
	return first
}

// snapshot writes a value, ends its file, and returns the seqno of a snapshot after it.
func (r *archiveRig) snapshot(n *drill.Node) (seqno ledger.Seqno) {
	r.WriteValues(n, 1)
	r.Pass(n, drill.Action{Name: "trigger_ledger_chunk"})
	r.Pass(n, drill.Action{Name: "trigger_snapshot"})
	written := r.Written()[len(r.Written())-1].ID.Seqno
	service.Wait(r.t, "there is a new snapshot", func() bool {
		names, _ := chunk.OS.List(filepath.Join(n.Dir, "snapshots")) // the wait tells
		return slices.ContainsFunc(names, func(text string) bool {
			name, ok := snapshot.ParseName(text)
			seqno = name.Seqno
			return ok && name.Committed && seqno > written
		})
	})
	return seqno
}

func (r *archiveRig) backUp(n *drill.Node) commandOutput {
	return r.bucket.mustRun(r.t, "run", r.CertFile(), "--url", fixture.Must(n.URL())(r.t))
}

// get asks until the response is not 202.
func (r *archiveRig) get(n *drill.Node, path string) (reply *service.Reply) {
	c := service.HTTP(r.t, r.Cert, nil)
	service.Wait(r.t, path+" is ready", func() bool {
		reply = service.Send(r.t, c, http.MethodGet, fixture.Must(n.URL())(r.t)+path, nil, "")
		return reply.Status != http.StatusAccepted
	})
	return reply
}

func ledgerBytes(n *drill.Node) (size int64) {
	_ = filepath.WalkDir(filepath.Join(n.Dir, "ledger"), func(_ string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			if info, err := e.Info(); err == nil { // files come and go
				size += info.Size()
			}
		}
		return nil
	})
	return size
}

// A ledger is written in rounds, each followed by a snapshot and a backup. Its old files leave the
// node. That node, a new one and a recovered one still serve all of it.
func TestOldFilesLiveInTheBucket(t *testing.T) {
	r := newArchiveRig(t)
	first := r.Found()
	r.Pass(first, drill.App(), r.OpenAction())
	r.WaitOpen()
	r.WriteValues(first, 3)
	total, rounds := *ledgerMB*1_000_000, max(2, *ledgerMB/250)
	var peak int64
	var large ledger.TxID
	var backedUp ledger.Seqno // in complete files
	for range rounds {
		large = r.writeLarge(first, total/rounds)
		seqno := r.snapshot(first)
		peak = max(peak, ledgerBytes(first))
		service.Wait(t, "the backup has the round", func() bool {
			backedUp = r.backUp(first).ChunksEnd
			return backedUp >= seqno
		})
		service.Wait(t, "the old files are removed", func() bool {
			return first.OldestFile().Last >= seqno
		})
	}
	left, archived := ledgerBytes(first), r.Written()
	t.Logf("of a ledger of %d MB in %d rounds, the node's disk had at most %.1f MB (%.4f), and has %.2f MB",
		*ledgerMB, rounds, float64(peak)/1e6, float64(peak)/float64(total), float64(left)/1e6)
	if left > int64(total/10) || peak > int64(total/rounds*3/2) {
		t.Error("that is too much")
	}
	first.WaitWholeWithArchive()
	r.VerifyWrites(first, archived, "")

	t.Log("a new node copies only what the bucket lacks")
	r.snapshot(first)
	service.Wait(t, "the first node has none of the bucket's files", func() bool {
		return first.OldestFile().First == backedUp+1
	})
	r.rangeBytes.Store(0)
	second := r.Add(first, drill.NodeFiles{})
	second.WaitWholeWithArchive()
	fixture.Equal(t, second.OldestFile().First, backedUp+1, "where its files begin")
	if fetched := r.rangeBytes.Load(); fetched == 0 || fetched > int64(2*chunkBytes()) {
		t.Errorf("it fetched %d bytes", fetched)
	}
	r.rangeGets.Store(0)
	r.VerifyReceipts(second, []ledger.TxID{archived[3].ID}, "")
	fixture.Equal(t, r.rangeGets.Load(), 2, "requests for a cold receipt")
	r.VerifyWrites(second, r.Written(), "")
	r.checkFollowerAndChunks(second)

	t.Log("the files of one node are enough for a recovery, and the backup goes on")
	first.Kill()
	second.Kill()
	mend := r.replaceInBucket(archived[1].ID.Seqno, "value 1, x", "value 1, y")
	third := r.Recover(second.Files())
	r.ReopenWithAnyShares(third)
	fixture.Equal(t, r.backUp(third).Copied > 0, true, "chunks are copied")

	t.Log("a bucket that lies, or is gone, gives 503")
	r.expectUnavailable(third, archived[1].ID)
	third.WaitLog("ledger.archive_url fails")
	mend()
	r.VerifyWrites(third, archived[:4], "")
	r.stopGateway()
	r.expectUnavailable(third, large)
	r.WriteValues(third, 1)
	r.VerifyWrites(third, r.Written()[len(r.Written())-1:], "")
}

// checkFollowerAndChunks checks the routes that give out the ledger.
func (r *archiveRig) checkFollowerAndChunks(n *drill.Node) {
	r.get(n, "/node/ledger_chunk?since=1").Refused(http.StatusGone, "ResourceNotFound", "backup")
	address := fixture.Must(n.URL())(r.t)
	backupTarget{name: r.t.TempDir()}.expectRefusal(r.t, 1, "ledger.archive_url", "run",
		r.CertFile(), "--url", address)
	if *ledgerMB > 100 { // a follower keeps a whole copy
		return
	}
	copied := filepath.Join(r.t.TempDir(), "follower")
	code, out := service.Run(r.t, "follow", address, "--once", "--allow", "virtual", "--service-cert", r.CertFile(),
		"--into", copied)
	fixture.Equal(r.t, code, 0, out)
	service.Verify(r.t, r.CertFile(), filepath.Join(copied, "ledger"))
}

// replaceInBucket changes a text in the file with an entry.
func (r *archiveRig) replaceInBucket(seqno ledger.Seqno, text, by string) (undo func()) {
	var name string
	for o := range r.store.ListObjects(r.t.Context(), bucketName,
		minio.ListObjectsOptions{Prefix: "banking/ledger/"}) {
		if c, _ := chunk.ParseName(filepath.Base(o.Key)); c.First <= seqno && seqno <= c.Last {
			name = o.Key
		}
	}
	right := r.store.read(r.t, name)
	r.store.overwrite(r.t, name, bytes.Replace(right, []byte(text), []byte(by), 1))
	return func() { r.store.overwrite(r.t, name, right) }
}

func (r *archiveRig) expectUnavailable(n *drill.Node, id ledger.TxID) {
	r.t.Helper()
	r.get(n, "/node/receipt?transaction_id="+id.String()).
		Refused(http.StatusServiceUnavailable, "ArchiveUnavailable").HasHeader("retry-after", "3")
}
