// file.go writes the feed to a file that operators may rotate.

package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/node/host/outputs"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/verified"
)

// Append writes a feed to a file until the context or the follower ends. If the file has or had
// lines, the feed continues after the last whole one, and not after request.After. Each write is
// durable before it counts, so a loss of power can tear only the last one.
func (f *Outlet) Append(ctx context.Context, name string, request Request) (err error) {
	w := &feedFile{Outlet: f, name: name}
	defer func() { err = errors.Join(err, w.close()) }()
	if err := w.openAndResume(); err != nil {
		return err
	}
	at := cmp.Or(w.last, request.After)
	report := f.Register(name, at)
	endsWith := func(t *verified.Transaction) bool {
		return w.size > 0 && feedEndsWith(w.file, w.size, t)
	}
	err = f.resumeLines(ctx, Cursor{Read: at, Sent: at}, endsWith, request.Filter,
		func(lines []byte, next Cursor) error {
			// for endsWith after a loss of power; the follower meets an error itself
			_ = f.Ledger.SyncIfReused(next.Sent)
			err := w.appendLines(lines, next.Sent)
			for chunk.IsDiskFull(err) && !errors.Is(err, errFeedSync) && ctx.Err() == nil {
				report(at, err)
				_ = retry.Sleep(ctx, diskFullInterval) // one more attempt follows in any case
				err = w.appendLines(lines, next.Sent)
			}
			if err == nil {
				at = next.Read
			}
			report(at, err)
			return err
		})
	w.saveCursor()
	switch {
	case errors.Is(err, verified.ErrUnknown) && w.size > 0:
		return fmt.Errorf("%w: take the lines that the ledger lacks out of %s, or name another file", err, name)
	case errors.Is(err, verified.ErrUnknown) && !w.last.IsZero():
		return fmt.Errorf("%w: remove %s, and give the last line that the ledger has as --after",
			err, name)
	}
	return err
}

// diskFullInterval is the time between two attempts to write to a full disk.
const diskFullInterval = time.Second

// errFeedSync: a sync failed, and a retry would prove nothing.
var errFeedSync = errors.New("the feed is not on the disk")

// feedFile has the state of Append.
type feedFile struct {
	*Outlet
	name string
	lock *os.File
	file chunk.File
	size int64 // of the whole lines in the file
	// last is the id of the last line that was written, also if it was rotated away since. saved is
	// the one in the follower's folder, from which a start on an empty file continues.
	last, saved ledger.TxID
	savedAt     time.Time
	cursorName  string
}

// openAndResume opens the file, and finds the last line. A name without a file begins a new feed.
func (w *feedFile) openAndResume() error {
	path, err := filepath.Abs(w.name)
	if err != nil {
		return err
	}
	w.cursorName = fmt.Sprintf("feed-%.16s", w.Cursors.HexMAC("feed", []byte(path)))
	_, err = w.Cursors.Load(w.cursorName, &w.saved)
	if errors.Is(err, macstore.ErrBadMAC) {
		w.Log.Warn("a file may get its feed again", "reason", err.Error())
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(w.name); errors.Is(err, os.ErrNotExist) && !w.saved.IsZero() {
		w.saved = ledger.TxID{}
		if err := w.Cursors.Save(w.cursorName, w.saved, nil); err != nil {
			return err
		}
	}
	last, err := w.openAndRepair()
	if err == nil {
		w.last = cmp.Or(last, w.saved)
		w.saveCursor()
	}
	return err
}

// openAndRepair locks the file that has the name now, and returns the id in its last line.
func (w *feedFile) openAndRepair() (last ledger.TxID, err error) {
	w.lock, err = os.OpenFile(w.name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return last, err
	}
	if !outputs.TryLock(w.lock) {
		return last, fmt.Errorf("another follower writes to %s: give this one a file of its own",
			w.name)
	}
	file, err := w.FS.OpenWrite(w.name)
	if err != nil {
		return last, err
	}
	w.file = file
	w.size, last, err = repairFeed(file)
	if err == nil {
		err = w.FS.SyncDir(filepath.Dir(w.name))
	}
	if err != nil {
		return last, fmt.Errorf("%s: %w", w.name, err)
	}
	return last, nil
}

func (w *feedFile) close() (err error) {
	if w.file != nil {
		err = w.file.Close()
	}
	if w.lock != nil {
		err = errors.Join(err, w.lock.Close())
	}
	w.file, w.lock = nil, nil
	return err
}

// appendLines appends lines durably. last is the id in the last one.
func (w *feedFile) appendLines(lines []byte, last ledger.TxID) error {
	if len(lines) > 0 {
		if err := w.writeAtEnd(lines); err != nil {
			return err
		}
		if err := w.file.Sync(); err != nil {
			return fmt.Errorf("%w: %w", errFeedSync, err)
		}
		w.size, w.last = w.size+int64(len(lines)), last
	}
	if time.Since(w.savedAt) >= CursorSaveInterval {
		w.saveCursor()
	}
	return nil
}

func (w *feedFile) writeAtEnd(lines []byte) error {
	if err := w.followRotation(); err != nil {
		return err
	}
	if _, err := w.file.WriteAt(lines, w.size); err != nil || w.size == 0 {
		return err
	}
	// A truncation since the size was checked has left a hole before the lines, or an empty file.
	// The lines are written again then; the rotated copy was made earlier, and rarely has them.
	var first [1]byte
	if n, err := w.file.ReadAt(first[:], 0); n == 0 && !errors.Is(err, io.EOF) || first[0] != 0 {
		return err
	}
	if err := w.file.Truncate(0); err != nil {
		return err
	}
	w.size = 0
	_, err := w.file.WriteAt(lines, 0)
	return err
}

// followRotation opens the file again if it was renamed, removed or truncated.
func (w *feedFile) followRotation() error {
	if w.file != nil {
		opened, err := w.lock.Stat()
		if err != nil {
			return err
		}
		named, err := os.Stat(w.name)
		if err == nil && os.SameFile(opened, named) && opened.Size() >= w.size {
			return nil
		}
	}
	w.saveCursor()
	if err := w.close(); err != nil {
		return err
	}
	_, err := w.openAndRepair()
	if err != nil {
		err = errors.Join(err, w.close()) // a retry opens it again
	}
	return err
}

// saveCursor records the last line. If that fails, a start on an empty file repeats more lines.
func (w *feedFile) saveCursor() {
	if w.last == w.saved {
		return
	}
	w.savedAt = time.Now()
	if err := w.Cursors.Save(w.cursorName, w.last, nil); err == nil {
		w.saved = w.last
	}
}
