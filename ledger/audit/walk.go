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

// place is the position of an entry.
type place struct {
	file   *file
	offset int64
}

// visitor looks at the entries in order.
type visitor interface {
	// begin is called before the entries of a file. expected is the seqno that its first entry must
	// have.
	begin(f *file)
	// prepare does the work that needs no other entry. Several goroutines call it at once.
	prepare(p *prepared)
	// entry checks one framed and prepared entry. It returns false if the rest of the file makes no
	// sense without it. The memory of p is reused.
	entry(p *prepared, at place) bool
	// end is called after the entries of a file.
	end(f *file, complete bool)
}

const (
	fileHeader = 8 // u64 offset of the positions table, 0 in an open file
	position   = 4 // u32, offset of an entry
	readBuffer = 1 << 20
)

// The two places of the seqno in an entry.
const (
	inIV     = ledger.HeaderSize + ledger.TagSize
	inPublic = inIV + ledger.IVSize + 8 + 1
)

// walker reads files entry by entry and checks their headers, tables and names.
type walker struct {
	report   *Report
	progress func(Progress)
	total    int64
	read     int64
	said     int64
	seqno    ledger.Seqno
	silent   bool // the second time over the same files
	free     blocks
}

func (w *walker) walk(files []file, v visitor) error {
	var next *early
	defer func() { next.close() }()
	for i := range files {
		now := next
		if next = nil; i+1 < len(files) {
			next = w.early(&files[i+1], v)
		}
		if err := w.file(&files[i], now, v, i == len(files)-1); err != nil {
			return err
		}
	}
	if w.progress != nil && len(files) > 0 {
		w.progress(Progress{Read: w.read, Total: w.total, Seqno: w.seqno})
	}
	return nil
}

func (w *walker) invalid(f *file, offset int64, format string, args ...any) {
	w.find(Finding{Kind: Chunk, File: f.name, Offset: offset, Text: fmt.Sprintf(format, args...)})
}

// broken reports an entry whose end is not known, so that the rest of its file cannot be read.
func (w *walker) broken(c *chunk, offset int64, format string, args ...any) {
	entry := c.first + c.out.Entries
	c.broken = true
	w.find(Finding{
		Kind: Unreadable, File: c.name, Offset: offset, entry: entry, silent: true,
		Text: fmt.Sprintf("entry %d "+format, append([]any{entry}, args...)...),
	})
}

func (w *walker) find(f Finding) {
	if f.Severity = Invalid; !w.silent {
		w.report.add(f)
	}
}

// chunk is one file that is being read.
type chunk struct {
	*file
	r         *bufio.Reader
	handle    *os.File
	begun     *line         // from the first entry on, until it is used
	end       int64         // where the entries end
	table     *bufio.Reader // nil when there is none
	positions int64         // in the table
	broken    bool          // its rest cannot be read
	out       File
}

// file reads one file. begun is that file if it was opened early.
func (w *walker) file(f *file, begun *early, v visitor, last bool) error {
	c := &chunk{file: f}
	if begun == nil {
		handle, err := f.open()
		if err != nil {
			return err
		}
		defer handle.Close()
		c.handle = handle
	} else {
		defer begun.handle.Close()
		c.handle, c.begun = begun.handle, begun.line
	}
	defer func() { c.begun.close() }()
	c.out = File{Path: f.path, First: f.first, Committed: f.committed}
	v.begin(f)
	if err := w.openChunk(c, last); err != nil {
		return err
	}
	if err := w.entries(c, v, last); err != nil {
		return err
	}
	v.end(f, c.out.Complete && !c.broken)
	if !w.silent {
		w.report.Files = append(w.report.Files, c.out)
	}
	return nil
}

// openChunk reads the file header and finds the positions table.
func (w *walker) openChunk(c *chunk, last bool) error {
	var head [fileHeader]byte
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
			w.invalid(c.file, 0, "the file ends within its first eight bytes")
		} else {
			w.tear(c, 0)
		}
		c.end = 0
		return nil
	}
	at := binary.LittleEndian.Uint64(head[:])
	switch {
	case at == 0 && (c.committed || c.last != 0):
		w.invalid(c.file, 0, "its name says it is complete, but it has no positions table")
	case at == 0:
	case at < fileHeader || at > uint64(c.size) || (uint64(c.size)-at)%position != 0:
		w.invalid(c.file, 0,
			"the header points to a positions table at %d, which cannot be in a file of %d bytes",
			at, c.size)
		w.findTable(c)
	default:
		c.out.Complete, c.end = true, int64(at)
		c.positions = (c.size - c.end) / position
		c.table = reader(c.handle, c.end, c.size, readBuffer/16)
	}
	return nil
}

// reader reads a stretch of a file, with a buffer no larger than the stretch.
func reader(f io.ReaderAt, from, to, buffer int64) *bufio.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(f, from, to-from), int(min(buffer, to-from)))
}

// findTable finds where the entries end in a file whose header is damaged, from the number of
// entries in its name. Without that number, entries are read until they make no sense.
func (w *walker) findTable(c *chunk) {
	if c.last != 0 {
		if n := int64(c.last-c.first+1) * position; n > 0 && n < c.size-fileHeader {
			c.end = c.size - n
		}
	}
}

// entries reads entry after entry. A broken one ends the file, since nothing tells where the next
// one begins.
func (w *walker) entries(c *chunk, v visitor, last bool) error {
	offset := int64(fileHeader)
	var buf []byte
	for {
		var ok bool
		if offset, ok = w.ahead(c, v, offset); !ok {
			return nil
		}
		if offset >= c.end {
			return w.checkEnd(c, offset)
		}
		c.r = reader(c.handle, offset, c.end, readBuffer)
		raw, err := w.next(c, offset, &buf, last)
		if err != nil {
			return err
		}
		if raw == nil {
			return nil
		}
		p := prepared{raw: raw}
		if v.prepare(&p); !w.visit(c, v, &p, offset) {
			return nil
		}
		offset += int64(len(raw))
	}
}

// visit passes an entry to the visitor, unless it ends the file.
func (w *walker) visit(c *chunk, v visitor, p *prepared, offset int64) bool {
	if expected := c.first + c.out.Entries; p.err != nil || p.e.Seqno != expected {
		p.framed = c.begins(offset+int64(len(p.raw)), expected+1)
	}
	if !v.entry(p, place{c.file, offset}) {
		return false
	}
	w.checkPosition(c, offset)
	c.out.Entries++
	w.advance(int64(len(p.raw)), c.first+c.out.Entries-1)
	return true
}

// next returns the framed entry at offset, or nil when there is none.
func (w *walker) next(c *chunk, offset int64, buf *[]byte, last bool) ([]byte, error) {
	head, err := c.r.Peek(ledger.HeaderSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("reading %s: %w", c.path, err)
	}
	if len(head) < ledger.HeaderSize {
		if !last && w.interrupted(c, offset) {
			return nil, nil
		}
		return nil, w.cut(c, offset, last)
	}
	h, err := ledger.ParseHeader(head)
	if err != nil && w.interrupted(c, offset) {
		return nil, nil
	}
	if err != nil {
		w.broken(c, offset, "cannot be read: %v", err)
		return nil, nil
	}
	if h.Total() > uint64(c.end-offset) {
		return nil, w.cut(c, offset, last)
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

// cut handles an entry that goes beyond the end of its file. At the end of an open chunk a crash
// explains it. Anywhere else it is damage, and also if the next entry can be found in the bytes
// that follow.
func (w *walker) cut(c *chunk, offset int64, last bool) error {
	if c.out.Complete || c.committed || !last {
		w.broken(c, offset, "goes beyond the end of the entries at byte %d", c.end)
		return nil
	}
	follows, err := w.successor(c, offset)
	if err != nil {
		return err
	}
	if follows >= 0 {
		w.broken(c, offset,
			"claims to go beyond the end of the file, yet the next one begins at byte %d", follows)
		return nil
	}
	w.tear(c, offset)
	return nil
}

// interrupted reports whether the rest of an open file is its positions table, or the beginning of
// it. A node writes the table before the header that names it, and may end in between.
func (w *walker) interrupted(c *chunk, offset int64) bool {
	if c.out.Complete || c.committed || c.end-offset > position*int64(c.out.Entries) {
		return false
	}
	var line [position]byte
	var head [ledger.HeaderSize]byte
	for at, entry := offset, int64(fileHeader); at < c.end; at += position {
		got := line[:min(position, c.end-at)]
		_, errLine := c.handle.ReadAt(got, at)
		_, errHead := c.handle.ReadAt(head[:], entry)
		h, err := ledger.ParseHeader(head[:])
		if errors.Join(errLine, errHead, err) != nil ||
			!bytes.HasPrefix(binary.LittleEndian.AppendUint32(nil, uint32(entry)), got) {
			return false
		}
		entry += int64(h.Total())
	}
	if !w.silent {
		w.report.add(Finding{
			Kind: Chunk, File: c.name, Offset: offset,
			Text: "the rest is its positions table: a node ended while it completed the file",
		})
	}
	return true
}

func (w *walker) tear(c *chunk, offset int64) {
	c.out.Torn = c.end - offset
	if !w.silent {
		w.report.Torn = &Torn{File: c.name, Offset: offset, Bytes: c.end - offset}
	}
}

// successor looks for the next entry after a supposedly torn one, by the two places that hold its
// seqno. It returns -1 if there is none.
func (w *walker) successor(c *chunk, offset int64) (int64, error) {
	b := make([]byte, min(c.end-offset, readBuffer*16))
	if _, err := c.handle.ReadAt(b, offset); err != nil {
		return -1, fmt.Errorf("reading %s: %w", c.path, err)
	}
	seqno := binary.LittleEndian.AppendUint64(nil, c.first+c.out.Entries+1)
	for from := inIV; from < len(b); {
		i := bytes.Index(b[from:], seqno)
		if i < 0 {
			break
		}
		start := from + i - inIV
		if start > 0 && start+inPublic+8 <= len(b) &&
			bytes.Equal(b[start+inPublic:start+inPublic+8], seqno) {
			return offset + int64(start), nil
		}
		from += i + 1
	}
	return -1, nil
}

// begins reports whether the entries end at an offset, or an entry seems to begin there.
func (c *chunk) begins(offset int64, seqno ledger.Seqno) bool {
	if offset == c.end {
		return true
	}
	var b [inPublic + 8]byte
	_, err := c.handle.ReadAt(b[:], offset)
	return err == nil && offset+int64(len(b)) <= c.end &&
		binary.LittleEndian.Uint64(b[inIV:]) == seqno &&
		binary.LittleEndian.Uint64(b[inPublic:]) == seqno
}

// checkPosition compares one line of the positions table with an entry.
func (w *walker) checkPosition(c *chunk, offset int64) {
	if c.table == nil || int64(c.out.Entries) >= c.positions {
		return
	}
	b, err := c.table.Peek(position)
	if err != nil {
		return // the table was found to be this long
	}
	got := binary.LittleEndian.Uint32(b)
	_, _ = c.table.Discard(position)
	if int64(got) != offset {
		at := c.end + position*int64(c.out.Entries)
		w.invalid(c.file, at, "the positions table puts entry %d at byte %d, it is at %d",
			c.first+c.out.Entries, got, offset)
	}
}

// checkEnd compares the table and the name with the entries of the file.
func (w *walker) checkEnd(c *chunk, offset int64) error {
	if c.table != nil && int64(c.out.Entries) != c.positions {
		w.invalid(c.file, c.end, "the positions table has %d lines for %d entries",
			c.positions, c.out.Entries)
	}
	if c.out.Complete && c.out.Entries == 0 {
		w.invalid(c.file, 0, "a complete file without entries")
	}
	if c.last != 0 && c.out.Last() != c.last {
		w.invalid(c.file, offset, "its name ends at %d, its entries at %d", c.last, c.out.Last())
	}
	return nil
}

func (w *walker) advance(n int64, seqno ledger.Seqno) {
	w.read += n
	w.seqno = seqno
	if w.progress != nil && w.read-w.said >= progressEvery {
		w.said = w.read
		w.progress(Progress{Read: w.read, Total: w.total, Seqno: seqno})
	}
}
