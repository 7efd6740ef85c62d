package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/node/tools/load"
	"concordat/node/tools/sandbox"
	"concordat/tests/bench/machine"
	"concordat/tests/bench/peers"
)

const (
	// waitingWrites is the size of the backlog.
	waitingWrites = 200_000
	// settling is the time after the backlog that is reported alone.
	settling = 2 * time.Second
	// slowRate is the number of writes a second at which each has a signature of its own. Their
	// distance is no multiple of the time between two questions of a follower.
	slowRate = 21
)

// followed is a node that takes writes at a fixed rate.
type followed struct {
	*service
	program string // this one, which also runs as a follower
	writers *crew
	rate    float64
	rounds  int
	length  time.Duration
}

// following measures what a follower costs itself ("one"), and what ten cost a node ("ten").
func following(rate, rounds int, length time.Duration, only string) error {
	fmt.Printf("%s\n\n%d private writes a second asked of one node; %d rounds of %s\n\n",
		machine.Describe(), rate, rounds, length)
	fmt.Println("| figure | measured | aim |\n|---|---|---|")
	f := &followed{rate: float64(rate), rounds: rounds, length: length}
	if selected("one", only) {
		if err := f.serve(f.backlog, f.oneFollower); err != nil {
			return err
		}
	}
	if !selected("ten", only) {
		return nil
	}
	return f.tenFollowers()
}

// serve starts a node and its writers for the time of some measurements.
func (f *followed) serve(steps ...func() error) (err error) {
	if f.program, err = os.Executable(); err != nil {
		return err
	}
	if f.service, err = startService(setting{nodes: 1, adjust: servesLedger}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.stop()) }()
	if f.writers, err = f.crew(row{shapes: many, request: dated}); err != nil {
		return err
	}
	defer f.writers.leave()
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// began is the origin of the times in written values.
var began = time.Now()

const (
	// dateMark begins a written value. dateDigits follow, with the nanoseconds when it was sent.
	dateMark   = "sent "
	dateDigits = 16
)

// dated is a write whose value tells when it was sent.
func dated(n, i int) []byte {
	return fmt.Appendf(nil,
		"POST /app/bench/%d HTTP/1.1\r\nhost: bench\r\ncontent-length: %d\r\n\r\n%s%0*d%s",
		peers.Key(n, i), valueSize, dateMark, dateDigits, int64(time.Since(began)),
		value[len(dateMark)+dateDigits:])
}

func servesLedger(config map[string]any) {
	sandbox.ServeFiles(0, config)
	config["idle_connection_timeout"] = "1h" // writers wait while a slow follower catches up
}

// round writes for a while. It returns the answered writes, and the CPU time of a process.
func (f *followed) round(pid int, rate float64, length time.Duration) (load.Sample,
	time.Duration, error) {
	before := machine.CPU(pid)
	seen, err := load.Open(f.writers.list, rate, length)
	return seen, machine.CPU(pid) - before, err
}

// perWrite returns the µs of CPU for each write of a round.
func perWrite(seen load.Sample, used time.Duration) float64 {
	return float64(used.Microseconds()) / float64(len(seen.Times))
}

// command returns a follower on one core, with a feed of private rows on its standard output.
func (f *followed) command(folder string) *exec.Cmd {
	cmd := exec.Command(f.program, "follow", "https://"+f.nodes[0].address, "--feed", "-",
		"--to", filepath.Join(f.dir, folder), "--service-cert", f.File("service_cert.pem"),
		"--recovery-key", f.File("member0_enc_privk.pem"), "--allow", "virtual")
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	return cmd
}

// backlog measures a follower that finds many writes waiting. Its figures do not depend on whether
// the machine reaches the asked rate.
func (f *followed) backlog() error {
	if err := f.nodes[0].fill(0, waitingWrites, keySpace); err != nil {
		return err
	}
	if err := f.nodes[0].settle(); err != nil {
		return err
	}
	cmd := f.command("first")
	cmd.Args = append(cmd.Args, "--once")
	before := f.cpu()
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("the follower: %w", err)
	}
	each := func(d time.Duration) float64 { return float64(d.Microseconds()) / waitingWrites }
	fmt.Printf("| CPU for each of %d writes that wait: the follower's, and the node's | %.1f µs, %.2f µs | %.0f µs |\n",
		waitingWrites, each(cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()),
		each(f.cpu()-before), 1e6/f.rate)
	return nil
}

// oneFollower measures a follower at the end of the ledger.
func (f *followed) oneFollower() error {
	cmd := f.command("second")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	feed := &arrivals{lines: bufio.NewScanner(out), more: sync.NewCond(&sync.Mutex{})}
	go feed.read()
	err = f.measureFollower(cmd.Process.Pid, feed)
	return errors.Join(err, cmd.Process.Signal(os.Interrupt), cmd.Wait())
}

func (f *followed) measureFollower(pid int, feed *arrivals) error {
	if _, err := feed.rest(f.nodes[0]); err != nil { // the follower has started
		return err
	}
	if _, _, err := f.round(pid, f.rate, settling); err != nil {
		return err
	}
	if err := f.delays(feed, "just after the backlog"); err != nil {
		return err
	}
	var rates, costs []float64
	for range f.rounds {
		seen, used, err := f.round(pid, f.rate, f.length)
		if err != nil {
			return err
		}
		rates, costs = append(rates, seen.PerSecond()), append(costs, perWrite(seen, used))
	}
	cost := machine.Middle(costs)
	fmt.Printf("| writes a second, with one follower | %.0f | |\n", machine.Middle(rates))
	fmt.Printf("| the follower's CPU for a write | %.1f µs, %.0f %% of a core at the asked rate | one core |\n",
		cost, cost*f.rate/1e4)
	fmt.Printf("| its peak memory, the backlog included | %d MB | 100 MB |\n", machine.Peak(pid)/1e6)
	if err := f.delays(feed, "at the asked rate"); err != nil {
		return err
	}
	if _, _, err := f.round(pid, slowRate, f.length); err != nil {
		return err
	}
	return f.delays(feed, fmt.Sprintf("at %d a second", slowRate))
}

// delays prints how long the writes since the last call took from their signatures to the consumer.
func (f *followed) delays(feed *arrivals, when string) error {
	times, err := feed.rest(f.nodes[0])
	if err != nil {
		return err
	}
	ms := func(p float64) float64 { return load.Percentile(times, p) / 1000 }
	fmt.Printf("| from the signature to the line, %d writes %s: median, 99th percentile, most | %.0f ms, %.0f ms, %.0f ms | 100 ms |\n",
		len(times), when, ms(50), ms(99), ms(100))
	return nil
}

// arrivals reads a feed, and times each dated write. The time begins when the newest write under
// the same signature was sent, and so before that signature was made. It ends with the line of the
// signature, which comes after those of its writes.
type arrivals struct {
	lines *bufio.Scanner
	more  *sync.Cond // its lock guards the fields below
	last  ledger.Seqno
	times []time.Duration
	ended bool
}

func (a *arrivals) read() {
	a.lines.Buffer(make([]byte, 1<<20), 64<<20)
	var newest time.Duration
	for writes := 0; a.lines.Scan(); {
		line := a.lines.Bytes()
		if _, date, ok := bytes.Cut(line, []byte(`"value":"`+dateMark)); ok {
			sent, _ := strconv.ParseInt(string(date[:dateDigits]), 10, 64) // dated wrote it
			newest, writes = max(newest, time.Duration(sent)), writes+1
		} else if bytes.Contains(line, []byte(`"kind":"signature"`)) {
			text, _, _ := bytes.Cut(bytes.TrimPrefix(line, []byte(`{"id":"`)), []byte(`"`))
			id, _ := ledger.ParseTxID(string(text)) // every line begins so
			took := slices.Repeat([]time.Duration{time.Since(began) - newest}, writes)
			a.change(func() { a.last, a.times = id.Seqno, append(a.times, took...) })
			writes = 0
		}
	}
	a.change(func() { a.ended = true })
}

func (a *arrivals) change(do func()) {
	a.more.L.Lock()
	defer a.more.L.Unlock()
	do()
	a.more.Broadcast()
}

// rest waits until the feed has all that was written, and returns the times since the last call.
func (a *arrivals) rest(node *child) (times []time.Duration, err error) {
	c, err := node.dial()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	text, err := c.written(post("/app/bench/0", "last", "text/plain"))
	if err != nil {
		return nil, err
	}
	id, err := ledger.ParseTxID(text)
	a.change(func() {
		for a.last < id.Seqno && !a.ended {
			a.more.Wait()
		}
		if times, a.times = a.times, nil; a.ended {
			err = errors.New("the follower has ended")
		}
	})
	return times, err
}
