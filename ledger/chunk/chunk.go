// Package chunk keeps the ledger in CCF's chunk files.
//
// A chunk file holds consecutive entries after an 8-byte header. While entries are added the header
// is zero. When the last entry of the file is committed, the file gets a table of entry positions,
// the header points to the table, and the name changes from ledger_F to ledger_F-L.committed. Such
// a file never changes again, and is the same on every node, byte for byte.
//
// A Writer owns one directory while a node runs. It appends whole segments, rolls back uncommitted
// entries, and completes chunks as commit advances. A completed file is never opened again, because
// a chunk is completed only at commit. A Dir reads directories offline. Rotation is the rule by
// which a primary ends chunks.
//
// The disk is not trusted: everything read is bounds-checked, and the caller must check tags and
// digests to know that the bytes are the right ones.
// The package starts no goroutine, unless CompleteInBackground asks for that.
package chunk

import (
	"errors"
	"fmt"
	"math"

	"concordat/ledger"
)

// Layout of a chunk file.
const (
	headerSize   = 8 // u64, offset of the positions table, 0 while there is none
	positionSize = 4 // u32, absolute file offset of an entry
	// maxFileSize bounds a chunk file: positions have 32 bits.
	maxFileSize = math.MaxUint32
)

// Classes of errors. errors.Is finds them inside an *Error.
var (
	// ErrNotFound: no file holds the seqno.
	ErrNotFound = errors.New("no such entry in the ledger files")
	// ErrTorn: the bytes after the last whole entry are not an entry. This is expected in a file
	// that was being written when its node died.
	ErrTorn = errors.New("torn tail")
	// ErrCorrupt: a file contradicts itself or its name.
	ErrCorrupt = errors.New("corrupt ledger file")
	// ErrGap: the next file does not start where the one before ended.
	ErrGap = errors.New("ledger files are not contiguous")
	// ErrNotEmpty: a new ledger was to start in a directory that has files.
	ErrNotEmpty = errors.New("the ledger directory is not empty: a new service must not write into an old ledger; choose another directory or recover the old one")
	// ErrFailed: the writer had a disk error before, and has stopped.
	ErrFailed = errors.New("the ledger writer has stopped after a disk error")
	// ErrOrder: the caller passed seqnos out of order. Nothing was written.
	ErrOrder = errors.New("ledger entries out of order")
	// ErrCommitted: a rollback would undo committed entries.
	ErrCommitted = errors.New("rollback of committed ledger entries")
	// ErrFull: the chunk would pass 4 GiB. Nothing was written.
	ErrFull = errors.New("ledger chunk would exceed 4 GiB")
)

// Error is a problem with one ledger file. Offset is the position in the file, or -1 for the file
// as a whole.
type Error struct {
	File   string
	Offset int64
	Err    error
}

func (e *Error) Error() string {
	if e.Offset < 0 {
		return fmt.Sprintf("%s: %v", e.File, e.Err)
	}
	return fmt.Sprintf("%s: byte %d: %v", e.File, e.Offset, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

func corruptErrorf(file string, offset int64, format string, args ...any) *Error {
	return &Error{
		File: file, Offset: offset, Err: fmt.Errorf("%w: %s", ErrCorrupt,
			fmt.Sprintf(format, args...)),
	}
}

// Rotation decides which signature transactions end a chunk. Every node computes the same from the
// same entries. It is a value: keep a copy to undo a step.
type Rotation struct {
	// ChunkSize is the number of bytes after which a chunk should end.
	ChunkSize    uint64
	bytesInChunk uint64
}

// Due reports whether the next signature transaction must carry FlagChunkAfter because of size: the
// entries since the last flagged one, without this signature, have reached ChunkSize. The caller
// adds the flag itself for a forced chunk or a snapshot.
func (r *Rotation) Due() bool { return r.bytesInChunk >= r.ChunkSize }

// Add counts an entry of total bytes, header included. Only FlagChunkAfter restarts the count. A
// recovery's FlagChunkBefore ends a file but not the count, as in CCF.
func (r *Rotation) Add(flags ledger.Flags, total uint64) {
	r.bytesInChunk += total
	if flags&ledger.FlagChunkAfter != 0 {
		r.bytesInChunk = 0
	}
}
