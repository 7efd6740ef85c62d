package governance

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// maxCreatedAt is the largest timestamp that fits the ten digits of a key.
const maxCreatedAt = 9_999_999_999

// createdAtDigits is the width of the timestamp in a key.
const createdAtDigits = 10

// checkReplay refuses a proposal that was seen before, or that is too old to check. Anybody can
// turn a signature into a second valid one without the key. That twin counts as the same proposal.
//
// The window remembers the newest proposals. One that is older than their median could have been
// evicted. No clock is used: members agree on time by what they sign.
func (e *Engine) checkReplay(tx *kv.Tx, createdAt uint64, digest, twin ledger.Digest,
	proposalID string) error {
	if createdAt > maxCreatedAt {
		return newRefusal(InvalidCreatedAt, "Header parameter created_at value is too large")
	}
	key := windowKey(createdAt, digest)
	for _, known := range []string{key, windowKey(createdAt, twin)} {
		seen, ok, err := tables.RecentProposals.Get(tx, known)
		if err != nil {
			return err
		}
		if ok {
			return newRefusal(ProposalReplay,
				"Proposal submission replay, already exists as proposal %s", seen)
		}
	}
	config, _, err := tables.Config.Get(tx)
	config = defaultIfUnreadable(e, config, err)
	window := tables.Bytes{Name: tables.RecentProposalsTable}
	keys := window.Keys(tx)
	if len(keys) > 0 {
		median := windowKeyTimestamp(keys[len(keys)/2])
		if windowKeyTimestamp(key) < median {
			return newRefusal(ProposalCreatedTooLongAgo,
				"Proposal created too long ago, created_at must be greater than %s",
				trimLeadingZeros(median))
		}
	}
	if err := tables.RecentProposals.Put(tx, key, proposalID); err != nil {
		return err
	}
	// Leave space in the window for this proposal.
	if keep := int(min(config.Window(), maxCreatedAt)) - 1; len(keys) > keep {
		for _, old := range keys[:len(keys)-max(keep, 0)] {
			window.Delete(tx, old)
		}
	}
	return nil
}

// maxClockLead is how far after the time of this node's clock a proposal may be dated.
const maxClockLead = 24 * time.Hour

// CheckNotFutureDated refuses a proposal with a date in the future, by the clock of the node that
// receives it. Otherwise a member who made enough of them would shut out everybody who signs with
// the present time, for ever, and the window would no longer detect repeated proposals.
//
// The host controls the clock, so the clock can only refuse. Accepting is still decided without it.
// If half of the window is in the future already, members may continue there.
func CheckNotFutureDated(tx *kv.Tx, createdAt uint64, now time.Time) error {
	latest := uint64(max(now.Add(maxClockLead).Unix(), 0))
	if createdAt <= latest || createdAt > maxCreatedAt {
		return nil
	}
	keys := tables.Bytes{Name: tables.RecentProposalsTable}.Keys(tx)
	if len(keys) > 0 && windowKeyTimestamp(windowKey(createdAt,
		ledger.Digest{})) <= windowKeyTimestamp(keys[len(keys)/2]) {
		return nil
	}
	return newRefusal(InvalidCreatedAt,
		"Header parameter created_at is more than a day ahead of this node's clock, which says %s: correct the clock that is wrong, and sign again",
		now.UTC().Format(time.RFC3339))
}

func windowKey(createdAt uint64, digest ledger.Digest) string {
	return fmt.Sprintf("%0*d:%s", createdAtDigits, createdAt, digest.Hex())
}

// windowKeyTimestamp returns the first half of a key. All have the same width, so text order is
// number order.
func windowKeyTimestamp(key string) string {
	ts, _, _ := strings.Cut(key, ":")
	return ts
}

func trimLeadingZeros(digits string) string {
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return digits
	}
	return strconv.FormatUint(n, 10)
}
