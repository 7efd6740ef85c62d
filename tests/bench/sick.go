package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"concordat/ledger/base/retry"
	"concordat/tests/bench/page"
	"concordat/tests/bench/peers"
	"concordat/tests/robustness/sick"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/wan"
)

// patient is a system on hosts that fall ill.
type patient struct {
	sick.Service
	name    string
	hosts   sick.Hosts
	primary func(context.Context) (int, error)
	stop    func() error
}

// printSickNodes gives each fault to both systems at once: they mostly wait.
func (r sectionRun) printSickNodes(w io.Writer) (err error) {
	if err := buildPeers("etcd"); err != nil {
		return err
	}
	// This runs the section anew, without the machine's network.
	if err := wan.Isolate(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "concordat-sick-")
	if err != nil {
		return err
	}
	if os.Getenv("BENCH_KEEP") == "" {
		defer os.RemoveAll(dir)
	}
	n, err := wan.New()
	if err != nil {
		return err
	}
	defer n.Close()
	if err := n.Attach(); err != nil {
		return err
	}
	hosts, err := sick.NewHosts(n, sick.NearLink, dir, 2*groupSize)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, hosts.Close()) }()
	ours, err := r.startConcordatOn(hosts[:groupSize], dir)
	if err != nil {
		return err
	}
	defer ours.stop()
	etcd, err := startEtcdOn(hosts[groupSize:])
	if err != nil {
		return err
	}
	defer etcd.stop()
	return r.printPauses(w, ours, etcd)
}

func (r sectionRun) startConcordatOn(hosts sick.Hosts, dir string) (*patient, error) {
	program, err := filepath.Abs(r.program)
	if err != nil {
		return nil, err
	}
	c, err := testcluster.Start(context.Background(), testcluster.Options{
		Binary: program, Dir: filepath.Join(dir, "workspace"), Nodes: len(hosts), Hosts: hosts,
		App: "tests/robustness/testdata/register", Bare: true, ChunkSize: "5MB",
		ElectionTimeout: testcluster.NodeElectionTimeout, Adjust: testcluster.DefaultMessageTimeout,
		Log: func(string, ...any) {},
	})
	if err != nil {
		return nil, err
	}
	users, err := c.Users()
	if err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	primary := func(ctx context.Context) (int, error) {
		n, err := c.WaitHealthy(ctx)
		if err != nil {
			return 0, err
		}
		return n.Index, nil
	}
	return &patient{users, concordatName, hosts, primary, c.Stop}, nil
}

func startEtcdOn(hosts sick.Hosts) (*patient, error) {
	e, err := peers.StartEtcdOn(hosts, testcluster.NodeElectionTimeout)
	if err != nil {
		return nil, err
	}
	primary := func(context.Context) (int, error) { return e.Leader() }
	return &patient{e, "etcd", hosts, primary, func() error { e.Stop(); return nil }}, nil
}

func (r sectionRun) printPauses(w io.Writer, patients ...*patient) error {
	for _, atPrimary := range []bool{true, false} {
		head := []string{"pause in commits, s: at a backup node"}
		if atPrimary {
			head[0] = "pause in commits, s: at the primary"
		}
		for _, p := range patients {
			head = append(head, p.name)
		}
		page.Head(w, head...)
		for _, f := range sick.Faults {
			if !r.selects(f.Name) {
				continue
			}
			cells, errs := make([]any, len(patients)), make([]error, len(patients))
			var all sync.WaitGroup
			for i, p := range patients {
				all.Go(func() { cells[i], errs[i] = p.measurePause(f, atPrimary, r.length) })
			}
			all.Wait()
			if err := errors.Join(errs...); err != nil {
				return fmt.Errorf("%s: %w", f.Name, err)
			}
			page.Row(w, append([]any{f.Name}, cells...)...)
		}
	}
	return nil
}

// measurePause returns the cell of a fault that lasts so long.
func (p *patient) measurePause(f sick.Fault, atPrimary bool, length time.Duration) (string, error) {
	primary, err := p.awaitWell()
	if err != nil {
		return "", err
	}
	victim := primary
	if !atPrimary {
		victim = (primary + 1) % len(p.hosts)
	}
	e, err := f.Begin(p, p.hosts, victim, primary)
	if err != nil {
		return "", err
	}
	time.Sleep(length)
	pause, lasts := e.LongestPause()
	cell := fmt.Sprintf("%.1f", pause.Seconds())
	if lasts && pause > time.Second {
		cell += " and on"
	}
	return cell, e.End()
}

// awaitWell returns the primary, once all servers have committed writes promptly for an election
// timeout. So no fault meets what the one before has left.
func (p *patient) awaitWell() (primary int, err error) {
	const timeout, promptly, interval = 2 * time.Minute, time.Second, 200 * time.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var lastErr error
	for turn, since := 0, time.Now(); retry.Sleep(ctx, interval) == nil; turn++ {
		attempt, cancel := context.WithTimeout(ctx, promptly)
		err := p.Write(attempt, turn%len(p.hosts), 1)
		cancel()
		if err != nil {
			since, lastErr = time.Now(), err
		} else if time.Since(since) > testcluster.NodeElectionTimeout {
			return p.primary(ctx)
		}
	}
	return 0, fmt.Errorf("%s is not well after %v: %w", p.name, timeout, lastErr)
}
