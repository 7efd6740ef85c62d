package operator

import (
	"errors"
	"io"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/cluster/membership"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/storage/snapshots"
)

// Operator features of an interface (docs/spec/ccf.md).
const (
	featureSnapshots      = "SnapshotRead"
	featureChunks         = "LedgerChunkRead"
	featureCreateSnapshot = "SnapshotCreate"
	featureCreateChunk    = "LedgerChunkCreate" // Concordat's own
)

// FileStore has the files that operators and joining nodes may read.
type FileStore struct {
	Snapshots *snapshots.Files
	Ledger    *snapshots.Chunks
	Models    ModelFiles
	// Published returns the address under which clients reach this node on an interface.
	Published func(iface string) string
	// Entries returns entries from first to at most last, in runs: up to maxBytes, but at least
	// one entry.
	Entries func(first, last ledger.Seqno, maxBytes int) ([][]byte, error)
	// IsOnlyArchived, if set, reports whether ledger.archive_url has an entry that this node lacks.
	IsOnlyArchived func(ledger.Seqno) bool

	lastLarge largeEntryCache
}

// fileServer serves one kind of file over HTTP.
type fileServer struct {
	feature, header, kind string
	open                  func(name string) (*snapshots.File, error)
	extraHeaders          []server.Field // headers
	digests               *digestCache
}

// copyBufferSize is the part of a file that is in memory for each client.
const copyBufferSize = 64 << 10

func (h *handlers) fileEndpoints() []frontend.Endpoint {
	if h.Files == nil {
		return nil
	}
	var list []frontend.Endpoint
	add := func(path, feature string, ungated bool, handler func(*frontend.Context) error) {
		for _, verb := range []string{http.MethodGet, http.MethodHead} {
			list = append(list, frontend.Endpoint{
				Verb: verb, Path: path, Forwarding: frontend.ForwardNever,
				Mode: frontend.NoTx, Hidden: true,
				Feature: feature, Ungated: ungated, Handler: handler,
			})
		}
	}
	sums := &digestCache{}
	snapshot := &fileServer{
		feature: featureSnapshots, header: "x-ms-ccf-snapshot-name", kind: "snapshot",
		open: h.Files.Snapshots.Open, digests: sums,
	}
	add("/snapshot", featureSnapshots, true, h.redirectToSnapshot)
	add("/snapshot/{snapshot_name}", featureSnapshots, true, func(c *frontend.Context) error {
		return snapshot.serveFile(c, c.Param("snapshot_name"))
	})
	chunkServer := &fileServer{feature: featureChunks, header: "x-ms-ccf-ledger-chunk-name",
		kind: "ledger chunk", open: func(name string) (*snapshots.File, error) {
			return h.Files.Ledger.OpenChunk(name)
		}, digests: sums}
	prefixServer := *chunkServer
	prefixServer.extraHeaders = []server.Field{
		{Name: "x-ms-ccf-ledger-chunk-kind", Value: "committed-prefix"}, noStore,
	}
	prefixServer.open = func(name string) (*snapshots.File, error) {
		return h.Files.Ledger.OpenPrefix(name, h.Node.LastSigned())
	}
	// versions between two releases use the second
	for _, path := range []string{"/ledger_chunk", "/ledger-chunk"} {
		add(path, featureChunks, false, h.redirectToChunk)
		add(path+"/{chunk_name}", featureChunks, false, func(c *frontend.Context) error {
			return chunkServer.serveFile(c, c.Param("chunk_name"))
		})
		add(path+"/committed_prefix/{chunk_name}", featureChunks, false,
			func(c *frontend.Context) error {
				return prefixServer.serveFile(c, c.Param("chunk_name"))
			})
	}
	sealedFile := &fileServer{
		feature: featureChunks, header: "x-concordat-model-file-name", kind: "file of a model",
		open: h.openModel, digests: sums,
	}
	add("/model_files", featureChunks, false, h.listModels)
	add("/model_files/{file_name}", featureChunks, false, func(c *frontend.Context) error {
		return sealedFile.serveFile(c, c.Param("file_name"))
	})
	add("/keyring_files", featureChunks, false, h.listKeyringFiles)
	add("/keyring_files/{file_name}", featureChunks, false, func(c *frontend.Context) error {
		return h.getKeyringFile(c, sums)
	})
	add("/ledger_entries", featureChunks, false, h.getLedgerEntries)
	return append(list, h.filePostEndpoints()...)
}

// filePostEndpoints returns those by which backups ask for files, and report what they have.
func (h *handlers) filePostEndpoints() (list []frontend.Endpoint) {
	addPost := func(path, feature string, handler func(*frontend.Context) error) {
		list = append(list, frontend.Endpoint{
			Verb: http.MethodPost, Path: path, Mode: frontend.ReadWrite,
			Forwarding: frontend.ForwardAlways, Hidden: true, Feature: feature, Handler: handler,
		})
	}
	addPost("/snapshot:create", featureCreateSnapshot, createSnapshot)
	addPost("/ledger_chunk:create", featureCreateChunk, h.endChunk)
	addPost("/keyring_files:report", featureChunks, h.reportKeyringFiles)
	return append(list, frontend.Endpoint{
		Verb: http.MethodPost, Path: "/backup:report", Mode: frontend.NoTx, Hidden: true,
		Forwarding: frontend.ForwardNever, Feature: featureChunks, Handler: h.reportBackup,
	})
}

// noStore is for responses that soon change.
var noStore = server.Field{Name: "cache-control", Value: "no-store"}

// createSnapshot asks for a snapshot at the next signature transaction. It writes the request to
// the ledger, so that there is something to sign.
func createSnapshot(c *frontend.Context) error {
	service, ok, err := readCell(c, tables.Service)
	if err != nil {
		return err
	}
	if !ok || service.Status != tables.ServiceOpen {
		return frontend.Errorf(http.StatusServiceUnavailable, frontend.CodeFrontendNotOpen,
			"There are no snapshots before the service is open.")
	}
	if err := tables.SnapshotRequest.Put(c.Tx(), true); err != nil {
		return err
	}
	c.ForceSnapshot()
	return c.Raw(http.StatusNoContent, "", nil)
}

// minChunkInterval is the least time between two chunks that were ended on request. It keeps the
// files of a ledger few and large.
const minChunkInterval = time.Minute

// endChunk ends the open ledger chunk at the next signature transaction, so that a backup copy can
// have all of it. If nothing was written since the last chunk, it does nothing. It writes the
// request to the ledger, as for a snapshot. So its time is known to every later primary.
func (h *handlers) endChunk(c *frontend.Context) error {
	_, err := h.Files.Ledger.ChunkOf(c.Ledger().Last().Seqno)
	if err == nil {
		return c.Raw(http.StatusNoContent, "", nil)
	}
	if !errors.Is(err, snapshots.ErrNotFound) {
		return err
	}
	requestedAt, _, err := readCell(c, tables.ChunkRequest)
	if err != nil {
		return err
	}
	now := h.Now()
	if wait := minChunkInterval - now.Sub(time.Unix(requestedAt, 0)); 0 < wait &&
		wait <= minChunkInterval {
		e := frontend.Errorf(http.StatusTooManyRequests, frontend.CodeTooManyLedgerChunks,
			"A ledger chunk was ended on request less than %s ago. Ask again later.",
			minChunkInterval)
		e.Header = []server.Field{{
			Name: "retry-after", Value: strconv.Itoa(int(math.Ceil(wait.Seconds()))),
		}}
		return e
	}
	if err := tables.ChunkRequest.Put(c.Tx(), now.Unix()); err != nil {
		return err
	}
	c.ForceChunk()
	return c.Raw(http.StatusNoContent, "", nil)
}

// redirectToSnapshot redirects to the newest snapshot, on the primary, which makes them.
func (h *handlers) redirectToSnapshot(c *frontend.Context) error {
	_, given := c.Query.Lookup("since")
	released := c.HasFeature(featureSnapshots)
	since, err := parseSinceParam(c) // 7.0.0-dev5 takes anything else for 0
	if err != nil && given && released {
		return err
	}
	if !canReplicate(c) {
		if address, err := h.primaryAddress(c); err == nil {
			to := "https://" + address + "/node/snapshot"
			if given {
				to += "?since=" + strconv.FormatUint(since, 10)
			}
			return redirectError(to,
				"This node is not the primary: ask the primary for its newest snapshot.")
		}
	}
	after := since
	if released && since > 0 {
		after-- // the releases include the snapshot of since
	}
	name, ok, err := h.Files.Snapshots.Newest(after)
	switch {
	case err != nil:
		return err
	case ok:
		return h.redirectToSelf(c, "/node/snapshot/"+name.String())
	case given:
		return notFound("This node has no committed snapshots since " +
			strconv.FormatUint(since, 10))
	}
	return notFound("This node has no committed snapshots")
}

func parseSinceParam(c *frontend.Context) (ledger.Seqno, error) {
	text, _ := c.Query.Lookup("since")
	since, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, invalidQuery(http.StatusBadRequest,
			"The query parameter 'since' must be a sequence number: it is '%s'", text)
	}
	return since, nil
}

// redirectToChunk redirects to the ledger chunk that has a seqno.
func (h *handlers) redirectToChunk(c *frontend.Context) error {
	since, err := parseSinceParam(c)
	if err != nil {
		return err
	}
	name, err := h.Files.Ledger.ChunkOf(ledger.Seqno(since))
	if err == nil {
		return h.redirectToSelf(c, "/node/ledger_chunk/"+name)
	}
	if !errors.Is(err, snapshots.ErrNotFound) {
		return err
	}
	if h.Files.IsOnlyArchived != nil && h.Files.IsOnlyArchived(since) {
		return frontend.Errorf(http.StatusGone, frontend.CodeResourceNotFound,
			"The ledger chunk with seqno %d is only in the service's backup: ask the operator for it.", since)
	}
	query := "?since=" + strconv.FormatUint(since, 10)
	if text, _ := c.Query.Lookup("include_committed_prefix"); text == "true" {
		name, err := h.Files.Ledger.PrefixOf(ledger.Seqno(since), h.Node.LastSigned())
		if err == nil {
			c.Resp.Set("location",
				"https://"+h.Files.Published(c.Session.Interface.Name)+"/node/ledger_chunk/committed_prefix/"+name)
			c.Resp.Set(noStore.Name, noStore.Value)
			return c.Raw(http.StatusTemporaryRedirect, "", nil)
		}
		if !errors.Is(err, snapshots.ErrNotFound) {
			return err
		}
		query += "&include_committed_prefix=true"
	}
	if address, ok := h.nextNodeForOldChunk(c, ledger.Seqno(since)); ok {
		return redirectError("https://"+address+"/node/ledger_chunk"+query,
			"This node's ledger begins after that seqno: ask the next node.")
	}
	if !canReplicate(c) {
		if address, err := h.primaryAddress(c); err == nil {
			return redirectError("https://"+address+"/node/ledger_chunk"+query,
				"This node has no committed ledger chunk with that seqno: ask the primary.")
		}
	}
	return notFound("This node has no committed ledger chunk with seqno " +
		strconv.FormatUint(since, 10))
}

// nextNodeForOldChunk returns the next node by id, for a seqno before the snapshot that this node
// started from.
func (h *handlers) nextNodeForOldChunk(c *frontend.Context,
	since ledger.Seqno) (address string, ok bool) {
	if began := h.Node.StartupSeqno(); began == 0 || since > began || c.Ledger() == nil {
		return "", false
	}
	others := h.loadNodeList(c).Peers(h.Node.ID())
	behind, _ := slices.BinarySearchFunc(others, h.Node.ID(),
		func(m *membership.Member, id string) int {
			return strings.Compare(m.ID, id)
		})
	for i := range others {
		if address, ok := others[(behind+i)%len(others)].Interface(c.Session.Interface.Name); ok {
			return address, true
		}
	}
	return "", false
}

// redirectToSelf redirects to a path of this node, on the same interface.
func (h *handlers) redirectToSelf(c *frontend.Context, path string) error {
	c.Resp.Set("location", "https://"+h.Files.Published(c.Session.Interface.Name)+path)
	return c.Raw(http.StatusPermanentRedirect, "", nil)
}

func redirectError(location, text string) error {
	e := frontend.Errorf(http.StatusPermanentRedirect,
		frontend.CodeNodeCannotHandleRequest, "%s", text)
	e.Header = append(e.Header, server.Field{Name: "location", Value: location})
	return e
}

// serveFile responds with a file or a part of it. Interfaces that name the feature behave as
// released versions of CCF do, others as 7.0.0-dev5 (docs/spec/ccf.md).
func (s *fileServer) serveFile(c *frontend.Context, name string) error {
	file, err := s.open(name)
	if errors.Is(err, snapshots.ErrNotFound) {
		return notFound("This node does not have a " + s.kind + " named " + name)
	}
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read
	if c.Ledger() == nil {              // members may have closed the service
		return frontend.Errorf(http.StatusServiceUnavailable, frontend.CodeFrontendNotOpen,
			"This node serves no files until it has joined its service: ask another.")
	}
	c.Resp.Set("accept-ranges", "bytes")
	c.Resp.Set(s.header, name)
	for _, f := range s.extraHeaders {
		c.Resp.Set(f.Name, f.Value)
	}
	released := c.HasFeature(s.feature)
	if !released && c.Req.Method == http.MethodHead {
		c.Resp.SetLength(file.Size)
		return c.Raw(http.StatusOK, "", nil)
	}
	w := snapshots.Window{End: file.Size, Partial: !released}
	if text, ok := c.Req.Lookup("range"); ok {
		if w, err = snapshots.ParseRange(text, file.Size, released); err != nil {
			e := frontend.Errorf(http.StatusBadRequest,
				frontend.CodeInvalidHeaderValue, "%s", err.Error())
			e.Header = []server.Field{
				{Name: "accept-ranges", Value: "bytes"}, {Name: s.header, Value: name},
			}
			return e
		}
	}
	if released {
		if done, err := s.setDigestHeaders(c, name, file, w); done || err != nil {
			return err
		}
	}
	status := http.StatusOK
	if w.Partial {
		status = http.StatusPartialContent
		c.Resp.Set("content-range", w.ContentRange(file.Size, released))
	}
	c.Resp.SetLength(w.Len())
	c.Resp.Stream = func(to io.Writer) error { return s.copyRange(to, name, w) }
	return c.Raw(status, "application/octet-stream", nil)
}

// copyRange writes the file. It runs when the response is sent, so it opens the file itself.
func (s *fileServer) copyRange(to io.Writer, name string, w snapshots.Window) error {
	file, err := s.open(name)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(to, io.NewSectionReader(file, w.Start, w.Len()),
		make([]byte, copyBufferSize))
	return errors.Join(err, file.Close())
}

// setDigestHeaders adds the headers of released versions about the content. It reports whether the
// client already has it.
func (s *fileServer) setDigestHeaders(c *frontend.Context, name string, file *snapshots.File,
	w snapshots.Window) (done bool, err error) {
	tag, err := s.digests.getOrCompute("sha-256", name, file, w)
	if err != nil {
		return false, err
	}
	etag := `"sha-256=:` + tag + `:"`
	c.Resp.Set("etag", etag)
	if want, ok := c.Req.Lookup("want-repr-digest"); ok {
		algorithm := preferredDigestAlgorithm(want)
		all, err := s.digests.getOrCompute(algorithm, name, file, snapshots.Window{End: file.Size})
		if err != nil {
			return false, err
		}
		c.Resp.Set("repr-digest", algorithm+"=:"+all+":")
	}
	if match, ok := c.Req.Lookup("if-none-match"); ok &&
		(strings.TrimSpace(match) == "*" || strings.Contains(match, etag)) {
		return true, c.Raw(http.StatusNotModified, "", nil)
	}
	return false, nil
}
