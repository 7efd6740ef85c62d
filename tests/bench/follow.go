package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/client/load"
	"concordat/node/follow"
	"concordat/node/sandbox"
	"concordat/tests/bench/machine"
)

const (
	// waitingWrites is the size of the backlog.
	waitingWrites = 200_000
	// askers is the number of followers whose cost for a node is measured.
	askers = 10
	// askPause is the time between two of their questions, as in package follow.
	askPause = 40 * time.Millisecond
	// probePause is the time between two writes whose way to the consumer is timed. It is no
	// multiple of askPause.
	probePause = 47 * time.Millisecond
)

// followed is a node that takes writes at a fixed rate.
type followed struct {
	*service
	program string // this one, which also runs as a follower
	writers *crew
	rate    float64
	length  time.Duration
}

// following measures what a follower costs itself, and what ten of them cost a node.
func following(rate, rounds int, length time.Duration) (err error) {
	s, err := startService(setting{nodes: 1, adjust: servesLedger})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stop()) }()
	f := &followed{service: s, rate: float64(rate), length: length}
	if f.program, err = os.Executable(); err != nil {
		return err
	}
	if f.writers, err = s.crew(write(nativeWrite, many...)); err != nil {
		return err
	}
	defer f.writers.leave()
	fmt.Printf("%s\n\n%d private writes a second asked of one node; medians of %d rounds of %s\n\n",
		machine.Describe(), rate, rounds, length)
	fmt.Println("| figure | measured | aim |\n|---|---|---|")
	if err := f.backlog(); err != nil {
		return err
	}
	if err := f.oneFollower(rounds); err != nil {
		return err
	}
	return f.manyFollowers(rounds)
}

func servesLedger(config map[string]any) {
	sandbox.ServeFiles(0, config)
	config["idle_connection_timeout"] = "1h" // writers wait while a slow follower catches up
}

// round writes for a while. It returns the writes a second, and the µs of CPU that a process needs
// for each.
func (f *followed) round(pid int) (rate, cost float64, err error) {
	before := machine.CPU(pid)
	seen, err := load.Open(f.writers.list, f.rate, f.length)
	used := float64((machine.CPU(pid) - before).Microseconds())
	return seen.PerSecond(), used / (seen.PerSecond() * seen.Took.Seconds()), err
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
func (f *followed) oneFollower(rounds int) error {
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
	err = f.measureFollower(cmd.Process.Pid, feed, rounds)
	return errors.Join(err, cmd.Process.Signal(os.Interrupt), cmd.Wait())
}

func (f *followed) measureFollower(pid int, feed *arrivals, rounds int) error {
	probe, err := f.nodes[0].dial()
	if err != nil {
		return err
	}
	defer probe.Close()
	if _, err := feed.time(probe); err != nil { // the follower has started
		return err
	}
	var rates, costs []float64
	var times []time.Duration
	for range rounds {
		var probes sync.WaitGroup
		var failed error
		probes.Go(func() {
			for end := time.Now().Add(f.length); time.Until(end) > 0 && failed == nil; {
				time.Sleep(probePause)
				var took time.Duration
				took, failed = feed.time(probe)
				times = append(times, took)
			}
		})
		rate, cost, err := f.round(pid)
		if probes.Wait(); err != nil || failed != nil {
			return errors.Join(err, failed)
		}
		rates, costs = append(rates, rate), append(costs, cost)
	}
	cost := machine.Middle(costs)
	fmt.Printf("| writes a second, with one follower | %.0f | |\n", machine.Middle(rates))
	fmt.Printf("| the follower's CPU for a write | %.1f µs, %.0f %% of a core at the asked rate | one core |\n",
		cost, cost*f.rate/1e4)
	fmt.Printf("| its peak memory, the backlog included | %d MB | 100 MB |\n", machine.Peak(pid)/1e6)
	fmt.Printf("| from sending a write to its line, median and 99th percentile | %.0f ms, %.0f ms | 100 ms from the signature |\n",
		load.Percentile(times, 50)/1000, load.Percentile(times, 99)/1000)
	return nil
}

// arrivals reads a feed.
type arrivals struct {
	lines *bufio.Scanner
	more  *sync.Cond // its lock guards the fields below
	last  ledger.Seqno
	ended bool
}

func (a *arrivals) read() {
	a.lines.Buffer(make([]byte, 1<<20), 64<<20)
	for more := true; more; a.more.Broadcast() {
		more = a.lines.Scan()
		text, _, _ := bytes.Cut(bytes.TrimPrefix(a.lines.Bytes(), []byte(`{"id":"`)), []byte(`"`))
		id, err := ledger.ParseTxID(string(text))
		a.more.L.Lock()
		a.last, a.ended = id.Seqno, err != nil
		a.more.L.Unlock()
	}
}

// time returns how long it takes from sending a write until the feed has it.
func (a *arrivals) time(c *conn) (time.Duration, error) {
	sent := time.Now()
	text, err := c.written(post("/app/bench/0", "probe", "text/plain"))
	if err != nil {
		return 0, err
	}
	id, err := ledger.ParseTxID(text)
	a.more.L.Lock()
	defer a.more.L.Unlock()
	for a.last < id.Seqno && !a.ended {
		a.more.Wait()
	}
	if a.ended {
		err = errors.New("the follower has ended")
	}
	return time.Since(sent), err
}

// manyFollowers compares the node's CPU with and without followers. They only ask as followers do
// and verify nothing, because ten real ones would take the cores from the node.
func (f *followed) manyFollowers(rounds int) error {
	var alone, more []float64
	for range rounds {
		_, without, err := f.round(f.nodes[0].pid)
		if err != nil {
			return err
		}
		ctx, stop := context.WithCancel(context.Background())
		var all sync.WaitGroup
		failed := make([]error, askers+1)
		for i := range askers {
			all.Go(func() { failed[i] = f.ask(ctx, askPause*time.Duration(i)/askers) })
		}
		time.Sleep(time.Second / 2) // they connect
		var with float64
		_, with, failed[askers] = f.round(f.nodes[0].pid)
		stop()
		if all.Wait(); errors.Join(failed...) != nil {
			return errors.Join(failed...)
		}
		alone, more = append(alone, without), append(more, with-without)
	}
	cost := machine.Middle(more)
	fmt.Printf("| the node's CPU for a write, without followers | %.1f µs | |\n", machine.Middle(alone))
	fmt.Printf("| more with ten followers | %.1f µs, %.1f %% of a core at the asked rate | 3 %% of its CPU |\n",
		cost, cost*f.rate/1e4)
	return nil
}

// ask fetches the end of the ledger until the context ends.
func (f *followed) ask(ctx context.Context, after time.Duration) error {
	n, err := follow.NewNode("https://"+f.nodes[0].address, f.nodes[0].service)
	if err != nil {
		return err
	}
	defer n.Close()
	time.Sleep(after)
	claim, err := n.Claim(ctx)
	for next := claim.Commit.Seqno; err == nil; {
		asked := time.Now()
		var run []byte
		if run, err = n.Entries(ctx, next, follow.DefaultMaxUnsigned); err == nil {
			var count uint64
			count, err = chunk.Count(run)
			next += count
		}
		time.Sleep(askPause - time.Since(asked))
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}
