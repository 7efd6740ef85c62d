package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"concordat/tests/bench/benchapp"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
)

// baselineSize is the size with which all others are compared: this many keys, and at first as many
// transactions.
const baselineSize = keySpace

// growthRun is a service that grows tenfold several times, and one that stays small. They are
// measured in turns, so that other load on the machine affects both.
type growthRun struct {
	name   string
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

// growthFigures are the rows of the table.
var growthFigures = []struct {
	name string
	of   func(growthStage) float64
}{
	{"write, CPU ÷ with 10,000 keys", func(s growthStage) float64 { return s.Write }},
	{"read of any key, CPU ÷ with 10,000 keys", func(s growthStage) float64 { return s.Read }},
	{"heap a key, bytes", func(s growthStage) float64 { return s.KeyHeap }},
	{"live heap, MB", func(s growthStage) float64 { return s.Heap }},
	{"memory of the process, MB", func(s growthStage) float64 { return s.Resident }},
	{"garbage collection, % of CPU", func(s growthStage) float64 { return s.GC }},
	{"ledger, bytes a transaction", func(s growthStage) float64 { return s.Ledger }},
	{"receipt nobody asked for before, p50 ms", func(s growthStage) float64 { return s.Receipt }},
	{"written a second to grow so far", func(s growthStage) float64 { return s.Filled }},
	{"snapshot, keys a second", func(s growthStage) float64 { return s.Snapshot }},
	{"snapshot, MB", func(s growthStage) float64 { return s.SnapshotMB }},
	{"a node joins, seconds", func(s growthStage) float64 { return s.Join }},
	{"memory of the joiner at most, MB", func(s growthStage) float64 { return s.JoinMB }},
}

// printGrowth grows services up to ten million transactions: one writes a new key each time,
// the other always the same ten thousand keys.
func (r sectionRun) printGrowth(w io.Writer) error {
	most := r.size(10_000_000, baselineSize)
	small, err := scenario{
		options: serviceOptions{nodes: 1, adjust: disableAutoSnapshots},
		prepare: prefillKeys(baselineSize),
	}.startPrepared()
	if err != nil {
		return err
	}
	defer small.stop()
	for _, g := range []*growthRun{
		{name: "keys", keys: func(n int) int { return n }},
		{name: "transactions", keys: func(int) int { return baselineSize }},
	} {
		if !r.selects(g.name) {
			continue
		}
		if err := g.runStages(small, most, r.rounds, r.length); err != nil {
			return fmt.Errorf("growing in %s: %w", g.name, err)
		}
		g.printTable(w)
	}
	return nil
}

// disableAutoSnapshots turns off all snapshots except requested ones: with ten million keys each
// would take gigabytes.
func disableAutoSnapshots(config map[string]any) {
	config["snapshots"] = map[string]any{"tx_count": 1_000_000_000}
}

func (r *growthRun) runStages(small *benchService, most, rounds int, length time.Duration) error {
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
			name: fmt.Sprintf("%s, %d keys", x.name, s.Keys), maxRatio: maxTimeRatio,
		}}
		if err := d.runRounds(pair, [2]benchRow{
			{request: from(baselineSize), shapes: manyConns},
			{request: from(s.Keys), shapes: manyConns},
		}, rounds, length); err != nil {
			return err
		}
		*x.ratio = hardware.Median(d.ratios)
	}
	after, err := pair[1].fetchRuntimeStats("")
	if worked := after.Worked - before.Worked; worked > 0 { // there was a collection
		s.GC = 100 * (after.GC - before.GC) / worked
	}
	return err
}

// fetchRuntimeStats returns figures of the first node's Go runtime.
func (s *benchService) fetchRuntimeStats(query string) (m benchapp.Memory, err error) {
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
	s.Resident = float64(hardware.ResidentMemory(large.nodes[0].pid)) / 1e6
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

// printTable writes a column for each stage.
func (r *growthRun) printTable(w io.Writer) {
	head := []string{r.name}
	for _, s := range r.stages {
		head = append(head, page.Count(s.Transactions))
	}
	page.Head(w, head...)
	for _, figure := range growthFigures {
		row := []any{figure.name}
		for _, s := range r.stages {
			row = append(row, figure.of(s))
		}
		page.Row(w, row...)
	}
}
