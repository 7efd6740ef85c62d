package snapshots

import (
	"context"
	"errors"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/snapshot"
)

// errNotOffered is returned for a snapshot that no node offers. The node that made it still waits
// for the receipt, or has lost the file.
var errNotOffered = errors.New("no node offers it")

// takeTurn waits until no other Chooser of the node fetches. The caller calls done.
func (c *Chooser) takeTurn() (done func()) {
	if c.Turn == nil {
		return func() {}
	}
	c.Turn.Lock()
	return c.Turn.Unlock
}

// Copy fetches the snapshot of a seqno into the first directory, unless it is there already.
func (c *Chooser) Copy(ctx context.Context, at ledger.Seqno) error {
	defer c.takeTurn()()
	if paths, _ := Find(c.Dirs[:1], at); len(paths) > 0 { // after an error there is none
		if name, _ := snapshot.ParseName(filepath.Base(paths[0])); name.Seqno == at {
			return nil
		}
	}
	for attempt := 1; ; attempt++ {
		_, err := c.fetchBetween(ctx, at-1, at)
		if !errors.Is(err, errNotOffered) || attempt >= c.Attempts {
			return err
		}
		if err := retry.Sleep(ctx, c.Interval); err != nil {
			return err
		}
	}
}

// fetchBetween fetches the newest good snapshot in a range, and returns its path.
func (c *Chooser) fetchBetween(ctx context.Context, after, notAfter ledger.Seqno) (string, error) {
	choice, err := c.fetchAny(ctx, notAfter, func(offers []Offer) []Offer {
		return c.usableOffers(offers, after, notAfter)
	})
	if err != nil {
		return "", err
	}
	choice.Close()
	return choice.Path, nil
}
