package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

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
// feed continues after the last whole one, and not after feed.After.
func (f *Follower) Append(ctx context.Context, name string, feed Feed) (err error) {
	file, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if !outputs.Lock(file) {
		return fmt.Errorf("another follower writes to %s: give this one a file of its own", name)
	}
	size, last, err := lastLine(file)
	if err == nil {
		err = file.Truncate(size)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	at := cmp.Or(last, feed.After)
	report := f.consumer(name, at)
	return f.lines(ctx, cursor{at, at}, feed.Filter, func(lines []byte, next cursor) error {
		for {
			_, err := file.WriteAt(lines, size)
			if err == nil {
				at, size = next.Read, size+int64(len(lines))
			}
			if report(at, err); !chunk.NoRoom(err) || !pause(ctx, fullPause) {
				return err
			}
		}
	})
}

// errNoFeed: a file has other content, which must not be cut.
var errNoFeed = errors.New("it is not the file of a feed: name another one")

// lastLine returns the size of the whole lines of a feed, and the id in the last one.
func lastLine(file *os.File) (size int64, id ledger.TxID, err error) {
	end, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, id, err
	}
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
func lineBefore(file *os.File, end int64) (int64, error) {
	block := make([]byte, 64<<10)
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
