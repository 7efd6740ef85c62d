package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/client"
)

const (
	// MaxResponse bounds the responses that Entries needs from a node.
	MaxResponse = 4 << 20
	// entryRangeSize is the size of one request for a part of a file.
	entryRangeSize = 1 << 20
	// prefixDelay is the delay before the end of a file that still grows is read again. A node
	// reads all of that file for each request.
	prefixDelay = 200 * time.Millisecond
)

// fileCursor is the position of an entry in a ledger file. It is the same on every node.
type fileCursor struct {
	file, seqno ledger.Seqno // file is the first seqno of the file
	offset      int64
	atEnd       bool // the node had nothing committed after it
}

// Entries returns committed entries from a seqno on, back to back and not verified, or none if the
// node has not committed that seqno. It returns about a megabyte, or one larger entry of at most
// maxEntry bytes. Any goroutine may call it.
func (r *Remote) Entries(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error) {
	return r.Resume(ctx, new(Transfer), from, maxEntry)
}

// Resume is Entries for a caller that may give up and come back: it goes on where the transfer
// stopped. A connection that breaks is no error while each new one brings more bytes.
func (r *Remote) Resume(ctx context.Context, t *Transfer, from ledger.Seqno,
	maxEntry int) ([]byte, error) {
	if t.seqno != from {
		*t = Transfer{OnBytes: t.OnBytes, seqno: from}
	}
	for {
		run, err := r.fetchEntries(ctx, t, maxEntry)
		if !errors.Is(err, errResumable) || ctx.Err() != nil {
			return run, err
		}
	}
}

// FirstEntry is Entries for a caller that needs only the first. Nodes then send no others, unless
// they run CCF.
func (r *Remote) FirstEntry(ctx context.Context, seqno ledger.Seqno, maxEntry int) ([]byte, error) {
	if !r.filesOnly.Load() {
		entry, err := r.fetchInParts(ctx, &Transfer{seqno: seqno}, maxEntry)
		if !errors.Is(err, errNoParts) {
			return entry, err
		}
	}
	return r.Entries(ctx, seqno, maxEntry)
}

// fetchEntries tries the routes from the cheapest on: whole entries, one entry in parts, and files.
func (r *Remote) fetchEntries(ctx context.Context, t *Transfer, maxEntry int) ([]byte, error) {
	if !r.filesOnly.Load() && t.part == nil && t.scan == nil {
		a, err := t.get(ctx, r.Client, entriesPath(t.seqno), nil)
		switch {
		case err != nil:
			return nil, err
		case a.broke != nil:
			return t.splitBrokenRun(a)
		case a.Err() == nil:
			return a.Body, nil
		case a.Status != http.StatusNotFound:
			return nil, a.Err()
		}
		r.filesOnly.Store(isNotServed(a.Answer))
	}
	if !r.filesOnly.Load() && t.scan == nil {
		if entry, err := r.fetchInParts(ctx, t, maxEntry); !errors.Is(err, errNoParts) {
			return entry, err
		}
	}
	t.part = nil
	run, err := r.fetchEntriesFromFiles(ctx, t, maxEntry)
	if e, ok := errors.AsType[*client.ServiceError](err); ok && e.Status == http.StatusGone {
		return nil, fmt.Errorf("entry %d is only in the service's backup, and this node does not send it: name another node or a restored backup as a source", t.seqno)
	}
	return run, err
}

func entriesPath(since ledger.Seqno) string {
	return "/node/ledger_entries?since=" + strconv.FormatUint(since, 10)
}

// errNoParts: the node lacks the entry, or runs CCF.
var errNoParts = errors.New("the node does not send this entry in parts")

// fetchInParts fetches the rest of one entry.
func (r *Remote) fetchInParts(ctx context.Context, t *Transfer, maxEntry int) ([]byte, error) {
	for {
		offset := len(t.part)
		a, err := t.get(ctx, r.Client, fmt.Sprintf("%s&offset=%d", entriesPath(t.seqno), offset), nil)
		switch {
		case err != nil:
			return nil, err
		case a.Status == http.StatusNotFound, a.Status == http.StatusNoContent:
			return nil, errNoParts
		case a.Err() != nil:
			return nil, a.Err()
		}
		entry := append(t.part, a.Body...)
		t.part = nil // unless all is well
		h, err := ledger.ParseHeader(entry)
		switch {
		case err != nil:
			return nil, fmt.Errorf("entry %d: %w", t.seqno, cmp.Or(a.broke, err))
		case h.Total() > uint64(maxEntry):
			return nil, fmt.Errorf("entry %d: it is larger than allowed", t.seqno)
		case h.Total() == uint64(len(entry)):
			return entry, nil
		case h.Total() < uint64(len(entry)), a.broke == nil && len(a.Body) < entryRangeSize:
			return nil, fmt.Errorf("entry %d has %d bytes, and the node sent %d", t.seqno, h.Total(),
				len(entry))
		}
		t.part = entry
	}
}

// fetchEntriesFromFiles does the same as Entries by the routes of CCF, which serve ledger files.
func (r *Remote) fetchEntriesFromFiles(ctx context.Context, t *Transfer,
	maxEntry int) ([]byte, error) {
	if t.scan != nil {
		return r.scanFile(ctx, t, t.scan)
	}
	at, from := fileCursor{offset: chunkHeaderSize}, t.seqno
	if m := r.cursor.Load(); m != nil && m.seqno <= from {
		at = *m
	}
	last, err := r.Committed(ctx)
	if err != nil || from > last.Seqno {
		return nil, err
	}
	if at.atEnd {
		if err := retry.Sleep(ctx, prefixDelay); err != nil {
			return nil, err
		}
	}
	run, err := r.scanFile(ctx, t, &entryScan{cursor: at, from: from, maxEntry: maxEntry})
	if err != nil && at.file != 0 && t.scan == nil && ctx.Err() == nil {
		// the entry may be in the next file
		run, err = r.scanFile(ctx, t, &entryScan{
			cursor: fileCursor{offset: chunkHeaderSize}, from: from, maxEntry: maxEntry,
		})
	}
	return run, err
}

// entryScan is the search for entries in a file, from a cursor on.
type entryScan struct {
	cursor   fileCursor // of the first byte of buf
	buf      []byte
	from     ledger.Seqno
	maxEntry int
}

// scanFile leaves the scan in the transfer if a request fails after others have brought bytes.
func (r *Remote) scanFile(ctx context.Context, t *Transfer, s *entryScan) ([]byte, error) {
	path := chunkRoute.path + strconv.FormatUint(s.from, 10) + "&include_committed_prefix=true"
	for {
		start := s.cursor.offset + int64(len(s.buf))
		h := http.Header{"Range": {fmt.Sprintf("bytes=%d-%d", start, start+entryRangeSize-1)}}
		a, err := t.get(ctx, r.Client, path, h)
		if err != nil {
			return nil, err
		}
		t.scan = nil
		switch {
		case isNotServed(a.Answer):
			return nil, chunkRoute.notServedError()
		case a.Status == http.StatusNotFound:
			return nil, fmt.Errorf("a ledger file with entry %d is %w: also name a node or a folder that has it", s.from, ErrNotFound)
		}
		last, err := s.appendRange(a.Answer)
		if err != nil {
			return nil, err
		}
		run, end, err := s.cutEntries(last)
		if len(run) > 0 {
			end.atEnd = end.seqno == last && a.Header.Get("x-ms-ccf-ledger-chunk-kind") != ""
			r.cursor.Store(&end)
		}
		if len(run) > 0 || err != nil {
			return run, err
		}
		t.scan = s
	}
}

// appendRange takes the next part of the file, and returns the last seqno of the file.
func (s *entryScan) appendRange(a *client.Answer) (last ledger.Seqno, err error) {
	if err := a.Err(); err != nil {
		return 0, err
	}
	var first ledger.Seqno
	name := a.Header.Get(chunkRoute.header)
	_, err = fmt.Sscanf(name, "ledger_%d-%d", &first, &last)
	if s.cursor.file == 0 {
		s.cursor.file, s.cursor.seqno = first, first
	}
	if err != nil || first != s.cursor.file || first == 0 || first > s.from || last < s.from ||
		a.Status != http.StatusPartialContent || len(a.Body) == 0 {
		return 0, fmt.Errorf("asked for a part of the file with entry %d, and got %d bytes of %.80q",
			s.from, len(a.Body), name)
	}
	s.buf = append(s.buf, a.Body...)
	return last, nil
}

// cutEntries skips the entries before the wanted one. It returns the whole entries from there on,
// with the cursor of the last one. The table of positions follows the entry `last`. The entries are
// a copy, or a node could make each small one retain a large response.
func (s *entryScan) cutEntries(last ledger.Seqno) (run []byte, end fileCursor, err error) {
	size := 0
	for at := s.cursor; at.seqno <= last && len(s.buf)-size >= ledger.HeaderSize; at.seqno++ {
		h, err := ledger.ParseHeader(s.buf[size:])
		if err == nil && h.Total() > uint64(s.maxEntry) {
			err = errors.New("it is larger than allowed")
		}
		if err != nil {
			return nil, end, fmt.Errorf("entry %d: %w", at.seqno, err)
		}
		n := int(h.Total())
		if n > len(s.buf)-size {
			break
		}
		end = at
		if at.offset += int64(n); at.seqno < s.from {
			s.buf, s.cursor.offset, s.cursor.seqno = s.buf[n:], at.offset, at.seqno+1
		} else {
			size += n
		}
	}
	return bytes.Clone(s.buf[:size]), end, nil
}
