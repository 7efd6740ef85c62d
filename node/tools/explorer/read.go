package explorer

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"sort"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/sha"
)

// A block ends at this many entries or bytes. A question looks at maxBlocks before it answers.
const (
	blockEntries = 256
	blockBytes   = 1 << 20
	maxBlocks    = 1024
)

// block is a run of entries in one file, where the audit found them. Damaged names, headers and
// tables of files do not matter to it.
type block struct {
	first, last  ledger.Seqno
	path         string
	offset, size int64
	leaves       ledger.Digest // over those of its entries
}

// blocks are all entries that the audit read, in order.
type blocks []block

// index makes blocks of entries.
type index struct {
	blocks blocks
	leaves []byte // of the last block, until it is sealed
}

// add adds an entry that comes after all others.
func (in *index) add(s *audit.Seen) {
	if n := len(in.blocks); n == 0 || !in.blocks[n-1].takes(s) {
		in.blocks = append(in.sealed(), block{first: s.Seqno, path: s.Path, offset: s.Offset})
		in.leaves = in.leaves[:0]
	}
	b := &in.blocks[len(in.blocks)-1]
	b.last, b.size, in.leaves = s.Seqno, b.size+s.Size, append(in.leaves, s.Leaf[:]...)
}

// sealed returns the blocks, after it has hashed the leaves of the last one.
func (in *index) sealed() blocks {
	if n := len(in.blocks); n > 0 {
		in.blocks[n-1].leaves = sha.Sum256(in.leaves)
	}
	return in.blocks
}

func (b *block) takes(s *audit.Seen) bool {
	return s.Path == b.path && s.Offset == b.offset+b.size && s.Seqno-b.first < blockEntries &&
		b.size < blockBytes
}

// span is the entries from one seqno to another one, with both.
type span struct{ from, to ledger.Seqno }

// whole is the span of any ledger.
var whole = span{1, ^ledger.Seqno(0)}

func (s span) has(seqno ledger.Seqno) bool { return seqno >= s.from && seqno <= s.to }

// in returns the blocks that have entries of a span.
func (all blocks) in(s span) blocks {
	if s.from > s.to {
		return nil
	}
	all = all[sort.Search(len(all), func(i int) bool { return all[i].last >= s.from }):]
	return all[:sort.Search(len(all), func(i int) bool { return all[i].first > s.to })]
}

// bytes reads the block from its file.
func (b *block) bytes() ([]byte, error) {
	f, err := os.Open(b.path)
	if errors.Is(err, fs.ErrNotExist) { // a running node renames files
		return nil, ErrChanged
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw := make([]byte, b.size)
	if _, err = f.ReadAt(raw, b.offset); errors.Is(err, io.EOF) {
		return nil, ErrChanged
	}
	return raw, err
}

// entries returns those of the block if they are what was audited, nil for an unreadable one.
func (b *block) entries() (list []*ledger.Entry, err error) {
	raw, err := b.bytes()
	if err != nil {
		return nil, err
	}
	var leaves []byte
	for len(raw) > 0 {
		h, err := ledger.ParseHeader(raw)
		if err != nil || h.Total() > uint64(len(raw)) {
			return nil, ErrChanged
		}
		var leaf ledger.Digest
		e, err := ledger.ParseEntry(raw[:h.Total()])
		if err == nil && e.Seqno == b.first+ledger.Seqno(len(list)) {
			leaf = e.Leaf()
		} else {
			e = nil
		}
		list, leaves, raw = append(list, e), append(leaves, leaf[:]...), raw[h.Total():]
	}
	if sha.Sum256(leaves) != b.leaves {
		return nil, ErrChanged
	}
	return list, nil
}

// visit gets an entry, nil for one that cannot be read. It returns whether it wants more.
type visit func(ledger.Seqno, *ledger.Entry) (more bool)

// walk passes the entries of a span to f, the oldest or the newest first. It stops after limit
// blocks, unless that is 0. next is then where to go on, or else the entry after which f wanted no
// more. It is 0 at the end.
func (x *Explorer) walk(ctx context.Context, s span, newest bool, limit int,
	f visit) (next ledger.Seqno, err error) {
	list := x.blocks.in(s)
	place := func(i, n int) int {
		if newest {
			return n - 1 - i
		}
		return i
	}
	for i := range list {
		b := &list[place(i, len(list))]
		entries, err := b.entries()
		if err = errors.Join(err, ctx.Err()); err != nil {
			return 0, err
		}
		for j := range entries {
			at := place(j, len(entries))
			seqno := b.first + ledger.Seqno(at)
			if s.has(seqno) && (i > 0 && i == limit || !f(seqno, entries[at])) {
				return seqno, nil
			}
		}
	}
	return 0, nil
}

// read reports whether the audit read an entry.
func (x *Explorer) read(seqno ledger.Seqno) bool { return len(x.blocks.in(span{seqno, seqno})) > 0 }

// entry returns one entry, nil if it cannot be read or is not there.
func (x *Explorer) entry(ctx context.Context, seqno ledger.Seqno) (found *ledger.Entry, err error) {
	_, err = x.walk(ctx, span{seqno, seqno}, false, 0, func(_ ledger.Seqno, e *ledger.Entry) bool {
		found = e
		return false
	})
	return found, err
}
