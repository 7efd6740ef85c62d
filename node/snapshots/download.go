package snapshots

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"concordat/ledger/snapshot"
)

// interruptedError is the error of a transfer that ended early. Another attempt may succeed.
type interruptedError struct{ err error }

func (e *interruptedError) Error() string { return e.err.Error() }

// writeError is an error of this node's disk.
type writeError struct{ error }

var errOversized = errors.New("it is longer than the size that was offered")

// fetchAndStore fetches a snapshot to a file, and keeps that if it is usable.
func (c *Chooser) fetchAndStore(ctx context.Context, o Offer) (*Choice, error) {
	if limit := sizeLimit(c.MaxSize); o.Size > limit {
		return nil, fmt.Errorf("it has %d bytes, more than the limit of %d: see %s",
			o.Size, limit, c.SizeKey)
	}
	choice, file, err := c.fetchInto(ctx, o, c.Dirs[0])
	if err == nil {
		c.commitFile(choice.Loaded, file)
	}
	if !errors.As(err, new(writeError)) || c.SpareDir == "" {
		return choice, err
	}
	c.logWriteFailure(filepath.Join(c.Dirs[0], o.Name), err)
	if choice, file, err = c.fetchInto(ctx, o, c.SpareDir); err == nil {
		_ = file.abort() // the choice has it open
	}
	return choice, err
}

// fetchInto fetches a snapshot to an unfinished file in a directory, and verifies and opens it.
// After an error the file is gone.
func (c *Chooser) fetchInto(ctx context.Context, o Offer,
	dir string) (choice *Choice, file *pendingFile, err error) {
	name, _ := snapshot.ParseName(o.Name) // usableOffers has parsed it
	files := &Files{Dir: dir, FS: c.FS}
	if file, err = files.createPending(name); err != nil {
		return nil, nil, writeError{err}
	}
	var l *Loaded
	if err = c.download(ctx, o, file); err == nil {
		l, err = loadFile(files.fileSystem(), file.path, files.filePath(o.Name))
	}
	if err == nil {
		choice, err = c.verifyAndOpen(l)
	}
	if err != nil {
		return nil, nil, errors.Join(err, file.abort())
	}
	return choice, file, nil
}

// download writes the bytes of an offer to a file. It goes on where an attempt ended.
func (c *Chooser) download(ctx context.Context, o Offer, file *pendingFile) error {
	begun := time.Now()
	d := &downloadWriter{
		Offer: o, file: file, log: c.Log, begun: begun, nextLog: begun.Add(progressLogInterval),
	}
	for attempt := 1; ; attempt++ {
		had := file.size
		err := c.Source.Fetch(ctx, o, had, d.writePiece)
		if d.failed != nil {
			return writeError{d.failed}
		}
		if err == nil && file.size != o.Size {
			err = fmt.Errorf("it has %d bytes, and %d were offered", file.size, o.Size)
		}
		if err == nil {
			break
		}
		if attempt >= c.Attempts || file.size == had || errors.Is(err, errOversized) {
			return &interruptedError{err}
		}
	}
	c.Log.Info("a snapshot was fetched", "file", o.displayName(), "bytes", file.size,
		"took", time.Since(begun).Round(time.Millisecond))
	return nil
}

// progressLogInterval is the time between two lines of the log.
const progressLogInterval = 2 * time.Second

// downloadWriter writes the received bytes, up to the offered size.
type downloadWriter struct {
	Offer
	file           *pendingFile
	failed         error // of the file
	log            *slog.Logger
	begun, nextLog time.Time
	gc             GCTrigger // each piece becomes garbage
}

func (d *downloadWriter) writePiece(piece []byte) error {
	if d.file.size+int64(len(piece)) > d.Size {
		return errOversized
	}
	if _, d.failed = d.file.Write(piece); d.failed != nil {
		return d.failed
	}
	d.gc.CountBytes(len(piece))
	if now := time.Now(); now.After(d.nextLog) {
		d.nextLog = now.Add(progressLogInterval)
		d.log.Info("fetching a snapshot", "file", d.displayName(), "bytes", d.file.size, "of", d.Size,
			"mb_per_second", int(float64(d.file.size)/now.Sub(d.begun).Seconds()/1e6))
	}
	return nil
}

// unusableSuffix is added to the name of an unusable file that a fetched one replaces.
const unusableSuffix = ".unusable"

func (c *Chooser) logWriteFailure(path string, err error) {
	c.Log.Warn("a fetched snapshot cannot be kept in snapshots.directory", "file", path, "err", err)
}

// commitFile gives the file its final name, for the next start and for other nodes.
func (c *Chooser) commitFile(l *Loaded, file *pendingFile) {
	if _, err := os.Lstat(l.Path); err == nil { // an unusable file, kept for the operator
		if err := os.Rename(l.Path, l.Path+unusableSuffix); err != nil {
			c.Log.Warn("a snapshot that cannot be used has the name of the fetched one, and cannot be replaced",
				"file", l.Path, "err", errors.Join(err, file.abort()))
			return
		}
	}
	if err := file.commit(l.Name, nil); err != nil {
		c.logWriteFailure(l.Path, err)
	}
}
