package snapshots

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// Offer is a snapshot that another node has.
type Offer struct {
	Name string
	Size int64
	From string // the node that offers it, for Source
	// Begins is the first entry of the ledger that this node can read.
	Begins ledger.Seqno
	// Earlier means that an earlier service made it.
	Earlier bool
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
	// SpareDir, if set, holds a fetched snapshot while it is in use, if Dirs[0] cannot.
	SpareDir string
	FS       chunk.FS // for writing; nil: the operating system's
	// Services are the certificates of the services that may have made a snapshot, the present one
	// first. If that is the only one, no snapshot of an earlier service is fetched.
	Services []*x509.Certificate
	// LacksEarlier says that Services lacks those before a recovery, so that a snapshot in Dirs
	// which none of them proves is no reason for a warning.
	LacksEarlier bool
	// Open, if set, decrypts the private maps. A snapshot for which it fails is not used.
	Open func(*Loaded) (*snapshot.MapReader, error)
	// MaxSize is the largest size to fetch, 0 for the limit of the format. SizeKey is the name of
	// this setting, for errors.
	MaxSize int64
	SizeKey string
	// Source is nil if no snapshot may be fetched.
	Source Source
	// Turn, if set, is held by Copy and Replace, so that no two Choosers fetch the same file.
	Turn *sync.Mutex
	// Attempts is how often the other nodes are asked in vain, with a delay of Interval.
	Attempts int
	Interval time.Duration
	Log      *slog.Logger

	rejected   map[string]bool // the snapshots that have a warning in the log
	isFetching bool            // the last transfer has left a part
	restarted  string          // the last snapshot whose parts did not fit each other
}

// Choice is a snapshot to start from. Its receiver closes it.
type Choice struct {
	*Loaded
	Private *snapshot.MapReader // the private maps, as Open returned them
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
	fetched, _ := c.fetchAny(ctx, notAfter, func(offers []Offer) []Offer { // the log has the errors
		return c.usableOffers(offers, fetchThreshold(have, offers), notAfter)
	})
	if fetched == nil && ctx.Err() == nil {
		return best
	}
	if best != nil {
		best.Close()
	}
	return fetched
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
		l, err := Load(path, 0)
		if err == nil {
			var choice *Choice
			if choice, err = c.verifyAndOpen(l); err == nil {
				return choice
			}
		}
		if c.LacksEarlier && errors.Is(err, receipt.ErrInvalid) {
			c.Log.Info("a snapshot is not proven by the present service, as is usual after a recovery; skipping it",
				"file", path)
			continue
		}
		c.rejectOnce(path, err)
	}
	return nil
}

// verifyAndOpen verifies and opens a snapshot. After an error it is closed.
func (c *Chooser) verifyAndOpen(l *Loaded) (*Choice, error) {
	choice, err := &Choice{Loaded: l}, c.verifyReceipt(l)
	if err == nil && c.Open != nil {
		choice.Private, err = c.Open(l)
	}
	if err != nil {
		l.Close()
		return nil, err
	}
	return choice, nil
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

func (o *Offer) displayName() string { return o.Name + " of " + o.From }

// maxOffers is the most offers that are considered in one attempt.
const maxOffers = 64

// usableOffers returns the useful offers, newest first.
func (c *Chooser) usableOffers(offers []Offer, after, notAfter ledger.Seqno) (list []Offer) {
	for _, o := range offers[:min(len(offers), maxOffers)] {
		n, ok := snapshot.ParseName(o.Name)
		if ok && n.Committed && n.String() == o.Name && n.Seqno > after && n.Seqno <= notAfter &&
			o.Size > 0 && !c.rejected[o.displayName()] && (!o.Earlier || len(c.Services) > 1) {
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
