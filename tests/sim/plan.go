package sim

import (
	"math/rand/v2"
	"time"

	"concordat/consensus/core"
)

const (
	ledgerDir    = "ledger"
	tick         = 20 * time.Millisecond
	electionTick = 10
	// electionTimeout is the least election timeout.
	electionTimeout = electionTick * tick
	// maxNodes bounds the nodes that a run starts, maxVoters the size of a group.
	maxNodes  = 60
	maxVoters = 7
)

// runPlan has the faults of a run, drawn from its seed. The trace prints it with the names of its
// fields, so they are part of a run's hash.
type runPlan struct {
	mode     core.SyncMode
	founders int           // members of the first group
	target   int           // of the first reconfiguration
	length   time.Duration // until all faults end
	clients  int
	pause    time.Duration // between two transactions of a client
	sealing  time.Duration // how long a slot may stay unsealed
	signing  time.Duration
	verify   time.Duration
	disk     time.Duration // one batch of writes with its sync
	wire     time.Duration // one way

	// Of a thousand messages.
	loss, dup, tail int

	fault time.Duration // mean time between two faults
	storm time.Duration // mean time between two changes of the group
	rekey time.Duration // mean time between two ledger secrets

	chunkSize   uint64
	snapshotTx  uint64
	raftBytes   uint64
	tailBytes   int
	kept        int
	segmentTx   int
	segmentSize int
	inFlight    int
	rate        float64 // of signatures, 0 for the core's own
	maxPending  int
	keys        int
}

func drawPlan(rng *rand.Rand) runPlan {
	ms := func(choices ...float64) time.Duration {
		return time.Duration(choices[rng.IntN(len(choices))] * float64(time.Millisecond))
	}
	one := func(choices ...int) int { return choices[rng.IntN(len(choices))] }
	return runPlan{
		mode: core.SyncMode(rng.IntN(2) * rng.IntN(3)), founders: one(1, 3, 3, 4, 5, 6, 7),
		target: one(3, 3, 4, 5, 5, 6, 7),
		length: ms(5000, 8000, 12000), clients: one(2, 4, 6), pause: ms(5, 10, 20),
		sealing: ms(0.01, 0.1, 2),
		signing: ms(0.1, 1, 5), verify: ms(0.5, 2, 20), disk: ms(0.1, 1, 10), wire: ms(0.2, 1, 5),
		loss: one(0, 0, 10, 50, 100), dup: one(0, 10, 50), tail: one(0, 10, 50),
		fault: ms(100, 200, 400), storm: ms(100, 200, 600, 2000), rekey: ms(500, 2000, 1e6),
		chunkSize:  []uint64{1, 3000, 20_000, 1 << 20}[rng.IntN(4)],
		snapshotTx: []uint64{0, 0, 50, 300}[rng.IntN(4)],
		raftBytes:  []uint64{1, 3000, 20_000, 1 << 27}[rng.IntN(4)], tailBytes: one(1, 5000, 1<<20),
		kept:      one(3, 20, 1000),
		segmentTx: one(2, 10, 2000), segmentSize: one(600, 1<<20), inFlight: one(1, 2, 4),
		rate: []float64{-1, 0, 500}[rng.IntN(3)], maxPending: one(0, 50, 500), keys: one(5, 20, 60),
	}
}

// Stats counts the events of a run. In a full run none may be zero.
type Stats struct {
	Messages, Lost, Cut, Delayed, Duplicated, Reordered                     int
	SegmentsOnLinks, SegmentsResent, BrokenLinks                            int
	OneWay, FullPartition, PartialPartition, Flapping, Isolated, ChangesCut int
	ElectedCut, Stranded, PowerChecks                                       int
	Crashes, CrashesInSync, DiskLost, DiskKept, DiskDamaged, DiskRolledBack int
	SlowDisk, FailedSync, FullDisk, AllFull, SlowSigner, ClockJumps         int
	Pauses, Drained, Transfers, HandedOver, JoinsInElection, LeadersRetired int
	Forged, Oversized, Corrupted, Shortened, Rewound, LostFetches           int
	Joined, FromSnapshots, ReusedEntries, Reconfigured, Replaced, Joint     int
	Stalled, Reconfiguring, Rekeyed, Powered                                int
	Elections, Sequenced, Committed, Entries, RolledBack                    int
	Discarded, Held, Conflicts, Refused, Fetches, Installs                  int
	Cosigned, Verified, Snapshots, Chunks, StateChecks, PeerChecks          int
	Reads, LinearReads, FollowerReads, RefusedReads                         int
	Watched, SaidCommitted, SaidInvalid, SaidPending, SaidUnknown, Roots    int
	Rules, Newcomers, Successions, Admitted                                 int
	Gathered, Disasters, Sickened, GaveWay, FileReads                       int
}
