package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"concordat/ledger"
	"concordat/node/client"
)

const (
	// MaxAnswer bounds the answers that Entries needs from a node.
	MaxAnswer = 4 << 20
	// piece is the size of one request for a part of a file.
	piece = 1 << 20
	// prefixPause is the wait before the end of a file that still grows is read again. A node reads
	// all of that file for each request.
	prefixPause = 200 * time.Millisecond
)

// mark is the place of an entry in a ledger file. It is the same on every node.
type mark struct {
	file, seqno ledger.Seqno // file is the first seqno of the file
	offset      int64
	atEnd       bool // the node had nothing committed after it
}

// Entries returns committed entries from a seqno on, back to back and not verified, or none if the
// node has not committed that seqno. It returns about a megabyte, or one larger entry of at most
// maxEntry bytes. Any goroutine may call it.
func (r *Remote) Entries(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error) {
	if !r.filesOnly.Load() {
		path := "/node/ledger_entries?since=" + strconv.FormatUint(from, 10)
		a, err := r.Client.Do(ctx, http.MethodGet, path, nil, nil)
		if err != nil {
			return nil, err
		}
		if err := a.Err(); err == nil {
			return a.Body, nil
		} else if a.Status != http.StatusNotFound {
			return nil, err
		}
		r.filesOnly.Store(unserved(a))
	}
	return r.fromFiles(ctx, from, maxEntry)
}

// fromFiles does the same as Entries by the routes of CCF, which serve ledger files.
func (r *Remote) fromFiles(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error) {
	at := mark{offset: chunkHeader}
	if m := r.mark.Load(); m != nil && m.seqno <= from {
		at = *m
	}
	last, err := r.Committed(ctx)
	if err != nil || from > last.Seqno {
		return nil, err
	}
	if at.atEnd {
		if err := sleep(ctx, prefixPause); err != nil {
			return nil, err
		}
	}
	run, err := r.scan(ctx, &scan{at: at, from: from, maxEntry: maxEntry})
	if err != nil && at.file != 0 && ctx.Err() == nil { // the entry may be in the next file
		run, err = r.scan(ctx, &scan{at: mark{offset: chunkHeader}, from: from, maxEntry: maxEntry})
	}
	return run, err
}

// scan is the search for entries in a file, from a mark on.
type scan struct {
	at       mark // of the first byte of rest
	rest     []byte
	from     ledger.Seqno
	maxEntry int
}

func (r *Remote) scan(ctx context.Context, s *scan) ([]byte, error) {
	path := chunkShelf.path + strconv.FormatUint(s.from, 10) + "&include_committed_prefix=true"
	for {
		start := s.at.offset + int64(len(s.rest))
		h := http.Header{"Range": {fmt.Sprintf("bytes=%d-%d", start, start+piece-1)}}
		a, err := r.Client.Do(ctx, http.MethodGet, path, h, nil)
		switch {
		case err != nil:
			return nil, err
		case unserved(a):
			return nil, chunkShelf.unserved()
		case a.Status == http.StatusNotFound:
			return nil, fmt.Errorf("a ledger file with entry %d is %w: also name a node or a folder that has it", s.from, ErrNotFound)
		}
		last, err := s.add(a)
		if err != nil {
			return nil, err
		}
		run, end, err := s.cut(last)
		if len(run) > 0 {
			end.atEnd = end.seqno == last && a.Header.Get("x-ms-ccf-ledger-chunk-kind") != ""
			r.mark.Store(&end)
		}
		if len(run) > 0 || err != nil {
			return run, err
		}
	}
}

// add takes the next part of the file, and returns the last seqno of the file.
func (s *scan) add(a *client.Answer) (last ledger.Seqno, err error) {
	if err := a.Err(); err != nil {
		return 0, err
	}
	var first ledger.Seqno
	name := a.Header.Get(chunkShelf.header)
	_, err = fmt.Sscanf(name, "ledger_%d-%d", &first, &last)
	if s.at.file == 0 {
		s.at.file, s.at.seqno = first, first
	}
	if err != nil || first != s.at.file || first == 0 || first > s.from || last < s.from ||
		a.Status != http.StatusPartialContent || len(a.Body) == 0 {
		return 0, fmt.Errorf("asked for a part of the file with entry %d, and got %d bytes of %.80q",
			s.from, len(a.Body), name)
	}
	s.rest = append(s.rest, a.Body...)
	return last, nil
}

// cut skips the entries before the wanted one. It returns the whole entries from there on, with the
// mark of the last one. The table of positions follows the entry `last`. The entries are a copy, or
// a node could make each small one hold on to a large answer.
func (s *scan) cut(last ledger.Seqno) (run []byte, end mark, err error) {
	size := 0
	for at := s.at; at.seqno <= last && len(s.rest)-size >= ledger.HeaderSize; at.seqno++ {
		h, err := ledger.ParseHeader(s.rest[size:])
		if err == nil && h.Total() > uint64(s.maxEntry) {
			err = errors.New("it is larger than allowed")
		}
		if err != nil {
			return nil, end, fmt.Errorf("entry %d: %w", at.seqno, err)
		}
		n := int(h.Total())
		if n > len(s.rest)-size {
			break
		}
		end = at
		if at.offset += int64(n); at.seqno < s.from {
			s.rest, s.at.offset, s.at.seqno = s.rest[n:], at.offset, at.seqno+1
		} else {
			size += n
		}
	}
	return bytes.Clone(s.rest[:size]), end, nil
}
