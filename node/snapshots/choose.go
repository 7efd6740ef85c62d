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
	// Bytes asks for an offered file from an offset on. It passes the bytes to f in pieces, in
	// order.
	Bytes(ctx context.Context, o Offer, offset int64, f func(piece []byte) error) error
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
	Open func(*Loaded) (*snapshot.Opened, error)
	// MaxSize is the largest size to fetch, 0 for the limit of the format. SizeKey is the name of
	// this setting, for errors.
	MaxSize int64
	SizeKey string
	// Memory is the size of the largest snapshot that fits in memory; 0 for any.
	Memory int64
	// Source is nil if no snapshot may be fetched.
	Source Source
	// Attempts is how often the other nodes are asked, with a pause of Interval.
	Attempts int
	Interval time.Duration
	Log      *slog.Logger

	refused map[string]bool // the snapshots that have a warning in the log
}

// Choice is a snapshot to start from.
type Choice struct {
	*Loaded
	Private *snapshot.Opened // the private maps, as Open returned them
}

// worthFetching is how many more transactions a snapshot of another node must have than the newest
// one here. Fewer entries are applied within a second or two.
const worthFetching = 50_000

// Choose returns the newest usable snapshot up to a seqno; nil if there is none.
func (c *Chooser) Choose(ctx context.Context, notAfter ledger.Seqno) *Choice {
	best := c.local(notAfter)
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
	if fetched := c.fetch(ctx, have, notAfter); fetched != nil {
		return fetched
	}
	if best != nil && ctx.Err() == nil {
		return c.local(notAfter)
	}
	return nil
}

// enough returns the seqno after which a snapshot of another node is worth fetching.
func enough(have ledger.Seqno, offers []Offer) ledger.Seqno {
	reach := have == 0
	for _, o := range offers {
		reach = reach || o.Begins <= have+1
	}
	if have == 0 || !reach { // no snapshot here, or no node has the ledger after it
		return have
	}
	return have + worthFetching
}

// warn logs once that a snapshot cannot be used.
func (c *Chooser) warn(what string, err error) {
	if c.refused == nil {
		c.refused = map[string]bool{}
	}
	if !c.refused[what] {
		c.refused[what] = true
		c.Log.Warn("a snapshot cannot be used; trying the next one, or else the whole ledger",
			"file", what, "because", err)
	}
}

// local returns the newest usable snapshot in the directories.
func (c *Chooser) local(notAfter ledger.Seqno) *Choice {
	paths, err := Find(c.Dirs, notAfter)
	if err != nil {
		c.warn("snapshots.directory, snapshots.read_only_directory", err)
	}
	for _, path := range paths {
		if c.refused[path] {
			continue
		}
		l, err := LoadWithin(path, c.Memory)
		if err == nil {
			var choice *Choice
			if choice, err = c.use(l); err == nil {
				return choice
			}
		}
		c.warn(path, err)
	}
	return nil
}

// use verifies and opens a snapshot.
func (c *Chooser) use(l *Loaded) (*Choice, error) {
	if err := c.verify(l); err != nil {
		return nil, err
	}
	return c.open(l)
}

// verify checks that one of the services made the snapshot.
func (c *Chooser) verify(l *Loaded) error {
	err := errors.New("no identity of a service is known to verify it with")
	for _, service := range c.Services {
		if err = l.Verify(service); err == nil {
			break
		}
	}
	return err
}

func (c *Chooser) open(l *Loaded) (*Choice, error) {
	choice := &Choice{Loaded: l}
	var err error
	if c.Open != nil {
		choice.Private, err = c.Open(l)
	}
	return choice, err
}

// take fetches a snapshot, and keeps it if it is usable. It writes the file first, because opening
// the snapshot may overwrite its bytes in memory.
func (c *Chooser) take(ctx context.Context, o Offer) (*Choice, error) {
	l, err := c.get(ctx, o)
	if err != nil {
		return nil, err
	}
	if err := c.verify(l); err != nil {
		return nil, err
	}
	file := c.write(l)
	choice, err := c.open(l)
	if err == nil {
		c.keep(l, file)
	} else if file != nil {
		err = errors.Join(err, file.abandon())
	}
	return choice, err
}

// fetch fetches the newest usable snapshot of the other nodes that is worth fetching.
func (c *Chooser) fetch(ctx context.Context, have, notAfter ledger.Seqno) *Choice {
	for attempt := 1; ctx.Err() == nil; attempt++ {
		offers, err := c.Source.Offers(ctx, notAfter)
		for _, o := range c.fitting(offers, enough(have, offers), notAfter) {
			choice, bad := c.take(ctx, o)
			var lost *lostError
			switch {
			case bad == nil:
				return choice
			case ctx.Err() != nil:
				return nil
			case errors.As(bad, &lost):
				c.Log.Warn("fetching a snapshot failed", "file", o.label(), "err", lost.err)
				err = lost.err
			default:
				c.warn(o.label(), bad)
			}
		}
		if err == nil || attempt >= c.Attempts {
			return nil // all nodes answered and have none, or this was the last attempt
		}
		select {
		case <-ctx.Done():
		case <-time.After(c.Interval):
		}
	}
	return nil
}

func (o *Offer) label() string { return o.Name + " of " + o.From }

// maxOffers is the most offers that are considered in one attempt.
const maxOffers = 64

// fitting returns the useful offers, newest first.
func (c *Chooser) fitting(offers []Offer, after, notAfter ledger.Seqno) (list []Offer) {
	for _, o := range offers[:min(len(offers), maxOffers)] {
		n, ok := snapshot.ParseName(o.Name)
		if ok && n.Committed && n.String() == o.Name && n.Seqno > after && n.Seqno <= notAfter &&
			o.Size > 0 && !c.refused[o.label()] {
			list = append(list, o)
		}
	}
	slices.SortStableFunc(list, func(a, b Offer) int {
		an, _ := snapshot.ParseName(a.Name)
		bn, _ := snapshot.ParseName(b.Name)
		switch {
		case newer(an, bn):
			return -1
		case newer(bn, an):
			return 1
		}
		return 0
	})
	return list
}

// firstBytes is the most memory that is allocated for an offer before any byte has come. It grows
// with the received bytes.
const firstBytes = 1 << 20

// reportEvery is the time between two lines of the log.
const reportEvery = 2 * time.Second

// lostError is the error of a transfer that ended early. Another attempt may succeed.
type lostError struct{ err error }

func (e *lostError) Error() string { return e.err.Error() }

// get fetches the bytes of a snapshot and parses them.
func (c *Chooser) get(ctx context.Context, o Offer) (*Loaded, error) {
	most := c.MaxSize
	if most <= 0 || most > maxFile {
		most = maxFile
	}
	if o.Size > most {
		return nil, fmt.Errorf("it has %d bytes, more than the limit of %d: see %s",
			o.Size, most, c.SizeKey)
	}
	if err := fits(o.Size, c.Memory); err != nil {
		return nil, err
	}
	begun := time.Now()
	t := &transfer{
		Offer: o, log: c.Log, begun: begun, due: begun.Add(reportEvery),
		b: make([]byte, 0, min(o.Size, firstBytes)),
	}
	for attempt := 1; ; attempt++ {
		had := len(t.b)
		err := c.Source.Bytes(ctx, o, int64(had), t.take)
		if err == nil && int64(len(t.b)) != o.Size {
			err = fmt.Errorf("it has %d bytes, and %d were offered", len(t.b), o.Size)
		}
		if err == nil {
			break
		}
		if attempt >= c.Attempts || len(t.b) == had || errors.Is(err, errLonger) {
			return nil, &lostError{err}
		}
	}
	l, err := parse(filepath.Join(c.Dirs[0], o.Name), t.b)
	if err != nil {
		return nil, err
	}
	l.raw = t.b
	c.Log.Info("a snapshot was fetched", "file", o.label(), "bytes", len(t.b),
		"took", time.Since(begun).Round(time.Millisecond))
	return l, nil
}

// transfer collects the received bytes. Its memory grows with them, up to the offered size.
type transfer struct {
	Offer
	b          []byte
	log        *slog.Logger
	begun, due time.Time
	moved      sweeper // each piece becomes garbage
}

func (t *transfer) take(piece []byte) error {
	if int64(len(t.b)+len(piece)) > t.Size {
		return errLonger
	}
	if cap(t.b)-len(t.b) < len(piece) {
		size := t.Size // memory for the whole file, once an eighth of it has come
		if int64(len(t.b)) < t.Size/8 {
			size = min(size, 2*int64(cap(t.b))+int64(len(piece)))
		}
		t.b = append(room(size)[:0], t.b...)
	}
	t.b = append(t.b, piece...)
	t.moved.add(len(piece))
	if now := time.Now(); now.After(t.due) {
		t.due = now.Add(reportEvery)
		t.log.Info("fetching a snapshot", "file", t.label(), "bytes", len(t.b), "of", t.Size,
			"mb_per_second", int(float64(len(t.b))/now.Sub(t.begun).Seconds()/1e6))
	}
	return nil
}

var errLonger = errors.New("it is longer than the size that was offered")

// unusable is added to the name of an unusable file that a fetched one replaces.
const unusable = ".unusable"

// write writes a fetched and verified snapshot to the first directory, under an unfinished name. A
// file with that name is a part that an earlier node left when it ended. If the snapshot cannot be
// written, write returns nil, and the node uses the snapshot without the file.
func (c *Chooser) write(l *Loaded) *unfinished {
	raw, files, part := l.raw, &Files{Dir: c.Dirs[0], FS: c.FS}, l.Name
	l.raw, part.Committed = nil, false
	_ = files.fs().Remove(files.path(part.String())) // if that fails, create returns an error
	u, err := files.create(l.Name, raw)
	if err != nil {
		c.unwritten(l, err)
		return nil
	}
	return u
}

func (c *Chooser) unwritten(l *Loaded, err error) {
	c.Log.Warn("a fetched snapshot is used, but cannot be written to the disk",
		"file", l.Path, "err", err)
}

// keep gives the file its final name, for the next start and for other nodes.
func (c *Chooser) keep(l *Loaded, file *unfinished) {
	if file == nil {
		return
	}
	if _, err := os.Lstat(l.Path); err == nil { // an unusable file, kept for the operator
		if err := os.Rename(l.Path, l.Path+unusable); err != nil {
			c.Log.Warn("a snapshot that cannot be used has the name of the fetched one, and cannot be replaced",
				"file", l.Path, "err", errors.Join(err, file.abandon()))
			return
		}
	}
	if _, err := file.finish(nil); err != nil {
		c.unwritten(l, err)
	}
}
