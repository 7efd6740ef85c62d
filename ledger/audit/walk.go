package audit

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"concordat/ledger"
)

// entryPosition is the file of an entry, and its byte offset there.
type entryPosition struct {
	file   *chunkFile
	offset int64
}

// entryVisitor receives the entries from a chunkWalker, in order.
type entryVisitor interface {
	// beginFile is called before the entries of a file.
	beginFile(f *chunkFile)
	// prepareEntry does the work that needs no other entry. Several goroutines call it at once.
	prepareEntry(p *preparedEntry)
	// visitEntry checks one framed and prepared entry. It returns false if the rest of the file
	// makes no sense without it. The memory of p is reused.
	visitEntry(p *preparedEntry, at entryPosition) bool
	// endFile is called after the entries of a file.
	endFile(f *chunkFile, complete bool)
}

const (
	fileHeaderSize = 8 // u64 offset of the positions table, 0 in an open file
	positionSize   = 4 // u32, offset of an entry
	readBufferSize = 1 << 20
)

// The two offsets of the seqno in an entry.
const (
	seqnoOffsetInIV     = ledger.HeaderSize + ledger.TagSize
	seqnoOffsetInPublic = seqnoOffsetInIV + ledger.IVSize + 8 + 1
)

// chunkWalker reads files entry by entry and checks their headers, tables and names.
type chunkWalker struct {
	report       *Report
	progress     func(Progress)
	totalBytes   int64
	bytesRead    int64
	lastProgress int64
	seqno        ledger.Seqno
	secondPass   bool // over the same files; it reports nothing again
	pool         blockPool
}

func (w *chunkWalker) walkFiles(files []chunkFile, v entryVisitor) error {
	var next *prefetchedFile
	defer func() { next.close() }()
	for i := range files {
		current := next
		if next = nil; i+1 < len(files) {
			next = w.prefetchFile(&files[i+1], v)
		}
		if err := w.walkFile(&files[i], current, v, i == len(files)-1); err != nil {
			return err
		}
	}
	if w.progress != nil && len(files) > 0 {
		w.progress(Progress{Read: w.bytesRead, Total: w.totalBytes, Seqno: w.seqno})
	}
	return nil
}

func (w *chunkWalker) reportInvalid(f *chunkFile, offset int64, format string, args ...any) {
	w.addInvalid(Finding{Kind: Chunk, File: f.name, Offset: offset, Text: fmt.Sprintf(format,
		args...)})
}

// reportUnreadable reports an entry whose end is not known, so that the rest of its file cannot be
// read.
func (w *chunkWalker) reportUnreadable(c *chunkCursor, offset int64, format string, args ...any) {
	entry := c.first + c.summary.Entries
	c.broken = true
	w.addInvalid(Finding{
		Kind: Unreadable, File: c.name, Offset: offset, faultSeqno: entry, hidesState: true,
		Text: fmt.Sprintf("entry %d "+format, append([]any{entry}, args...)...),
	})
}

func (w *chunkWalker) addInvalid(f Finding) {
	if f.Severity = Invalid; !w.secondPass {
		w.report.addFinding(f)
	}
}

// chunkCursor is one file that is being read.
type chunkCursor struct {
	*chunkFile
	r         *bufio.Reader
	handle    *os.File
	readahead *readahead    // from the first entry on, until it is used
	end       int64         // where the entries end
	table     *bufio.Reader // nil when there is none
	positions int64         // in the table
	broken    bool          // its rest cannot be read
	summary   File
}

// walkFile reads one file. prefetched is that file if prefetchFile opened it, else nil.
func (w *chunkWalker) walkFile(f *chunkFile, prefetched *prefetchedFile, v entryVisitor,
	last bool) error {
	c := &chunkCursor{chunkFile: f}
	if prefetched == nil {
		handle, err := f.open()
		if err != nil {
			return err
		}
		defer handle.Close()
		c.handle = handle
	} else {
		defer prefetched.handle.Close()
		c.handle, c.readahead = prefetched.handle, prefetched.readahead
	}
	defer func() { c.readahead.close() }()
	c.summary = File{Path: f.path, First: f.first, Committed: f.committed}
	v.beginFile(f)
	if err := w.readChunkHeader(c, last); err != nil {
		return err
	}
	if err := w.walkEntries(c, v, last); err != nil {
		return err
	}
	v.endFile(f, c.summary.Complete && !c.broken)
	if !w.secondPass {
		w.report.Files = append(w.report.Files, c.summary)
	}
	return nil
}

// readChunkHeader reads the file header and finds the positions table.
func (w *chunkWalker) readChunkHeader(c *chunkCursor, last bool) error {
	var head [fileHeaderSize]byte
	_, short := c.handle.ReadAt(head[:], 0)
	if short != nil && !errors.Is(short, io.EOF) {
		return fmt.Errorf("reading %s: %w", c.path, short)
	}
	// after the header, so that the size includes the table that it names
	info, err := c.handle.Stat()
	if err != nil {
		return fmt.Errorf("reading %s: %w", c.path, err)
	}
	c.size = info.Size()
	c.end = c.size
	if short != nil {
		if c.committed || !last {
			w.reportInvalid(c.chunkFile, 0, "the file ends within its first eight bytes")
		} else {
			w.reportTornTail(c, 0)
		}
		c.end = 0
		return nil
	}
	at := binary.LittleEndian.Uint64(head[:])
	switch {
	case at == 0 && (c.committed || c.last != 0):
		w.reportInvalid(c.chunkFile, 0,
			"its name says it is complete, but it has no positions table")
	case at == 0:
	case at < fileHeaderSize || at > uint64(c.size) || (uint64(c.size)-at)%positionSize != 0:
		w.reportInvalid(c.chunkFile, 0,
			"the header points to a positions table at %d, which cannot be in a file of %d bytes",
			at, c.size)
		w.guessTableOffset(c)
	default:
		c.summary.Complete, c.end = true, int64(at)
		c.positions = (c.size - c.end) / positionSize
		c.table = newSectionBuffer(c.handle, c.end, c.size, readBufferSize/16)
	}
	return nil
}

// newSectionBuffer reads a byte range of a file, with a buffer no larger than the range.
func newSectionBuffer(f io.ReaderAt, from, to, buffer int64) *bufio.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(f, from, to-from), int(min(buffer, to-from)))
}

// guessTableOffset finds where the entries end in a file whose header is damaged, from the number
// of entries in its name. Without that number, entries are read until they make no sense.
func (w *chunkWalker) guessTableOffset(c *chunkCursor) {
	if c.last != 0 {
		if n := int64(c.last-c.first+1) * positionSize; n > 0 && n < c.size-fileHeaderSize {
			c.end = c.size - n
		}
	}
}

// walkEntries reads entry after entry. A broken one ends the file, since nothing tells where the
// next one begins.
func (w *chunkWalker) walkEntries(c *chunkCursor, v entryVisitor, last bool) error {
	offset := int64(fileHeaderSize)
	var buf []byte
	for {
		var ok bool
		if offset, ok = w.visitWithReadahead(c, v, offset); !ok {
			return nil
		}
		if offset >= c.end {
			return w.checkEnd(c, offset)
		}
		c.r = newSectionBuffer(c.handle, offset, c.end, readBufferSize)
		raw, err := w.readEntry(c, offset, &buf, last)
		if err != nil {
			return err
		}
		if raw == nil {
			return nil
		}
		p := preparedEntry{raw: raw}
		if v.prepareEntry(&p); !w.visitEntry(c, v, &p, offset) {
			return nil
		}
		offset += int64(len(raw))
	}
}

// visitEntry passes an entry to the visitor, unless it ends the file.
func (w *chunkWalker) visitEntry(c *chunkCursor, v entryVisitor, p *preparedEntry,
	offset int64) bool {
	if expected := c.first + c.summary.Entries; p.err != nil || p.e.Seqno != expected {
		p.nextIsReadable = c.entryBeginsAt(offset+int64(len(p.raw)), expected+1)
	}
	if !v.visitEntry(p, entryPosition{c.chunkFile, offset}) {
		return false
	}
	w.checkPosition(c, offset)
	c.summary.Entries++
	w.advanceProgress(int64(len(p.raw)), c.first+c.summary.Entries-1)
	return true
}

// readEntry returns the framed entry at offset, or nil when there is none.
func (w *chunkWalker) readEntry(c *chunkCursor, offset int64, buf *[]byte,
	last bool) ([]byte, error) {
	head, err := c.r.Peek(ledger.HeaderSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("reading %s: %w", c.path, err)
	}
	if len(head) < ledger.HeaderSize {
		if !last && w.isUnfinishedTable(c, offset) {
			return nil, nil
		}
		return nil, w.handleShortEntry(c, offset, last)
	}
	h, err := ledger.ParseHeader(head)
	if err != nil && w.isUnfinishedTable(c, offset) {
		return nil, nil
	}
	if err != nil {
		w.reportUnreadable(c, offset, "cannot be read: %v", err)
		return nil, nil
	}
	if h.Total() > uint64(c.end-offset) {
		return nil, w.handleShortEntry(c, offset, last)
	}
	if uint64(cap(*buf)) < h.Total() {
		*buf = make([]byte, h.Total())
	}
	raw := (*buf)[:h.Total()]
	if _, err := io.ReadFull(c.r, raw); err != nil {
		return nil, fmt.Errorf("reading %s: %w", c.path, err)
	}
	return raw, nil
}

// handleShortEntry handles an entry that goes beyond the end of its file. At the end of an open
// chunk a crash explains it. Anywhere else it is damage, and also if the next entry can be found in
// the bytes that follow.
func (w *chunkWalker) handleShortEntry(c *chunkCursor, offset int64, last bool) error {
	if c.summary.Complete || c.committed || !last {
		w.reportUnreadable(c, offset, "goes beyond the end of the entries at byte %d", c.end)
		return nil
	}
	follows, err := w.findNextEntry(c, offset)
	if err != nil {
		return err
	}
	if follows >= 0 {
		w.reportUnreadable(c, offset,
			"claims to go beyond the end of the file, yet the next one begins at byte %d", follows)
		return nil
	}
	w.reportTornTail(c, offset)
	return nil
}

// isUnfinishedTable reports whether the rest of an open file is its positions table, or the
// beginning of it. A node writes the table before the header that names it, and may end in between.
func (w *chunkWalker) isUnfinishedTable(c *chunkCursor, offset int64) bool {
	if c.summary.Complete || c.committed || c.end-offset > positionSize*int64(c.summary.Entries) {
		return false
	}
	var slot [positionSize]byte
	var head [ledger.HeaderSize]byte
	for at, entry := offset, int64(fileHeaderSize); at < c.end; at += positionSize {
		got := slot[:min(positionSize, c.end-at)]
		_, errLine := c.handle.ReadAt(got, at)
		_, errHead := c.handle.ReadAt(head[:], entry)
		h, err := ledger.ParseHeader(head[:])
		if errors.Join(errLine, errHead, err) != nil ||
			!bytes.HasPrefix(binary.LittleEndian.AppendUint32(nil, uint32(entry)), got) {
			return false
		}
		entry += int64(h.Total())
	}
	if !w.secondPass {
		w.report.addFinding(Finding{
			Kind: Chunk, File: c.name, Offset: offset,
			Text: "the rest is its positions table: a node ended while it completed the file",
		})
	}
	return true
}

func (w *chunkWalker) reportTornTail(c *chunkCursor, offset int64) {
	c.summary.Torn = c.end - offset
	if !w.secondPass {
		w.report.Torn = &Torn{File: c.name, Offset: offset, Bytes: c.end - offset}
	}
}

// findNextEntry looks for the next entry after a supposedly torn one, by the two places that hold
// its seqno. It returns -1 if there is none.
func (w *chunkWalker) findNextEntry(c *chunkCursor, offset int64) (int64, error) {
	b := make([]byte, min(c.end-offset, readBufferSize*16))
	if _, err := c.handle.ReadAt(b, offset); err != nil {
		return -1, fmt.Errorf("reading %s: %w", c.path, err)
	}
	seqno := binary.LittleEndian.AppendUint64(nil, c.first+c.summary.Entries+1)
	for from := seqnoOffsetInIV; from < len(b); {
		i := bytes.Index(b[from:], seqno)
		if i < 0 {
			break
		}
		start := from + i - seqnoOffsetInIV
		if start > 0 && start+seqnoOffsetInPublic+8 <= len(b) &&
			bytes.Equal(b[start+seqnoOffsetInPublic:start+seqnoOffsetInPublic+8], seqno) {
			return offset + int64(start), nil
		}
		from += i + 1
	}
	return -1, nil
}

// entryBeginsAt reports whether the entries end at an offset, or an entry seems to begin there.
func (c *chunkCursor) entryBeginsAt(offset int64, seqno ledger.Seqno) bool {
	if offset == c.end {
		return true
	}
	var b [seqnoOffsetInPublic + 8]byte
	_, err := c.handle.ReadAt(b[:], offset)
	return err == nil && offset+int64(len(b)) <= c.end &&
		binary.LittleEndian.Uint64(b[seqnoOffsetInIV:]) == seqno &&
		binary.LittleEndian.Uint64(b[seqnoOffsetInPublic:]) == seqno
}

// checkPosition compares one slot of the positions table with an entry.
func (w *chunkWalker) checkPosition(c *chunkCursor, offset int64) {
	if c.table == nil || int64(c.summary.Entries) >= c.positions {
		return
	}
	b, err := c.table.Peek(positionSize)
	if err != nil {
		return // the table was found to be this long
	}
	got := binary.LittleEndian.Uint32(b)
	_, _ = c.table.Discard(positionSize)
	if int64(got) != offset {
		at := c.end + positionSize*int64(c.summary.Entries)
		w.reportInvalid(c.chunkFile, at,
			"the positions table puts entry %d at byte %d, it is at %d",
			c.first+c.summary.Entries, got, offset)
	}
}

// checkEnd compares the table and the name with the entries of the file.
func (w *chunkWalker) checkEnd(c *chunkCursor, offset int64) error {
	if c.table != nil && int64(c.summary.Entries) != c.positions {
		w.reportInvalid(c.chunkFile, c.end, "the positions table has %d lines for %d entries",
			c.positions, c.summary.Entries)
	}
	if c.summary.Complete && c.summary.Entries == 0 {
		w.reportInvalid(c.chunkFile, 0, "a complete file without entries")
	}
	if c.last != 0 && c.summary.Last() != c.last {
		w.reportInvalid(c.chunkFile, offset, "its name ends at %d, its entries at %d", c.last,
			c.summary.Last())
	}
	return nil
}

func (w *chunkWalker) advanceProgress(n int64, seqno ledger.Seqno) {
	w.bytesRead += n
	w.seqno = seqno
	if w.progress != nil && w.bytesRead-w.lastProgress >= progressIntervalBytes {
		w.lastProgress = w.bytesRead
		w.progress(Progress{Read: w.bytesRead, Total: w.totalBytes, Seqno: seqno})
	}
}
