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

// A block ends at this many entries or bytes. A call reads at most maxBlocks for one page.
const (
	blockEntries = 256
	blockBytes   = 1 << 20
	maxBlocks    = 1024
)

// entryBlock is a run of entries in one file, where the audit found them. Damaged names, headers
// and tables of files do not matter to it.
type entryBlock struct {
	first, last  ledger.Seqno
	path         string
	offset, size int64
	leaves       ledger.Digest // over those of its entries
}

// blockList has all entries that the audit read, in order.
type blockList []entryBlock

// blockBuilder makes blocks of entries.
type blockBuilder struct {
	blocks blockList
	leaves []byte // of the last block, until it is finished
}

// addEntry adds an entry that comes after all others.
func (bb *blockBuilder) addEntry(s *audit.Seen) {
	if n := len(bb.blocks); n == 0 || !bb.blocks[n-1].canAppend(s) {
		bb.blocks = append(bb.finishBlock(), entryBlock{
			first: s.Seqno, path: s.Path, offset: s.Offset,
		})
		bb.leaves = bb.leaves[:0]
	}
	b := &bb.blocks[len(bb.blocks)-1]
	b.last, b.size, bb.leaves = s.Seqno, b.size+s.Size, append(bb.leaves, s.Leaf[:]...)
}

// finishBlock returns the blocks, after it has hashed the leaves of the last one.
func (bb *blockBuilder) finishBlock() blockList {
	if n := len(bb.blocks); n > 0 {
		bb.blocks[n-1].leaves = sha.Sum256(bb.leaves)
	}
	return bb.blocks
}

func (b *entryBlock) canAppend(s *audit.Seen) bool {
	return s.Path == b.path && s.Offset == b.offset+b.size && s.Seqno-b.first < blockEntries &&
		b.size < blockBytes
}

// seqnoRange is the entries from one seqno to another one, with both.
type seqnoRange struct{ from, to ledger.Seqno }

// allSeqnos is the span of any ledger.
var allSeqnos = seqnoRange{1, ^ledger.Seqno(0)}

func (s seqnoRange) contains(seqno ledger.Seqno) bool { return seqno >= s.from && seqno <= s.to }

// overlapping returns the blocks that have entries of a span.
func (all blockList) overlapping(s seqnoRange) blockList {
	if s.from > s.to {
		return nil
	}
	all = all[sort.Search(len(all), func(i int) bool { return all[i].last >= s.from }):]
	return all[:sort.Search(len(all), func(i int) bool { return all[i].first > s.to })]
}

// readBytes reads the block from its file.
func (b *entryBlock) readBytes() ([]byte, error) {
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

// readVerifiedEntries returns the entries of the block if they are what was audited, nil for an
// unreadable one.
func (b *entryBlock) readVerifiedEntries() (list []*ledger.Entry, err error) {
	raw, err := b.readBytes()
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

// visitFunc gets an entry, nil for one that cannot be read. It returns whether it wants more.
type visitFunc func(ledger.Seqno, *ledger.Entry) (more bool)

// walkEntries passes the entries of a span to f, the oldest or the newest first. It stops after
// limit blocks, unless that is 0. next is then where to go on, or else the entry after which f
// wanted no more. It is 0 at the end.
func (x *Explorer) walkEntries(ctx context.Context, s seqnoRange, newest bool, limit int,
	f visitFunc) (next ledger.Seqno, err error) {
	list := x.blocks.overlapping(s)
	position := func(i, n int) int {
		if newest {
			return n - 1 - i
		}
		return i
	}
	for i := range list {
		b := &list[position(i, len(list))]
		entries, err := b.readVerifiedEntries()
		if err = errors.Join(err, ctx.Err()); err != nil {
			return 0, err
		}
		for j := range entries {
			at := position(j, len(entries))
			seqno := b.first + ledger.Seqno(at)
			if s.contains(seqno) && (i > 0 && i == limit || !f(seqno, entries[at])) {
				return seqno, nil
			}
		}
	}
	return 0, nil
}

// wasAudited reports whether the audit read an entry.
func (x *Explorer) wasAudited(seqno ledger.Seqno) bool {
	return len(x.blocks.overlapping(seqnoRange{seqno, seqno})) > 0
}

// readEntry returns one entry, nil if it cannot be read or is not there.
func (x *Explorer) readEntry(ctx context.Context,
	seqno ledger.Seqno) (found *ledger.Entry, err error) {
	_, err = x.walkEntries(ctx, seqnoRange{seqno, seqno}, false, 0,
		func(_ ledger.Seqno, e *ledger.Entry) bool {
			found = e
			return false
		})
	return found, err
}
