package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/outputs"
)

// Print writes a feed until the context or the follower ends.
func (f *Follower) Print(ctx context.Context, to io.Writer, feed Feed) error {
	return f.lines(ctx, cursor{feed.After, feed.After}, feed.Filter,
		func(lines []byte, _ cursor) (err error) {
			if len(lines) > 0 {
				_, err = to.Write(lines)
			}
			return err
		})
}

// Append writes a feed to a file until the context or the follower ends. If the file has lines, the
// feed continues after the last whole one, and not after feed.After. Each write is durable before
// it counts, so a loss of power can tear only the last one.
func (f *Follower) Append(ctx context.Context, name string, feed Feed) (err error) {
	lock, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	if !outputs.Lock(lock) {
		return fmt.Errorf("another follower writes to %s: give this one a file of its own", name)
	}
	file, err := f.o.FS.OpenWrite(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, last, err := mend(file)
	if err == nil {
		err = f.o.FS.SyncDir(filepath.Dir(name))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	at := cmp.Or(last, feed.After)
	report, r := f.consumer(name, at), &reading{Follower: f, after: at}
	if v := f.view.Load(); lost(v.Losses, last) != nil && f.endsIn(v, file, size, last) {
		r.checked, r.past = v.store, len(v.Losses)
	}
	err = r.lines(ctx, cursor{at, at}, feed.Filter, func(lines []byte, next cursor) error {
		if lost(f.view.Load().Losses, next.Sent) != nil {
			_ = f.sync() // for endsIn after a loss of power; the follower meets an error itself
		}
		_, err := file.WriteAt(lines, size)
		for chunk.NoRoom(err) && ctx.Err() == nil {
			report(at, err)
			pause(ctx, fullPause)
			_, err = file.WriteAt(lines, size)
		}
		if err == nil && len(lines) > 0 {
			err = file.Sync()
		}
		if err == nil {
			at, size = next.Read, size+int64(len(lines))
		}
		report(at, err)
		return err
	})
	if errors.Is(err, ErrUnknown) && size > 0 {
		return fmt.Errorf("%w: take the lines that the ledger lacks out of %s, or name another file", err, name)
	}
	return err
}

// endsIn reports whether the last line of a feed is of the ledger in a view, although its id may be
// that of a lost transaction. The recovered service signed at another time.
func (f *Follower) endsIn(v *view, file chunk.File, size int64, id ledger.TxID) bool {
	start, err := lineBefore(file, size-1)
	if err != nil || id.Seqno > v.last() {
		return false
	}
	line := make([]byte, min(size-start, 256)) // the time comes before any row
	if _, err := file.ReadAt(line, start); err != nil {
		return false
	}
	t, err := f.transaction(v, id.Seqno)
	return err == nil && t.ID == id &&
		bytes.Contains(line, []byte(`","signed_at":"`+t.Time.Format(time.RFC3339)))
}

// mend cuts a feed after its last good line, durably. It returns the size, and the id in that line.
func mend(file chunk.File) (size int64, id ledger.TxID, err error) {
	end, err := firstHole(file)
	if err == nil {
		size, id, err = lastLine(file, end)
	}
	if err == nil {
		err = file.Truncate(size)
	}
	if err == nil {
		err = file.Sync()
	}
	return size, id, err
}

// firstHole returns where the disk lacks a part of the last write, or else the size of the file.
// Such a part reads as NUL, which no line has. A write has less than linesBytes before its last
// line.
func firstHole(file chunk.File) (int64, error) {
	end, err := file.Size()
	if err != nil {
		return 0, err
	}
	at, err := lineBefore(file, end-1)
	block := make([]byte, blockBytes)
	for at = max(at-linesBytes, 0); at < end && err == nil; at += blockBytes {
		b := block[:min(end-at, blockBytes)]
		_, err = file.ReadAt(b, at)
		if i := int64(bytes.IndexByte(b, 0)); i >= 0 && err == nil {
			if at+i == 0 {
				return 0, errNoFeed // nothing shows that it ever was one
			}
			return at + i, nil
		}
	}
	return end, err
}

// blockBytes is the size of one read of a feed.
const blockBytes = 64 << 10

// errNoFeed: a file has other content, which must not be cut.
var errNoFeed = errors.New("it is not the file of a feed: name another one")

// lastLine returns the size of the whole lines before an offset, and the id in the last one.
func lastLine(file chunk.File, end int64) (size int64, id ledger.TxID, err error) {
	if size, err = lineBefore(file, end); err != nil {
		return 0, id, err
	}
	start, err := lineBefore(file, size-1)
	if err != nil {
		return 0, id, err
	}
	line := make([]byte, min(end-start, 64))
	if _, err := file.ReadAt(line, start); err != nil {
		return 0, id, err
	}
	if size == 0 { // at most the beginning of the first line
		if !strings.HasPrefix(lineStart, string(line[:min(len(line), len(lineStart))])) {
			err = errNoFeed
		}
		return 0, id, err
	}
	text, ok := idOf(line)
	if id, err = ledger.ParseTxID(string(text)); !ok || err != nil {
		return 0, id, errNoFeed
	}
	return size, id, nil
}

// lineBefore returns the offset after the last line end before an offset, 0 if there is none.
func lineBefore(file chunk.File, end int64) (int64, error) {
	block := make([]byte, blockBytes)
	for end > 0 {
		b := block[:min(end, int64(len(block)))]
		end -= int64(len(b))
		if _, err := file.ReadAt(b, end); err != nil {
			return 0, err
		}
		if i := bytes.LastIndexByte(b, '\n'); i >= 0 {
			return end + int64(i) + 1, nil
		}
	}
	return 0, nil
}
