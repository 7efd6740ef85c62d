package operator

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"weak"

	"concordat/ledger"
	"concordat/node/serve/http/frontend"
)

// maxEntriesBytes bounds a response with entries.
const maxEntriesBytes = 1 << 20

// getLedgerEntries responds with the committed entries from a seqno on. A follower asks many times
// a second. The files of CCF's routes would have to be listed, read and hashed for each request.
func (h *handlers) getLedgerEntries(c *frontend.Context) error {
	since, err := parseSinceParam(c)
	if err != nil {
		return err
	}
	c.Resp.Set(noStore.Name, noStore.Value)
	signed := h.Node.LastSigned()
	if since > signed {
		return c.Raw(http.StatusNoContent, "", nil)
	}
	runs, err := h.readEntries(c, since, signed)
	if unavailable, ok := errors.AsType[*frontend.Error](err); ok {
		return unavailable
	}
	size := 0
	for _, run := range runs {
		size += len(run)
	}
	if err != nil || size > maxEntriesBytes {
		return notFound("This node cannot send entry " + strconv.FormatUint(since, 10) +
			" here: ask /node/ledger_chunk for its file.")
	}
	if err := c.ChargeResponse(int64(size)); err != nil {
		return err
	}
	c.Resp.SetLength(int64(size))
	c.Resp.Stream = func(to io.Writer) (err error) {
		for i := 0; i < len(runs) && err == nil; i++ {
			_, err = to.Write(runs[i])
		}
		return err
	}
	return c.Raw(http.StatusOK, "application/octet-stream", nil)
}

// readEntries returns whole entries from since on. With the parameter offset it returns a part of
// that one entry, which is how a large entry is read whose file is only in the archive.
func (h *handlers) readEntries(c *frontend.Context, since, signed ledger.Seqno) ([][]byte, error) {
	text, wantsPart := c.Query.Lookup("offset")
	if !wantsPart {
		return h.Files.Entries(since, signed, maxEntriesBytes)
	}
	entry, err := h.Files.readLargeEntry(since)
	if err != nil {
		return nil, err
	}
	offset, err := strconv.Atoi(text)
	if err != nil || offset < 0 || offset >= len(entry) {
		return nil, invalidQuery(http.StatusBadRequest,
			"The query parameter 'offset' must be a number below the entry's size, %d.", len(entry))
	}
	// a copy, so that a slow client does not retain the entry
	return [][]byte{bytes.Clone(entry[offset:min(offset+maxEntriesBytes, len(entry))])}, nil
}

// largeEntryCache has the entry that was last read in parts, until the next garbage collection.
// Otherwise each part would fetch and verify the whole entry.
type largeEntryCache = atomic.Pointer[weak.Pointer[largeEntry]]

type largeEntry struct {
	seqno ledger.Seqno
	raw   []byte
}

func (s *FileStore) readLargeEntry(seqno ledger.Seqno) ([]byte, error) {
	if cached := s.lastLarge.Load(); cached != nil {
		if e := cached.Value(); e != nil && e.seqno == seqno {
			return e.raw, nil
		}
	}
	runs, err := s.Entries(seqno, seqno, maxEntriesBytes)
	if err != nil {
		return nil, err
	}
	e := &largeEntry{seqno: seqno}
	if len(runs) == 1 {
		e.raw = runs[0]
	} else {
		e.raw = slices.Concat(runs...)
	}
	s.lastLarge.Store(new(weak.Make(e)))
	return e.raw, nil
}
