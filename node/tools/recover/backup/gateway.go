// gateway.go serves the ledger of a backup over HTTP, for ledger.archive_url of nodes. So the
// store's client and its keys stay outside the enclave.

package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"slices"
	"strconv"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

// RangeStore is a Store that also reads parts of objects.
type RangeStore interface {
	Store
	// OpenRange reads an object from the byte first on, at least up to last or its end. It also
	// returns the size of the whole object.
	OpenRange(ctx context.Context, name string, first, last int64) (io.ReadCloser, int64, error)
}

// OpenRange implements RangeStore.
func (d Dir) OpenRange(_ context.Context, name string, first, _ int64) (io.ReadCloser, int64,
	error) {
	info, err := os.Lstat(d.objectPath(name)) // like List it ignores links
	if errors.Is(err, os.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s: %w", d.objectPath(name), ErrNotFound)
	}
	if err != nil {
		return nil, 0, err
	}
	f, err := os.Open(d.objectPath(name))
	if err != nil {
		return nil, 0, err
	}
	if _, err := f.Seek(first, io.SeekStart); err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

// gateway answers the two requests of docs/spec/storage.md.
type gateway struct {
	store   RangeStore
	onError func(error)
}

// NewGateway returns a handler that serves the committed ledger files of a backup, and nothing
// else. It calls onError, from any goroutine, with errors of the store, which clients do not see.
func NewGateway(store RangeStore, onError func(error)) http.Handler {
	g, mux := gateway{store, onError}, http.NewServeMux()
	mux.HandleFunc("GET /ledger/{$}", g.serveList)
	mux.HandleFunc("GET /ledger/{name}", g.serveFile)
	return mux
}

// snapshotHeader has the seqno of the backup's newest snapshot, 0 for none.
const snapshotHeader = "x-concordat-backup-snapshot"

// listedEnd returns how far backup.json reaches. The next run of the backup begins there, and needs
// a node that still has the files after it. Without backup.json, a run begins after all files.
func (g gateway) listedEnd(ctx context.Context) (ledger.Seqno, error) {
	m, err := loadManifest(ctx, g.store)
	if errors.Is(err, ErrRefused) {
		g.onError(fmt.Errorf("%s: %w: %s", manifestName, err, metadataCost))
		err = nil
	}
	if m.Point == nil {
		return math.MaxUint64, err
	}
	return m.Point.Last.Seqno, nil
}

// serveList leaves out the files that are known to be damaged, so that nodes report the gap.
func (g gateway) serveList(w http.ResponseWriter, r *http.Request) {
	end, err := g.listedEnd(r.Context())
	var objects []Object
	if err == nil {
		objects, err = g.store.List(r.Context(), ledgerFolder)
	}
	if err != nil {
		g.serveError(w, r, err)
		return
	}
	// The store's keys may allow only what the list itself needs.
	known, knownErr := loadDamage(r.Context(), g.store)
	newest, err := newestSnapshot(r.Context(), g.store, known)
	if err == nil {
		w.Header().Set(snapshotHeader, strconv.FormatUint(newest.Seqno, 10))
	}
	if err := errors.Join(knownErr, err, damageError(known)); err != nil {
		g.onError(err)
	}
	objects = withoutDamaged(objects, ledgerFolder, known)
	sizes := map[chunk.Name]int64{}
	var names []chunk.Name
	for _, o := range objects {
		if n, ok := parseCommittedName(o.Name); ok && n.Last <= end && o.Size > 0 {
			names, sizes[n] = append(names, n), o.Size
		}
	}
	slices.SortFunc(names, func(a, b chunk.Name) int { return cmp.Compare(a.First, b.First) })
	var list bytes.Buffer
	for _, n := range names {
		fmt.Fprintf(&list, "%s %d\n", n, sizes[n])
	}
	w.Header().Set("Content-Type", "text/plain")
	_, _ = list.WriteTo(w) // the client sees a response that is cut short
}

func parseCommittedName(text string) (chunk.Name, bool) {
	n, ok := chunk.ParseName(text)
	return n, ok && n.Committed && !n.Recovery && !n.Ignored
}

// maxChunkBytes is more than a ledger file can have.
const maxChunkBytes = 1 << 32

func (g gateway) serveFile(w http.ResponseWriter, r *http.Request) {
	name, ok := parseCommittedName(r.PathValue("name"))
	if !ok {
		http.NotFound(w, r)
		return
	}
	first, last, header := int64(0), int64(maxChunkBytes), r.Header.Get("Range")
	if header != "" {
		_, err := fmt.Sscanf(header, "bytes=%d-%d", &first, &last)
		if err != nil || first < 0 || last < first ||
			header != fmt.Sprintf("bytes=%d-%d", first, last) {
			http.Error(w, "want Range: bytes=FIRST-LAST", http.StatusBadRequest)
			return
		}
	}
	in, size, err := g.store.OpenRange(r.Context(), ledgerFolder+"/"+name.String(), first, last)
	if err != nil {
		g.serveError(w, r, err)
		return
	}
	defer in.Close()
	if last = min(last, size-1); last < first {
		http.Error(w, "the file ends before the range", http.StatusRequestedRangeNotSatisfiable)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(last+1-first, 10))
	if header != "" {
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, size))
		w.WriteHeader(http.StatusPartialContent)
	}
	_, _ = io.CopyN(w, in, last+1-first) // the client sees a response that is cut short
}

func (g gateway) serveError(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, ErrNotFound) {
		http.NotFound(w, r)
		return
	}
	if r.Context().Err() == nil {
		g.onError(err)
	}
	http.Error(w, "the store fails: see the log of concordat backup serve", http.StatusBadGateway)
}
