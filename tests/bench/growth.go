package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"concordat/tests/bench/app"
	"concordat/tests/bench/machine"
)

// baselineSize is the size with which all others are compared: this many keys, and at first as many
// transactions.
const baselineSize = keySpace

// growthRun is a service that grows tenfold several times, and one that stays small. They are
// measured in turns, so that other load on the machine affects both.
type growthRun struct {
	name   string
	run    machine.Run
	stages []growthStage
	keys   func(transactions int) int
}

// growthStage has the figures of the large service at one size.
type growthStage struct {
	Transactions int // written to fill it; measuring adds some
	Keys         int
	Write, Read  float64 // CPU an operation ÷ that of the small service
	Heap         float64 // live, MB
	KeyHeap      float64 // bytes for each key added since the stage before
	Resident     float64 // MB
	GC           float64 // percent of CPU
	Ledger       float64 // bytes a transaction
	Filled       float64 // transactions a second
	Snapshot     float64 // keys a second
	SnapshotMB   float64
	Receipt      float64 // nobody asked for before, median in ms
	Join         float64 // seconds
	JoinMB       float64 // of the joiner at most
}

// scalingLimit is a limit that a figure must keep at every size of the service.
type scalingLimit struct {
	name, text string
	figure     func(growthStage) float64
	limit      float64
	isMinimum  bool // the limit is a minimum
	minKeys    int  // keys: below this number, fixed costs are the larger part
}

// scalingLimits are the limits of the design. A limit of 0 means none.
var scalingLimits = []scalingLimit{
	{"write, CPU ÷ with 10,000 keys", "≤ 1.3", func(s growthStage) float64 { return s.Write }, 1.3, false, 0},
	{"read of any key, CPU ÷ with 10,000 keys", "≤ 1.3", func(s growthStage) float64 { return s.Read }, 1.3, false, 0},
	{"heap a key, bytes", "≤ 120", func(s growthStage) float64 { return s.KeyHeap }, 120, false, 1_000_000},
	{"live heap, MB", "", func(s growthStage) float64 { return s.Heap }, 0, false, 0},
	{"memory of the process, MB", "", func(s growthStage) float64 { return s.Resident }, 0, false, 0},
	{"garbage collection, % of CPU", "≤ 5", func(s growthStage) float64 { return s.GC }, 5, false, 0},
	{"ledger, bytes a transaction", "≤ 456: 200 beside the value", func(s growthStage) float64 { return s.Ledger }, valueSize + 200, false, 0},
	{"receipt nobody asked for before, p50 ms", "≤ 5", func(s growthStage) float64 { return s.Receipt }, 5, false, 0},
	{"written a second to grow so far", "", func(s growthStage) float64 { return s.Filled }, 0, false, 0},
	{"snapshot, keys a second", "≥ 166,000", func(s growthStage) float64 { return s.Snapshot }, 166_000, true, 1_000_000},
	{"snapshot, MB", "", func(s growthStage) float64 { return s.SnapshotMB }, 0, false, 0},
	{"a node joins, seconds", "", func(s growthStage) float64 { return s.Join }, 0, false, 0},
	{"memory of the joiner at most, MB", "", func(s growthStage) float64 { return s.JoinMB }, 0, false, 0},
}

// formatVerdict compares the largest stage with the limit.
func (l scalingLimit) formatVerdict(s growthStage) string {
	switch v := l.figure(s); {
	case l.limit == 0 || s.Keys < l.minKeys:
		return ""
	case l.isMinimum && v < l.limit, !l.isMinimum && v > l.limit:
		return "**no**"
	}
	return "yes"
}

// runGrowthBench grows services up to this number of transactions: one writes a new key each time,
// the other always the same ten thousand keys.
func runGrowthBench(most, rounds int, length time.Duration, only string) error {
	small, err := scenario{
		options: serviceOptions{nodes: 1, adjust: disableAutoSnapshots},
		prepare: prefillKeys(baselineSize),
	}.startPrepared()
	if err != nil {
		return err
	}
	defer small.stop()
	for _, r := range []*growthRun{
		{name: "keys", keys: func(n int) int { return n }},
		{name: "transactions", keys: func(int) int { return baselineSize }},
	} {
		if !strings.HasPrefix(r.name, only) {
			continue
		}
		if err := r.runStages(small, most, rounds, length); err != nil {
			return fmt.Errorf("growing in %s: %w", r.name, err)
		}
		r.printTable(os.Stdout)
	}
	return nil
}

// disableAutoSnapshots turns off all snapshots except requested ones: with ten million keys each
// would take gigabytes.
func disableAutoSnapshots(config map[string]any) {
	config["snapshots"] = map[string]any{"tx_count": 1_000_000_000}
	config["idle_connection_timeout"] = "1h" // the run may be stopped for a while
}

func (r *growthRun) runStages(small *benchService, most, rounds int, length time.Duration) error {
	r.run = machine.Describe()
	large, err := startService(serviceOptions{nodes: 1, adjust: disableAutoSnapshots})
	if err != nil {
		return err
	}
	defer large.stop()
	var before growthStage
	for n := baselineSize; n <= most; n *= 10 {
		s := growthStage{Transactions: n, Keys: r.keys(n)}
		if err := s.fillLedger(large.nodes[0], before.Transactions); err != nil {
			return err
		}
		for _, f := range []func() error{
			func() error { return s.measureCosts([2]*benchService{small, large}, rounds, length) },
			func() error { return s.measureMemory(large, before) },
			func() error { return s.measureSnapshotAndJoin(large) },
		} {
			if err := f(); err != nil {
				return fmt.Errorf("at %d transactions: %w", n, err)
			}
		}
		r.stages, before = append(r.stages, s), s
		fmt.Fprintf(os.Stderr, "%s: %+v\n", r.name, s)
	}
	return nil
}

// fillLedger writes the transactions that this stage adds to the one before.
func (s *growthStage) fillLedger(c *serverProcess, done int) error {
	before, err := ledgerBytes(c.ledgerDir)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := c.writeParallel(done, s.Transactions, s.Keys); err != nil {
		return err
	}
	written := float64(s.Transactions - done)
	s.Filled = written / time.Since(began).Seconds()
	if err := c.waitCommitted(); err != nil {
		return err
	}
	after, err := ledgerBytes(c.ledgerDir)
	s.Ledger = float64(after-before) / written
	return err
}

// measureCosts measures both services alternately.
func (s *growthStage) measureCosts(pair [2]*benchService, rounds int, length time.Duration) error {
	before, err := pair[1].fetchRuntimeStats("?collect")
	if err != nil {
		return err
	}
	for n, x := range []struct {
		name    string
		request func(key int) []byte
		ratio   *float64
	}{{"write", writeKeyRequest, &s.Write}, {"read", readKeyRequest, &s.Read}} {
		// reads begin elsewhere than the writes did, whose keys are all in the cache now
		from := func(keys int) func(conn, i int) []byte {
			return scatteredRequests(keys, func(key int) []byte {
				return x.request((key + n) % keys)
			})
		}
		d := &comparison{benchRow: benchRow{
			name: fmt.Sprintf("%s, %d keys", x.name, s.Keys), maxRatio: scalingLimits[0].limit,
		}}
		if err := d.runRounds(pair, [2]benchRow{
			{request: from(baselineSize), shapes: manyConns},
			{request: from(s.Keys), shapes: manyConns},
		}, rounds, length); err != nil {
			return err
		}
		*x.ratio = machine.Median(d.ratios)
	}
	after, err := pair[1].fetchRuntimeStats("")
	if worked := after.Worked - before.Worked; worked > 0 { // there was a collection
		s.GC = 100 * (after.GC - before.GC) / worked
	}
	return err
}

// fetchRuntimeStats returns figures of the first node's Go runtime.
func (s *benchService) fetchRuntimeStats(query string) (m app.Memory, err error) {
	a, err := s.nodes[0].requestOnce(getRequest("/app/bench-memory" + query))
	if err != nil {
		return m, err
	}
	return m, json.Unmarshal(a.Body, &m)
}

// measureMemory measures the node's memory, and the share of each key since the stage before.
func (s *growthStage) measureMemory(large *benchService, before growthStage) error {
	m, err := large.fetchRuntimeStats("?collect")
	s.Heap = float64(m.Live) / 1e6
	if before.Keys > 0 && s.Keys > before.Keys {
		s.KeyHeap = 1e6 * (s.Heap - before.Heap) / float64(s.Keys-before.Keys)
	}
	s.Resident = float64(machine.ResidentMemory(large.nodes[0].pid)) / 1e6
	fmt.Fprintf(os.Stderr, "%d transactions, %d keys: live heap %.0f MB, %.0f MB of memory\n",
		s.Transactions, s.Keys, s.Heap, s.Resident)
	return err
}

// measureSnapshotAndJoin measures the speed of making snapshots and receipts, and of a node that
// starts from the new snapshot.
func (s *growthStage) measureSnapshotAndJoin(large *benchService) error {
	cold, err := measureColdReceipts(large)
	if err != nil {
		return err
	}
	if s.Receipt, err = cold(0); err != nil {
		return err
	}
	began := time.Now()
	size, err := large.nodes[0].takeSnapshot()
	if err != nil {
		return err
	}
	s.Snapshot, s.SnapshotMB = float64(s.Keys)/time.Since(began).Seconds(), float64(size)/1e6
	took, peak, err := large.joinAndRemoveNode()
	s.Join, s.JoinMB = took.Seconds(), float64(peak)/1e6
	return err
}

// printTable writes a row for each limit.
func (r *growthRun) printTable(w io.Writer) {
	fmt.Fprintf(w, "\n%s\n\n| growing in %s | law |", r.run, r.name)
	for _, s := range r.stages {
		fmt.Fprintf(w, " %d |", s.Transactions)
	}
	fmt.Fprintf(w, " kept |\n|---|---|%s---|\n", strings.Repeat("---|", len(r.stages)))
	for _, l := range scalingLimits {
		fmt.Fprintf(w, "| %s | %s |", l.name, l.text)
		for _, s := range r.stages {
			fmt.Fprintf(w, " %.3g |", l.figure(s))
		}
		fmt.Fprintf(w, " %s |\n", l.formatVerdict(r.stages[len(r.stages)-1]))
	}
}
