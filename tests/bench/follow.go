package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/node/tools/develop/load"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
	"concordat/tests/bench/peers"
)

const (
	// backlogWrites is the size of the backlog.
	backlogWrites = 200_000
	// warmupTime is the time after the backlog whose latencies are reported separately.
	warmupTime = 2 * time.Second
	// slowRate is the number of writes a second at which each has a signature of its own. Their
	// interval is no multiple of a follower's poll interval.
	slowRate = 21
)

// followBench is a node that takes writes at a fixed rate.
type followBench struct {
	*benchService
	program string // this one, which also runs as a follower
	writers *callerPool
	out     io.Writer
	rate    float64
	rounds  int
	length  time.Duration
}

// printFollowers measures what a follower costs itself ("one"), and what ten cost a node ("ten").
func (r sectionRun) printFollowers(w io.Writer) error {
	f := &followBench{out: w, rate: 20_000, rounds: r.rounds, length: r.length}
	if r.selects("one") {
		if err := f.withNode(f.measureBacklog, f.runOneFollower); err != nil {
			return err
		}
	}
	if !r.selects("ten") {
		return nil
	}
	return f.measureTenFollowers()
}

// withNode starts a node and its writers for the time of some measurements.
func (f *followBench) withNode(steps ...func() error) (err error) {
	if f.program, err = os.Executable(); err != nil {
		return err
	}
	if f.benchService, err = startService(serviceOptions{
		nodes: 1, adjust: enableLedgerServing,
	}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.stop()) }()
	if f.writers, err = f.connectCallers(benchRow{
		shapes: manyConns, request: timestampedWrite,
	}); err != nil {
		return err
	}
	defer f.writers.closeAll()
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// timestampOrigin is the origin of the times in written values.
var timestampOrigin = time.Now()

const (
	// timestampPrefix begins a written value. timestampDigits follow, with the nanoseconds when it
	// was sent.
	timestampPrefix = "sent "
	timestampDigits = 16
)

// timestampedWrite is a write whose value tells when it was sent.
func timestampedWrite(n, i int) []byte {
	return fmt.Appendf(nil,
		"POST /app/bench/%d HTTP/1.1\r\nhost: bench\r\ncontent-length: %d\r\n\r\n%s%0*d%s",
		peers.Key(n, i), valueSize, timestampPrefix, timestampDigits,
		int64(time.Since(timestampOrigin)),
		benchValue[len(timestampPrefix)+timestampDigits:])
}

func enableLedgerServing(config map[string]any) { sandbox.ServeFiles(0, config) }

// writeRound writes for a while. It returns the answered writes, and the CPU time of a process.
func (f *followBench) writeRound(pid int, rate float64, length time.Duration) (load.Sample,
	time.Duration, error) {
	before := hardware.CPU(pid)
	sample, err := load.OpenLoop(f.writers.callers, rate, length)
	return sample, hardware.CPU(pid) - before, err
}

// cpuPerWrite returns the µs of CPU for each write of a round.
func cpuPerWrite(sample load.Sample, used time.Duration) float64 {
	return float64(used.Microseconds()) / float64(len(sample.Times))
}

// followerCommand returns a follower on one core, with a feed of private rows on its standard
// output.
func (f *followBench) followerCommand(folder string) *exec.Cmd {
	cmd := exec.Command(f.program, "follow", "https://"+f.nodes[0].address, "--feed", "-",
		"--into", filepath.Join(f.dir, folder), "--service-cert", f.File("service_cert.pem"),
		"--recovery-key", f.File("member0_enc_privk.pem"), "--allow", "virtual")
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	return cmd
}

// measureBacklog measures a follower that finds many writes waiting. Its figures do not depend on
// whether the machine reaches the target rate.
func (f *followBench) measureBacklog() error {
	if err := f.nodes[0].writeParallel(0, backlogWrites, keySpace); err != nil {
		return err
	}
	if err := f.nodes[0].waitCommitted(); err != nil {
		return err
	}
	cmd := f.followerCommand("first")
	cmd.Args = append(cmd.Args, "--once")
	before := f.totalCPU()
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("the follower: %w", err)
	}
	each := func(d time.Duration) float64 { return float64(d.Microseconds()) / backlogWrites }
	page.Head(f.out, "one follower", "measured")
	page.Row(f.out, "its CPU for each of "+page.Count(backlogWrites)+" old writes, µs",
		each(cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()))
	page.Row(f.out, "the node's CPU for each of them, µs", each(f.totalCPU()-before))
	return nil
}

// runOneFollower measures a follower at the end of the ledger.
func (f *followBench) runOneFollower() error {
	cmd := f.followerCommand("second")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	feed := &feedTimer{lines: bufio.NewScanner(out), changed: sync.NewCond(&sync.Mutex{})}
	go feed.readFeed()
	err = f.measureFollower(cmd.Process.Pid, feed)
	return errors.Join(err, cmd.Process.Signal(os.Interrupt), cmd.Wait())
}

func (f *followBench) measureFollower(pid int, feed *feedTimer) error {
	if _, err := feed.drainLatencies(f.nodes[0]); err != nil { // the follower has started
		return err
	}
	if _, _, err := f.writeRound(pid, f.rate, warmupTime); err != nil {
		return err
	}
	var early bytes.Buffer // a row of the second table
	if err := f.printFeedLatency(&early, feed, "just after the old writes"); err != nil {
		return err
	}
	var rates, costs []float64
	for range f.rounds {
		sample, used, err := f.writeRound(pid, f.rate, f.length)
		if err != nil {
			return err
		}
		rates, costs = append(rates, sample.PerSecond()), append(costs, cpuPerWrite(sample, used))
	}
	page.Row(f.out, "new writes a second", page.Spread(rates))
	page.Row(f.out, "its CPU for each, µs", page.Spread(costs))
	page.Row(f.out, "its peak memory, MB", float64(hardware.PeakMemory(pid))/1e6)
	page.Head(f.out, "from the signature to the consumer", "writes", "p50 ms", "p99 ms", "longest, ms")
	fmt.Fprint(f.out, &early)
	if err := f.printFeedLatency(f.out, feed, "under load"); err != nil {
		return err
	}
	if _, _, err := f.writeRound(pid, slowRate, f.length); err != nil {
		return err
	}
	return f.printFeedLatency(f.out, feed, fmt.Sprintf("at %d a second", slowRate))
}

// printFeedLatency prints how long the writes since the last call took from their signatures to the
// consumer.
func (f *followBench) printFeedLatency(w io.Writer, feed *feedTimer, when string) error {
	times, err := feed.drainLatencies(f.nodes[0])
	if err != nil {
		return err
	}
	ms := func(p float64) float64 { return load.Percentile(times, p) / 1000 }
	page.Row(w, when, len(times), ms(50), ms(99), ms(100))
	return nil
}

// feedTimer reads a feed, and times each timestamped write. The time begins when the newest write
// under the same signature was sent, and so before that signature was made. It ends with the line
// of the signature, which comes after those of its writes.
type feedTimer struct {
	lines   *bufio.Scanner
	changed *sync.Cond // its lock guards the fields below
	last    ledger.Seqno
	times   []time.Duration
	ended   bool
}

func (a *feedTimer) readFeed() {
	a.lines.Buffer(make([]byte, 1<<20), 64<<20)
	var newest time.Duration
	for writes := 0; a.lines.Scan(); {
		line := a.lines.Bytes()
		if _, date, ok := bytes.Cut(line, []byte(`"value":"`+timestampPrefix)); ok {
			// timestampedWrite wrote it
			sent, _ := strconv.ParseInt(string(date[:timestampDigits]), 10, 64)
			newest, writes = max(newest, time.Duration(sent)), writes+1
		} else if bytes.Contains(line, []byte(`"kind":"signature"`)) {
			text, _, _ := bytes.Cut(bytes.TrimPrefix(line, []byte(`{"id":"`)), []byte(`"`))
			id, _ := ledger.ParseTxID(string(text)) // every line begins so
			took := slices.Repeat([]time.Duration{time.Since(timestampOrigin) - newest}, writes)
			a.updateAndNotify(func() { a.last, a.times = id.Seqno, append(a.times, took...) })
			writes = 0
		}
	}
	a.updateAndNotify(func() { a.ended = true })
}

func (a *feedTimer) updateAndNotify(do func()) {
	a.changed.L.Lock()
	defer a.changed.L.Unlock()
	do()
	a.changed.Broadcast()
}

// drainLatencies waits until the feed has all that was written, and returns the times since the
// last call.
func (a *feedTimer) drainLatencies(node *serverProcess) (times []time.Duration, err error) {
	c, err := node.dial()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	text, err := c.writeCommitted(postRequest("/app/bench/0", "last", "text/plain"))
	if err != nil {
		return nil, err
	}
	id, err := ledger.ParseTxID(text)
	a.updateAndNotify(func() {
		for a.last < id.Seqno && !a.ended {
			a.changed.Wait()
		}
		if times, a.times = a.times, nil; a.ended {
			err = errors.New("the follower has ended")
		}
	})
	return times, err
}
