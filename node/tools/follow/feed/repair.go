package feed

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow/verified"
)

// feedEndsWith reports whether the last line of a feed is that of a transaction, and not of a lost
// one with the same id. The recovered service signed at another time.
func feedEndsWith(file chunk.File, size int64, t *verified.Transaction) bool {
	start, err := lineBefore(file, size-1)
	if err != nil {
		return false
	}
	line := make([]byte, min(size-start, 256)) // the time comes before any row
	if _, err := file.ReadAt(line, start); err != nil {
		return false
	}
	return bytes.Contains(line, []byte(`","signed_at":"`+t.Time.Format(time.RFC3339)))
}

// repairFeed cuts a feed after its last good line, durably. It returns the size, and the id in that
// line.
func repairFeed(file chunk.File) (size int64, id ledger.TxID, err error) {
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
// Such a part reads as NUL, which no line has. A write has less than lineBatchBytes before its last
// line.
func firstHole(file chunk.File) (int64, error) {
	end, err := file.Size()
	if err != nil {
		return 0, err
	}
	at, err := lineBefore(file, end-1)
	block := make([]byte, blockBytes)
	for at = max(at-lineBatchBytes, 0); at < end && err == nil; at += blockBytes {
		b := block[:min(end-at, blockBytes)]
		_, err = file.ReadAt(b, at)
		if i := int64(bytes.IndexByte(b, 0)); i >= 0 && err == nil {
			if at+i == 0 {
				return 0, ErrNoFeed // nothing shows that it ever was one
			}
			return at + i, nil
		}
	}
	return end, err
}

// blockBytes is the size of one read of a feed.
const blockBytes = 64 << 10

// ErrNoFeed: a file has other content, which must not be cut.
var ErrNoFeed = errors.New("it is not the file of a feed: name another one")

// lastLine returns the size of the whole lines before an offset, and the id in the last one.
func lastLine(file chunk.File, end int64) (size int64, id ledger.TxID, err error) {
	size, err = lineBefore(file, end)
	if err != nil {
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
		if !strings.HasPrefix(LineStart, string(line[:min(len(line), len(LineStart))])) {
			err = ErrNoFeed
		}
		return 0, id, err
	}
	text, ok := ParseLineID(line)
	id, err = ledger.ParseTxID(string(text))
	if !ok || err != nil {
		return 0, id, ErrNoFeed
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
