package config

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// serviceLimit is a key that binds the whole service while its node is the primary.
type serviceLimit struct {
	key string
	// leniency is lower for a value that does more harm, and equal for all that do none.
	leniency func(*Node) uint64
}

// serviceLimits are told to other nodes by their positions, so new ones go to the end. A key whose
// extremes both do harm is there twice.
var serviceLimits = []serviceLimit{
	{"ledger.max_transaction_size", func(n *Node) uint64 {
		return harmlessFrom(256<<20, n.Ledger.MaxTransaction.Bytes)
	}},
	{"ledger.chunk_size", func(n *Node) uint64 { return min(n.Ledger.ChunkSize.Bytes, 20<<10) }},
	{"ledger.sync", func(n *Node) uint64 { return preferred(n.Ledger.Sync != "none") }},
	{"ledger_signatures.tx_count", func(n *Node) uint64 {
		return harmlessFrom(100, n.LedgerSignatures.TxCount)
	}},
	{"ledger_signatures.delay", func(n *Node) uint64 {
		return harmlessUpTo(time.Second, n.LedgerSignatures.Delay)
	}},
	{"ledger_signatures.rate", func(n *Node) uint64 {
		return harmlessFrom(10, *cmp.Or(n.LedgerSignatures.Rate, new(uint64)))
	}},
	{"ledger_signatures.majority", func(n *Node) uint64 {
		return preferred(n.LedgerSignatures.Majority)
	}},
	{"ledger_signatures.mldsa", func(n *Node) uint64 { return preferred(n.LedgerSignatures.MLDSA) }},
	{"consensus.max_uncommitted_tx_count", func(n *Node) uint64 {
		return harmlessFrom(1000, n.Consensus.MaxUncommitted)
	}},
	{"consensus.message_timeout", func(n *Node) uint64 {
		return harmlessUpTo(time.Second, n.Consensus.MessageTimeout)
	}},
	{"consensus.election_timeout", func(n *Node) uint64 {
		return harmlessFrom(time.Second, n.Consensus.ElectionTimeout.Duration)
	}},
	{"consensus.election_timeout", func(n *Node) uint64 {
		return harmlessUpTo(10*time.Second, n.Consensus.ElectionTimeout)
	}},
	{"snapshots.tx_count", func(n *Node) uint64 { return harmlessFrom(100, n.Snapshots.Count()) }},
	{"snapshots.tx_count", func(n *Node) uint64 { return preferred(n.Snapshots.areMade()) }},
	{"snapshots.time_interval", func(n *Node) uint64 {
		return harmlessFrom(10*time.Second, n.Snapshots.Interval.Duration)
	}},
	{"pending_node_timeout", func(n *Node) uint64 {
		return harmlessFrom(time.Minute, n.PendingTimeout.Duration)
	}},
	{"jwt.key_refresh_interval", func(n *Node) uint64 {
		return harmlessUpTo(time.Hour, n.JWT.RefreshInterval)
	}},
	{"models.max_file_size", func(n *Node) uint64 { return min(n.Models.MaxFile.Bytes, 1<<30) }},
	{"models.timeout", func(n *Node) uint64 {
		return harmlessFrom(5*time.Second, n.Models.Timeout.Duration)
	}},
	{"models.max_memory", func(n *Node) uint64 {
		return harmlessFrom(384<<20, n.Models.MaxMemory.Bytes)
	}},
	{"models.max_run_memory", func(n *Node) uint64 {
		return harmlessFrom(64<<20, n.Models.MaxRun.Bytes)
	}},
}

// harmlessFrom is for a key whose zero means no limit, or a default.
func harmlessFrom[T uint64 | time.Duration](least, value T) uint64 {
	return uint64(min(cmp.Or(value, least), least))
}

func harmlessUpTo(most time.Duration, value Duration) uint64 {
	return uint64(math.MaxInt64 / max(value.Duration, most))
}

func preferred(is bool) uint64 {
	if is {
		return 1
	}
	return 0
}

// areMade reports whether a busy primary makes snapshots often enough for a quick recovery.
func (s *Snapshots) areMade() bool {
	const maxTxCount, maxInterval = 10_000_000, 24 * time.Hour
	return s.TxCount == nil || s.Count() > 0 && s.Count() <= maxTxCount ||
		s.Interval.Duration > 0 && s.Interval.Duration <= maxInterval && s.MinTx <= maxTxCount
}

// ServiceLimits returns the numbers that nodes compare. One that has a lower number than a majority
// does not lead.
func (n *Node) ServiceLimits() (limits []uint64) {
	for _, l := range serviceLimits {
		limits = append(limits, l.leniency(n))
	}
	return limits
}

// ServiceKeys returns the keys of the ServiceLimits whose bits are set.
func ServiceKeys(positions uint64) (keys []string) {
	for i, l := range serviceLimits {
		if positions>>i&1 != 0 && !slices.Contains(keys, l.key) {
			keys = append(keys, l.key)
		}
	}
	return keys
}
