// tail.go keeps what the service signed after its last complete chunk.
//
// That part is the one object ledger.tail: entries back to back, the last of them a signature. It
// is outside the folder ledger, whose files stay those of the nodes, as archives and earlier
// releases need them. A run replaces it whole, so it needs no right to delete.

package backup

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
)

// tailMark is what backup.json has about the tail. Only it shows that the tail was lost, and covers
// all bytes of its last signature.
type tailMark struct {
	Last string `json:"last"`
	Root string `json:"root"`
}

// lastID returns zero for no mark.
func (m tailMark) lastID() ledger.TxID {
	id, _ := ledger.ParseTxID(m.Last)
	return id
}

// checkTail refuses a tail that ends at the mark with another root.
func (m tailMark) checkTail(t *auditedChunk) error {
	if t.lastID == m.lastID() && t.root.Hex() != m.Root {
		return fmt.Errorf("%w: it has another root than when it was copied", ErrRefused)
	}
	return nil
}

// fetchTail copies the tail of a backup to a file, which is empty if there is none.
func fetchTail(ctx context.Context, from Store, file string) error {
	err := copyObject(ctx, from, tailName, file)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// UnpackTail writes the tail of a backup into an empty folder, as the ledger files that continue
// its chunks. They are not verified. It reports whether there are any. It has a temporary file
// beside that folder.
func UnpackTail(ctx context.Context, from Store, dir string) (bool, error) {
	file := dir + "." + tailName
	defer os.Remove(file)
	m, _ := loadManifest(ctx, from) // a recovery does not need it
	if err := fetchTail(ctx, from, file); err != nil {
		return false, err
	}
	list, err := listChunks(ctx, from)
	if err != nil {
		return false, err
	}
	var end ledger.Seqno
	if len(list) > 0 {
		end = list[len(list)-1].Last
	}
	first, err := unpackTail(file, end, dir)
	if err == nil && first == "" && m.Tail.lastID().Seqno > end {
		err = errMissing
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w; `concordat backup restore` writes a folder with all that is left", tailName, err)
	}
	return first != "", nil
}

// HasTail reports whether a folder is a backup with a tail.
func HasTail(dir string) bool { return fileSize(Dir(dir).objectPath(tailName)) > 0 }

// IsBackupDir reports whether a folder is a backup, and not that of a node, a follower or a
// restore.
func IsBackupDir(dir string) bool {
	return fileSize(Dir(dir).objectPath(manifestName)) > 0 || HasTail(dir)
}

// unpackTail writes the entries of a tail that follow a seqno into ledger files, as a node would.
// It returns the path of the first file, "" if there is no such entry.
func unpackTail(file string, after ledger.Seqno, dir string) (first string, err error) {
	var w *chunk.Writer
	err = walkTail(file, func(id ledger.TxID, raw []byte) (err error) {
		seqno := id.Seqno
		if w == nil && seqno <= after {
			return nil
		}
		if w == nil {
			first = filepath.Join(dir, chunk.Name{First: seqno}.String())
			w, err = chunk.Open(dir, chunk.Options{First: seqno, NoSync: true})
		}
		if err != nil {
			return err
		}
		if seqno != w.Next() {
			return fmt.Errorf("%w: it has entry %d in the place of %d", ErrRefused, seqno, w.Next())
		}
		return w.Append(raw)
	})
	if w != nil {
		err = errors.Join(err, w.Close())
	}
	return first, err
}

// lastIDOfTail returns the id of the signature at which a tail ends.
func lastIDOfTail(file string) (last ledger.TxID, err error) {
	err = walkTail(file, func(id ledger.TxID, _ []byte) error {
		last = id
		return nil
	})
	return last, err
}

// walkTail calls f with each entry of a tail. The bytes are valid only during the call.
func walkTail(file string, f func(id ledger.TxID, raw []byte) error) error {
	opened, err := os.Open(file)
	if err != nil {
		return err
	}
	defer opened.Close()
	in := bufio.NewReader(opened)
	var raw bytes.Buffer
	var e ledger.Entry
	for offset, size := int64(0), fileSize(file); offset < size; offset += int64(raw.Len()) {
		head, err := in.Peek(ledger.HeaderSize)
		if err != nil && err != io.EOF {
			return err
		}
		h, err := ledger.ParseHeader(head)
		if err != nil || h.Total() > uint64(size-offset) {
			return fmt.Errorf("%w: it has no whole entry at offset %d", ErrRefused, offset)
		}
		raw.Reset()
		if _, err := io.CopyN(&raw, in, int64(h.Total())); err != nil {
			return err
		}
		if err := e.Parse(raw.Bytes()); err != nil {
			return fmt.Errorf("%w: at offset %d: %w", ErrRefused, offset, err)
		}
		if err := f(e.ID(), raw.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

// auditTail audits the entries of a tail that follow a point, which is nil at the beginning of the
// ledger. It returns nil if there are none. Their ledger files stay in the folder dir.
func auditTail(file, dir string, after *audit.Point, atLeast ledger.Seqno) (*auditedChunk,
	*audit.Point, error) {
	first, err := unpackTail(file, seqnoOf(after), dir)
	if err != nil || first == "" {
		return nil, nil, err
	}
	return auditFile(first, audit.Options{Resume: after}, atLeast)
}

// seqnoOf returns 0 for no point.
func seqnoOf(p *audit.Point) ledger.Seqno {
	if p == nil {
		return 0
	}
	return p.Last.Seqno
}
