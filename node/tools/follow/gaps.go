// gaps.go notices when another program removes a complete file of the copy. The follower could go
// on, but its next start would refuse the folder, and it would be no backup.

package follow

import "time"

const (
	// A listing is followed by a pause of minGapInterval, and of pausesPerListing times its length.
	minGapInterval   = 5 * time.Second
	pausesPerListing = 200
)

// gapFinder lists the copy at intervals. One goroutine uses it.
type gapFinder struct {
	dueAt time.Time
	// last and beforeLast are what the last two listings found. A single one can overlook a file
	// that is being renamed.
	last, beforeLast error
}

// check returns an error while the copy has a gap.
func (g *gapFinder) check(v *verifiedView) error {
	if began := time.Now(); v.store != nil && v.headSeqno() > 0 && began.After(g.dueAt) {
		g.beforeLast, g.last = g.last, v.store.FindGap(v.headSeqno())
		g.dueAt = time.Now().Add(minGapInterval + pausesPerListing*time.Since(began))
	}
	if g.beforeLast == nil {
		return nil
	}
	return g.last
}
