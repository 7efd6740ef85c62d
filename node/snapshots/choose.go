package snapshots

import (
	"context"
	"crypto/x509"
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

// Offer is a snapshot that another node has.
type Offer struct {
	Name string
	Size int64
	From string // the node that offers it, for Source
	// Begins is the first entry of the ledger that this node can read.
	Begins ledger.Seqno
}

// Source asks the other nodes. A Chooser verifies what they send.
type Source interface {
	// Offers asks all reachable nodes for their newest snapshots up to a seqno. With an error, a
	// node that did not answer may have more.
	Offers(ctx context.Context, notAfter ledger.Seqno) ([]Offer, error)
	// Fetch fetches an offered file from an offset on. It passes the bytes to f in pieces, in
	// order.
	Fetch(ctx context.Context, o Offer, offset int64, f func(piece []byte) error) error
}

// Chooser finds the newest usable snapshot, in directories and at other nodes. It logs one warning
// for each snapshot that cannot be used, and tries the next one.
type Chooser struct {
	// Dirs are the directories to search. Fetched snapshots go into the first one.
	Dirs []string
	FS   chunk.FS // for writing; nil: the operating system's
	// Services are the certificates of the services that may have made a snapshot.
	Services []*x509.Certificate
	// Open, if set, decrypts the private maps. A snapshot for which it fails is not used.
	Open func(*Loaded) (*snapshot.PrivateMapReader, error)
	// MaxSize is the largest size to fetch, 0 for the limit of the format. SizeKey is the name of
	// this setting, for errors.
	MaxSize int64
	SizeKey string
	// Memory is the size of the largest snapshot that fits in memory; 0 for any.
	Memory int64
	// Source is nil if no snapshot may be fetched.
	Source Source
	// Attempts is how often the other nodes are asked, with a delay of Interval.
	Attempts int
	Interval time.Duration
	Log      *slog.Logger

	rejected map[string]bool // the snapshots that have a warning in the log
}

// Choice is a snapshot to start from.
type Choice struct {
	*Loaded
	Private *snapshot.PrivateMapReader // the private maps, as Open returned them
}

// minFetchGain is how many more transactions a snapshot of another node must have than the newest
// one here. Fewer entries are applied within a second or two.
const minFetchGain = 50_000

// Choose returns the newest usable snapshot up to a seqno; nil if there is none.
func (c *Chooser) Choose(ctx context.Context, notAfter ledger.Seqno) *Choice {
	best := c.newestLocal(notAfter)
	have := ledger.Seqno(0)
	if best != nil {
		have = best.Name.Seqno
	}
	if c.Source == nil || have >= notAfter {
		return best
	}
	if best != nil { // frees its memory before another one is fetched
		best.Loaded, best.Private = nil, nil
	}
	if fetched := c.fetchNewest(ctx, have, notAfter); fetched != nil {
		return fetched
	}
	if best != nil && ctx.Err() == nil {
		return c.newestLocal(notAfter)
	}
	return nil
}

// fetchThreshold returns the seqno after which a snapshot of another node is worth fetching.
func fetchThreshold(have ledger.Seqno, offers []Offer) ledger.Seqno {
	reach := have == 0
	for _, o := range offers {
		reach = reach || o.Begins <= have+1
	}
	if have == 0 || !reach { // no snapshot here, or no node has the ledger after it
		return have
	}
	return have + minFetchGain
}

// rejectOnce marks a snapshot as unusable, and logs that once.
func (c *Chooser) rejectOnce(what string, err error) {
	if c.rejected == nil {
		c.rejected = map[string]bool{}
	}
	if !c.rejected[what] {
		c.rejected[what] = true
		c.Log.Warn("a snapshot cannot be used; trying the next one, or else the whole ledger",
			"file", what, "because", err)
	}
}

// newestLocal returns the newest usable snapshot in the directories.
func (c *Chooser) newestLocal(notAfter ledger.Seqno) *Choice {
	paths, err := Find(c.Dirs, notAfter)
	if err != nil {
		c.rejectOnce("snapshots.directory, snapshots.read_only_directory", err)
	}
	for _, path := range paths {
		if c.rejected[path] {
			continue
		}
		l, err := LoadWithin(path, c.Memory)
		if err == nil {
			var choice *Choice
			if choice, err = c.verifyAndOpen(l); err == nil {
				return choice
			}
		}
		c.rejectOnce(path, err)
	}
	return nil
}

// verifyAndOpen verifies and opens a snapshot.
func (c *Chooser) verifyAndOpen(l *Loaded) (*Choice, error) {
	if err := c.verifyReceipt(l); err != nil {
		return nil, err
	}
	return c.openPrivate(l)
}

// verifyReceipt checks that one of the services made the snapshot.
func (c *Chooser) verifyReceipt(l *Loaded) error {
	err := errors.New("no identity of a service is known to verify it with")
	for _, service := range c.Services {
		if err = l.Verify(service); err == nil {
			break
		}
	}
	return err
}

func (c *Chooser) openPrivate(l *Loaded) (*Choice, error) {
	choice := &Choice{Loaded: l}
	var err error
	if c.Open != nil {
		choice.Private, err = c.Open(l)
	}
	return choice, err
}

// fetchAndStore fetches a snapshot, and stores it if it is usable. It writes the file first,
// because opening the snapshot may overwrite its bytes in memory.
func (c *Chooser) fetchAndStore(ctx context.Context, o Offer) (*Choice, error) {
	l, err := c.downloadOffer(ctx, o)
	if err != nil {
		return nil, err
	}
	if err := c.verifyReceipt(l); err != nil {
		return nil, err
	}
	file := c.writePending(l)
	choice, err := c.openPrivate(l)
	if err == nil {
		c.commitFile(l, file)
	} else if file != nil {
		err = errors.Join(err, file.abort())
	}
	return choice, err
}

// fetchNewest fetches the newest usable snapshot of the other nodes that is worth fetching.
func (c *Chooser) fetchNewest(ctx context.Context, have, notAfter ledger.Seqno) *Choice {
	for attempt := 1; ctx.Err() == nil; attempt++ {
		offers, err := c.Source.Offers(ctx, notAfter)
		for _, o := range c.usableOffers(offers, fetchThreshold(have, offers), notAfter) {
			choice, bad := c.fetchAndStore(ctx, o)
			var lost *interruptedError
			switch {
			case bad == nil:
				return choice
			case ctx.Err() != nil:
				return nil
			case errors.As(bad, &lost):
				c.Log.Warn("fetching a snapshot failed", "file", o.displayName(), "err", lost.err)
				err = lost.err
			default:
				c.rejectOnce(o.displayName(), bad)
			}
		}
		if err == nil || attempt >= c.Attempts {
			return nil // all nodes answered and have none, or this was the last attempt
		}
		_ = retry.Sleep(ctx, c.Interval) // the loop checks ctx
	}
	return nil
}

func (o *Offer) displayName() string { return o.Name + " of " + o.From }

// maxOffers is the most offers that are considered in one attempt.
const maxOffers = 64

// usableOffers returns the useful offers, newest first.
func (c *Chooser) usableOffers(offers []Offer, after, notAfter ledger.Seqno) (list []Offer) {
	for _, o := range offers[:min(len(offers), maxOffers)] {
		n, ok := snapshot.ParseName(o.Name)
		if ok && n.Committed && n.String() == o.Name && n.Seqno > after && n.Seqno <= notAfter &&
			o.Size > 0 && !c.rejected[o.displayName()] {
			list = append(list, o)
		}
	}
	slices.SortStableFunc(list, func(a, b Offer) int {
		an, _ := snapshot.ParseName(a.Name)
		bn, _ := snapshot.ParseName(b.Name)
		switch {
		case isNewer(an, bn):
			return -1
		case isNewer(bn, an):
			return 1
		}
		return 0
	})
	return list
}

// initialBufferBytes is the most memory that is allocated for an offer before any byte has come. It
// grows with the received bytes.
const initialBufferBytes = 1 << 20

// progressLogInterval is the time between two lines of the log.
const progressLogInterval = 2 * time.Second

// interruptedError is the error of a transfer that ended early. Another attempt may succeed.
type interruptedError struct{ err error }

func (e *interruptedError) Error() string { return e.err.Error() }

// downloadOffer fetches the bytes of a snapshot and parses them.
func (c *Chooser) downloadOffer(ctx context.Context, o Offer) (*Loaded, error) {
	maxBytes := c.MaxSize
	if maxBytes <= 0 || maxBytes > maxFile {
		maxBytes = maxFile
	}
	if o.Size > maxBytes {
		return nil, fmt.Errorf("it has %d bytes, more than the limit of %d: see %s",
			o.Size, maxBytes, c.SizeKey)
	}
	if err := checkMemory(o.Size, c.Memory); err != nil {
		return nil, err
	}
	begun := time.Now()
	t := &downloadBuffer{
		Offer: o, log: c.Log, begun: begun, nextLog: begun.Add(progressLogInterval),
		b: make([]byte, 0, min(o.Size, initialBufferBytes)),
	}
	for attempt := 1; ; attempt++ {
		had := len(t.b)
		err := c.Source.Fetch(ctx, o, int64(had), t.appendPiece)
		if err == nil && int64(len(t.b)) != o.Size {
			err = fmt.Errorf("it has %d bytes, and %d were offered", len(t.b), o.Size)
		}
		if err == nil {
			break
		}
		if attempt >= c.Attempts || len(t.b) == had || errors.Is(err, errOversized) {
			return nil, &interruptedError{err}
		}
	}
	l, err := parseSnapshot(filepath.Join(c.Dirs[0], o.Name), t.b)
	if err != nil {
		return nil, err
	}
	l.raw = t.b
	c.Log.Info("a snapshot was fetched", "file", o.displayName(), "bytes", len(t.b),
		"took", time.Since(begun).Round(time.Millisecond))
	return l, nil
}

// downloadBuffer collects the received bytes. Its memory grows with them, up to the offered size.
type downloadBuffer struct {
	Offer
	b              []byte
	log            *slog.Logger
	begun, nextLog time.Time
	gc             gcTrigger // each piece becomes garbage
}

func (d *downloadBuffer) appendPiece(piece []byte) error {
	if int64(len(d.b)+len(piece)) > d.Size {
		return errOversized
	}
	if cap(d.b)-len(d.b) < len(piece) {
		size := d.Size // memory for the whole file, once an eighth of it has come
		if int64(len(d.b)) < d.Size/8 {
			size = min(size, 2*int64(cap(d.b))+int64(len(piece)))
		}
		d.b = append(allocBuffer(size)[:0], d.b...)
	}
	d.b = append(d.b, piece...)
	d.gc.countBytes(len(piece))
	if now := time.Now(); now.After(d.nextLog) {
		d.nextLog = now.Add(progressLogInterval)
		d.log.Info("fetching a snapshot", "file", d.displayName(), "bytes", len(d.b), "of", d.Size,
			"mb_per_second", int(float64(len(d.b))/now.Sub(d.begun).Seconds()/1e6))
	}
	return nil
}

var errOversized = errors.New("it is longer than the size that was offered")

// unusableSuffix is added to the name of an unusable file that a fetched one replaces.
const unusableSuffix = ".unusable"

// writePending writes a fetched and verified snapshot to the first directory, under an unfinished
// name. A file with that name is a part that an earlier node left when it ended. If the snapshot
// cannot be written, write returns nil, and the node uses the snapshot without the file.
func (c *Chooser) writePending(l *Loaded) *pendingFile {
	raw, files, part := l.raw, &Files{Dir: c.Dirs[0], FS: c.FS}, l.Name
	l.raw, part.Committed = nil, false
	// if that fails, createPending returns an error
	_ = files.fileSystem().Remove(files.filePath(part.String()))
	u, err := files.createPending(l.Name, raw)
	if err != nil {
		c.logWriteFailure(l, err)
		return nil
	}
	return u
}

func (c *Chooser) logWriteFailure(l *Loaded, err error) {
	c.Log.Warn("a fetched snapshot is used, but cannot be written to the disk",
		"file", l.Path, "err", err)
}

// commitFile gives the file its final name, for the next start and for other nodes.
func (c *Chooser) commitFile(l *Loaded, file *pendingFile) {
	if file == nil {
		return
	}
	if _, err := os.Lstat(l.Path); err == nil { // an unusable file, kept for the operator
		if err := os.Rename(l.Path, l.Path+unusableSuffix); err != nil {
			c.Log.Warn("a snapshot that cannot be used has the name of the fetched one, and cannot be replaced",
				"file", l.Path, "err", errors.Join(err, file.abort()))
			return
		}
	}
	if _, err := file.commit(nil); err != nil {
		c.logWriteFailure(l, err)
	}
}
