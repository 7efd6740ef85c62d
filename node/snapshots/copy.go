package snapshots

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/base/retry"
)

// errNotOffered is returned for a snapshot that no node offers. The node that made it still waits
// for the receipt, or has lost the file.
var errNotOffered = errors.New("no node offers it")

// Copy fetches the snapshot of a seqno into the first directory, unless it is there already.
func (c *Chooser) Copy(ctx context.Context, at ledger.Seqno) error {
	for attempt := 1; ; attempt++ {
		offers, err := c.Source.Offers(ctx, at)
		err = cmp.Or(err, errNotOffered)
		for _, o := range c.usableOffers(offers, at-1, at) {
			if _, there := os.Lstat(filepath.Join(c.Dirs[0], o.Name)); there == nil {
				return nil
			}
			var choice *Choice
			if choice, err = c.fetchAndStore(ctx, o); err == nil {
				choice.Close()
				return nil
			}
		}
		if attempt >= c.Attempts {
			return err
		}
		if err := retry.Sleep(ctx, c.Interval); err != nil {
			return err
		}
	}
}
