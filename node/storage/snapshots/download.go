// download.go fetches snapshots from other nodes.

package snapshots

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
)

// interruptedError is the error of a transfer that ended early. The bytes so far stay in the
// unfinished file, and the next transfer of that snapshot goes on there, from any node.
type interruptedError struct {
	error
	progressed bool // some bytes came
}

// writeError is an error of this node's disk.
type writeError struct{ error }

var errWrongSize = errors.New("it has another size than was offered")

// fetchAny fetches the first usable one of the offers up to a seqno that pick selects. It gives
// up after Attempts rounds in a row that could have brought bytes, and did not.
func (c *Chooser) fetchAny(ctx context.Context, notAfter ledger.Seqno,
	pick func([]Offer) []Offer) (*Choice, error) {
	for attempts := 0; ctx.Err() == nil; {
		offers, err := c.Source.Offers(ctx, notAfter)
		choice, failed := c.fetchFirst(ctx, pick(offers), attempts+1 >= c.Attempts)
		if choice != nil {
			return choice, nil
		}
		lost, interrupted := errors.AsType[*interruptedError](failed)
		switch {
		case interrupted && lost.progressed:
			attempts = 0
		case len(offers) == 0 && err != nil && c.isFetching: // an outage: no ledger comes either
		case err == nil && !interrupted: // all nodes answered, and have no usable one
			return nil, cmp.Or(failed, errNotOffered)
		default:
			if attempts++; attempts >= c.Attempts {
				return nil, cmp.Or(failed, err)
			}
		}
		_ = retry.Sleep(ctx, c.Interval) // the loop checks ctx
	}
	return nil, ctx.Err()
}

// fetchFirst tries some offers in order, but first those of which a part is here. It
// leaves such a part for another snapshot only in the last attempt.
func (c *Chooser) fetchFirst(ctx context.Context, offers []Offer,
	isLastAttempt bool) (choice *Choice, err error) {
	var begun, others []Offer
	for _, o := range offers {
		if c.dirWithPart(o) != "" {
			begun = append(begun, o)
		} else {
			others = append(others, o)
		}
	}
	waits := len(begun) > 0 && !isLastAttempt
	var lost *interruptedError
	var lostName string
	for _, o := range slices.Concat(begun, others) {
		if lost != nil && o.Name != lostName && (lost.progressed || waits) {
			continue
		}
		if choice, err = c.fetchAndStore(ctx, o); err == nil || ctx.Err() != nil {
			return choice, err
		}
		if now, ok := errors.AsType[*interruptedError](err); !ok {
			c.rejectOnce(o.displayName(), err)
		} else if lost == nil || !lost.progressed {
			lost, lostName = now, o.Name
		}
	}
	if lost != nil {
		return nil, lost
	}
	return nil, err
}

// dirWithPart returns the directory that has a part of an offered snapshot, "" for none.
func (c *Chooser) dirWithPart(o Offer) string {
	name, _ := snapshot.ParseName(o.Name) // usableOffers has parsed it
	name.Committed = false
	for _, dir := range []string{c.Dirs[0], c.SpareDir} {
		info, err := os.Stat(filepath.Join(dir, name.String()))
		if dir != "" && err == nil && info.Size() > 0 {
			return dir
		}
	}
	return ""
}

// fetchAndStore fetches a snapshot to a file, and keeps that if it is usable.
func (c *Chooser) fetchAndStore(ctx context.Context, o Offer) (*Choice, error) {
	if limit := sizeLimit(c.MaxSize); o.Size > limit {
		return nil, fmt.Errorf("it has %d bytes, more than the limit of %d: see %s",
			o.Size, limit, c.SizeKey)
	}
	if c.SpareDir == "" || c.dirWithPart(o) != c.SpareDir {
		choice, file, err := c.fetchInto(ctx, o, c.Dirs[0])
		if err == nil {
			c.commitFile(choice.Loaded, file)
		}
		if !errors.As(err, new(writeError)) || c.SpareDir == "" {
			return choice, err
		}
		c.logWriteFailure(filepath.Join(c.Dirs[0], o.Name), err)
	}
	choice, file, err := c.fetchInto(ctx, o, c.SpareDir)
	if err == nil {
		_ = file.abort() // the choice has it open
	}
	return choice, err
}

// fetchInto completes the unfinished file of a snapshot in a directory, and verifies and opens it.
// After an error other than an interruption, the file is gone.
func (c *Chooser) fetchInto(ctx context.Context, o Offer,
	dir string) (choice *Choice, file *pendingFile, err error) {
	name, _ := snapshot.ParseName(o.Name) // usableOffers has parsed it
	files := &Files{Dir: dir, FS: c.FS}
	if file, err = files.resumePending(name, o.Size); err != nil {
		return nil, nil, writeError{err}
	}
	resumed := file.size > 0
	err = c.download(ctx, o, file)
	if c.isFetching = errors.As(err, new(*interruptedError)) && file.size > 0; c.isFetching {
		_ = file.file.Close() // the receipt proves the bytes in the end
		return nil, nil, err
	}
	var l *Loaded
	if err == nil {
		l, err = loadFile(files.fileSystem(), file.path, files.filePath(o.Name))
	}
	if err == nil {
		choice, err = c.verifyAndOpen(l)
	}
	if err == nil {
		return choice, file, nil
	}
	if left := file.abort(); left != nil || !resumed || c.restarted == o.Name ||
		errors.As(err, new(writeError)) {
		return nil, nil, errors.Join(err, left)
	}
	// The wrong bytes may be those of another node, or of a crash.
	c.restarted = o.Name
	c.Log.Warn("a snapshot that came in several parts cannot be used; fetching it anew",
		"file", o.displayName(), "because", err)
	return c.fetchInto(ctx, o, dir)
}

// download writes the rest of an offer to a file.
func (c *Chooser) download(ctx context.Context, o Offer, file *pendingFile) error {
	begun := time.Now()
	d := &downloadWriter{
		Offer: o, file: file, had: file.size, log: c.Log, begun: begun,
		nextLog: begun.Add(progressLogInterval),
	}
	err := c.Source.Fetch(ctx, o, d.had, d.writePiece)
	switch {
	case d.failed != nil:
		return writeError{d.failed}
	case errors.Is(err, errWrongSize):
		return err
	case err != nil:
		if ctx.Err() == nil {
			c.Log.Warn("fetching a snapshot was interrupted", "file", o.displayName(),
				"bytes", file.size, "of", o.Size, "err", err)
		}
		return &interruptedError{error: err, progressed: file.size > d.had}
	case file.size != o.Size:
		return fmt.Errorf("%w: %d bytes came, and %d were offered", errWrongSize, file.size, o.Size)
	}
	c.Log.Info("a snapshot was fetched", "file", o.displayName(), "bytes", file.size,
		"resumed_at", d.had, "took", time.Since(begun).Round(time.Millisecond))
	return nil
}

// progressLogInterval is the time between two lines of the log.
const progressLogInterval = 2 * time.Second

// downloadWriter writes the received bytes, up to the offered size.
type downloadWriter struct {
	Offer
	file           *pendingFile
	had            int64 // bytes in the file at the start
	failed         error // of the file
	log            *slog.Logger
	begun, nextLog time.Time
	gc             GCTrigger // each piece becomes garbage
}

func (d *downloadWriter) writePiece(piece []byte) error {
	if d.file.size+int64(len(piece)) > d.Size {
		return fmt.Errorf("%w: it is longer than the size of %d bytes", errWrongSize, d.Size)
	}
	if _, d.failed = d.file.Write(piece); d.failed != nil {
		return d.failed
	}
	d.gc.CountBytes(len(piece))
	if now := time.Now(); now.After(d.nextLog) {
		d.nextLog = now.Add(progressLogInterval)
		d.log.Info("fetching a snapshot", "file", d.displayName(), "bytes", d.file.size, "of", d.Size,
			"kb_per_second", int(float64(d.file.size-d.had)/now.Sub(d.begun).Seconds()/1e3))
	}
	return nil
}

func (c *Chooser) logWriteFailure(path string, err error) {
	c.Log.Warn("a fetched snapshot cannot be kept in snapshots.directory", "file", path, "err", err)
}

// commitFile gives the file its final name, for the next start and for other nodes.
func (c *Chooser) commitFile(l *Loaded, file *pendingFile) {
	if _, err := os.Lstat(l.Path); err == nil { // an unusable file, kept for the operator
		if err := os.Rename(l.Path, l.Path+chunk.UnusableSuffix); err != nil {
			c.Log.Warn("a snapshot that cannot be used has the name of the fetched one, and cannot be replaced",
				"file", l.Path, "err", errors.Join(err, file.abort()))
			return
		}
	}
	if err := file.commit(l.Name, nil); err != nil {
		c.logWriteFailure(l.Path, err)
	}
}
