package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"concordat/ledger"
	"concordat/ledger/sealed"
	"concordat/node/client"
)

// Remote is a Source that reads a node's files over HTTP, from interfaces with the operator
// features LedgerChunkRead and SnapshotRead. The TLS certificate shows that the node is of the
// service. Its files are audited all the same.
type Remote struct {
	Client *client.Client

	// primary is the client's primary, if it answered when it was first needed.
	primary struct {
		sync.Once
		node      *Remote
		committed ledger.TxID // in that answer
	}

	// For Entries.
	filesOnly atomic.Bool                // the node has only the routes of CCF
	cursor    atomic.Pointer[fileCursor] // the last entry that was read from a file
}

// fetchRangeSize is the size of one request.
const fetchRangeSize = 8 << 20

// fileRoute is the route at which a node serves one kind of file.
type fileRoute struct{ description, header, feature, path string }

var (
	chunkRoute = fileRoute{
		"committed chunks", "x-ms-ccf-ledger-chunk-name", "LedgerChunkRead",
		"/node/ledger_chunk?since=",
	}
	snapshotRoute = fileRoute{
		"snapshots", "x-ms-ccf-snapshot-name", "SnapshotRead", "/node/snapshot",
	}
	modelRoute = fileRoute{
		"models", "x-concordat-model-file-name", "LedgerChunkRead", "/node/model_files",
	}
)

// Chunk implements Source.
func (r *Remote) Chunk(ctx context.Context, seqno ledger.Seqno) (Object, error) {
	path := chunkRoute.path + strconv.FormatUint(seqno, 10)
	o, err := r.headObject(ctx, &chunkRoute, path)
	if errors.As(err, &elsewhereError{}) && r.hasOwnEntries(ctx, seqno) {
		return o, err
	}
	return r.followToOthers(ctx, &chunkRoute, path, o, err)
}

// Snapshots implements Source. It returns only the newest one, because nodes name no others.
func (r *Remote) Snapshots(ctx context.Context) ([]Object, error) {
	o, err := r.headObject(ctx, &snapshotRoute, snapshotRoute.path)
	o, err = r.followToOthers(ctx, &snapshotRoute, snapshotRoute.path, o, err)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return []Object{o}, nil
}

// headObject fetches the name and the size of a file.
func (r *Remote) headObject(ctx context.Context, s *fileRoute, path string) (Object, error) {
	a, err := r.Client.Intercept(keepAtNode).Do(ctx, http.MethodHead, path, nil, nil)
	if err != nil {
		return Object{}, err
	}
	if a.Status == http.StatusNotFound {
		return Object{}, r.explainNotFound(ctx, s, path)
	}
	if to, err := url.Parse(a.Header.Get("Location")); a.Status == statusElsewhere && err == nil {
		return Object{}, elsewhereError{to.Host}
	}
	if a.Status == http.StatusGone {
		return Object{}, fmt.Errorf("%s: the node keeps this file only in the backup of its ledger.archive_url: restore that one, and copy from its folder with --ledger first", path)
	}
	if err := a.Err(); err != nil {
		return Object{}, err
	}
	o := Object{Name: a.Header.Get(s.header)}
	o.Size, err = strconv.ParseInt(a.Header.Get("Content-Length"), 10, 64)
	if err != nil || o.Name == "" {
		return Object{},
			fmt.Errorf("%s: the answer names no file and size: is this a node that serves its %s?",
				path, s.description)
	}
	return o, nil
}

// explainNotFound distinguishes a missing file from an interface that does not serve such files and
// answers with an empty body.
func (r *Remote) explainNotFound(ctx context.Context, s *fileRoute, path string) error {
	a, err := r.Client.Intercept(keepAtNode).Do(ctx, http.MethodGet, path, nil, nil)
	if err != nil {
		return err
	}
	if isNotServed(a) {
		return s.notServedError()
	}
	return fmt.Errorf("%s: %w", path, ErrNotFound)
}

func (s *fileRoute) notServedError() error {
	return fmt.Errorf("this interface of the node does not serve %s: add %s to its enabled_operator_features, or copy from the node's folders", s.description, s.feature)
}

// isNotServed reports whether a response is for a path that the interface does not have. An
// interface that lists its features answers with an empty body, and any other one with the text
// that it has for every unknown path.
func isNotServed(a *client.Answer) bool {
	var e *client.ServiceError
	return a.Status == http.StatusNotFound &&
		(len(a.Body) == 0 || errors.As(a.Err(), &e) && strings.HasPrefix(e.Message, "Unknown path"))
}

// Fetch implements Source. It requests the file by its content, not by its name. Any node may
// answer, because committed chunks are the same on all of them. After a response that broke off,
// it goes on with the next byte.
func (r *Remote) Fetch(ctx context.Context, o Object, to io.Writer) error {
	s, path := &snapshotRoute, snapshotRoute.path+"/"+o.Name
	if first, ok := strings.CutPrefix(o.Name, "ledger_"); ok {
		first, _, _ = strings.Cut(first, "-")
		s, path = &chunkRoute, chunkRoute.path+first
	}
	if _, ok := sealed.ParseName(o.Name); ok {
		s, path = &modelRoute, modelRoute.path+"/"+o.Name
	}
	node := cmp.Or(o.node, r.Client).Intercept(keepAtNode)
	for at := int64(0); at < o.Size; {
		end := min(at+fetchRangeSize, o.Size)
		a, broken, err := node.GetRange(ctx, path, at, end-1)
		if err == nil && (a.Status == http.StatusNotFound || a.Status == statusElsewhere) {
			err = fmt.Errorf("the node has removed the file: %w", ErrNotFound)
		}
		if err == nil {
			err = a.Err()
		}
		if err != nil {
			return err
		}
		if broken && (at == 0 || a.Status == http.StatusPartialContent) {
			end = min(end, at+int64(len(a.Body)))
		}
		if a.Header.Get(s.header) != o.Name || int64(len(a.Body)) != end-at {
			return fmt.Errorf("asked for bytes %d to %d of %s, and got %d bytes of %.80q: the node's files changed meanwhile; run the backup again",
				at, end, o.Name, len(a.Body), a.Header.Get(s.header))
		}
		if _, err := to.Write(a.Body); err != nil {
			return err
		}
		at = end
	}
	return nil
}

// LastSeqno implements Source.
func (r *Remote) LastSeqno(ctx context.Context) ledger.Seqno {
	id, err := r.Committed(ctx)
	if err != nil {
		return 0
	}
	return id.Seqno
}

// Committed returns the newest transaction that the service committed.
func (r *Remote) Committed(ctx context.Context) (ledger.TxID, error) {
	var commit struct {
		ID string `json:"transaction_id"`
	}
	if err := r.Client.GetJSON(ctx, "/node/commit", &commit); err != nil {
		return ledger.TxID{}, err
	}
	return ledger.ParseTxID(commit.ID)
}
