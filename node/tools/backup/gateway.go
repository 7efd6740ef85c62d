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
	"net/http"
	"os"
	"slices"
	"strconv"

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

// serveList lists the files only as far as backup.json reaches. The next run of the backup begins
// there, and needs a node that still has the files after it.
func (g gateway) serveList(w http.ResponseWriter, r *http.Request) {
	m, err := loadManifest(r.Context(), g.store)
	var objects []Object
	if err == nil && m.Point != nil {
		objects, err = g.store.List(r.Context(), ledgerFolder)
	}
	if err != nil {
		g.serveError(w, r, err)
		return
	}
	sizes := map[chunk.Name]int64{}
	var names []chunk.Name
	for _, o := range objects {
		if n, ok := parseCommittedName(o.Name); ok && n.Last <= m.Point.Last.Seqno && o.Size > 0 {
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
