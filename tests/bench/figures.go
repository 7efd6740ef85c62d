package main

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/develop/load"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/peers"
)

// measureBackupCPU returns the CPU time of each backup ÷ that of the primary, while it is written
// to.
func measureBackupCPU(shape peers.Shape) func(*benchService) (measureFunc, error) {
	return func(s *benchService) (measureFunc, error) {
		return func(length time.Duration) (float64, error) {
			c, err := s.connectCallers(writeRow(nativeWrite, shape))
			if err != nil {
				return 0, err
			}
			defer c.closeAll()
			all, first := s.totalCPU(), hardware.CPU(s.nodes[0].pid)
			_, err = c.runClosedLoop(length)
			all, first = s.totalCPU()-all, hardware.CPU(s.nodes[0].pid)-first
			return (all - first).Seconds() / float64(len(s.nodes)-1) / first.Seconds(), err
		}, nil
	}
}

// measureCatchUp stops a backup while the others go on. Its figure is the rate at which the backup
// then gets the transactions ÷ that at which they were written.
func measureCatchUp(s *benchService) (measureFunc, error) {
	return func(length time.Duration) (float64, error) {
		lagging := s.nodes[len(s.nodes)-1]
		_, from, err := lagging.fetchViewHistory()
		if err != nil {
			return 0, err
		}
		c, err := s.connectCallers(writeRow(nativeWrite, manyConns...))
		if err != nil {
			return 0, err
		}
		defer c.closeAll()
		n := s.Nodes()[len(s.nodes)-1]
		if err := s.Pause(n); err != nil {
			return 0, err
		}
		sample, err := c.runClosedLoop(length)
		started := time.Now()
		if err := errors.Join(err, s.Resume(n)); err != nil {
			return 0, err
		}
		_, to, err := s.nodes[0].fetchViewHistory()
		for at := from; err == nil && at < to; _, at, err = lagging.fetchViewHistory() {
			if time.Since(started) > 2*time.Minute {
				return 0, fmt.Errorf("the backup is at %d, not %d", at, to)
			}
			time.Sleep(2 * time.Millisecond)
		}
		return float64(to-from) / time.Since(started).Seconds() / sample.PerSecond(), err
	}, nil
}

// measureFailover kills the primary. Its figure is the time until another node answers a write with
// this header, in election timeouts. Then a new node replaces the dead one.
func measureFailover(header string) func(*benchService) (measureFunc, error) {
	text := writeRequests("/app/bench/", valueSize, header)(0, 0)
	return func(s *benchService) (measureFunc, error) {
		return func(time.Duration) (float64, error) {
			ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
			defer cancel()
			dead, err := s.WaitHealthy(ctx)
			if err != nil {
				return 0, err
			}
			survivors := slices.DeleteFunc(slices.Clone(s.Nodes()), func(n *sandbox.Node) bool {
				return n == dead
			})
			s.Kill(dead)
			killed := time.Now()
			answered, err := s.retryUntilAccepted(ctx, survivors, text)
			if err != nil {
				return 0, err
			}
			_, err = s.Replace(ctx, dead)
			return answered.Sub(killed).Seconds() / groupElectionTimeout.Seconds(), err
		}, nil
	}
}

// retryUntilAccepted repeats a request to all nodes until one accepts it.
func (s *benchService) retryUntilAccepted(ctx context.Context, nodes []*sandbox.Node,
	text []byte) (time.Time, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	accepted := make(chan time.Time, len(nodes))
	for _, n := range nodes {
		c, err := s.describeNode(n)
		if err != nil {
			return time.Time{}, err
		}
		c.timeout = time.Second
		go func() {
			for ctx.Err() == nil {
				if _, err := c.requestOnce(text); err == nil {
					accepted <- time.Now()
					return
				}
				time.Sleep(5 * time.Millisecond)
			}
		}()
	}
	select {
	case at := <-accepted:
		return at, nil
	case <-ctx.Done():
		return time.Time{}, errors.New("no node accepted a write")
	}
}

// joinTimeout bounds the time until a node has joined, or a snapshot is written.
const joinTimeout = 30 * time.Minute

// joinAndRemoveNode adds a node, and removes it again. It returns how long it took until the node
// was part of the network, and the most memory of its process.
func (s *benchService) joinAndRemoveNode() (took time.Duration, peak int64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
	defer cancel()
	started := time.Now()
	n, err := s.Join(ctx)
	if err != nil {
		return 0, 0, err
	}
	if err := s.WaitPartOfNetwork(ctx, n); err != nil {
		return 0, 0, err
	}
	took, peak = time.Since(started), hardware.PeakMemory(n.PID())
	if err := s.Pass(ctx, sandbox.Action{
		Name: "remove_node", Args: map[string]any{"node_id": n.ID},
	}); err != nil {
		return 0, 0, err
	}
	if err := s.waitRemovable(ctx, n.ID); err != nil {
		return 0, 0, err
	}
	s.Kill(n)
	_, err = s.WaitHealthy(ctx)
	return took, peak, err
}

// waitRemovable waits until a removed node may be stopped.
func (s *benchService) waitRemovable(ctx context.Context, id string) error {
	for ctx.Err() == nil {
		a, err := s.nodes[0].requestOnce(getRequest("/node/network/removable_nodes"))
		if err != nil {
			return err
		}
		var list struct {
			Nodes []struct {
				ID string `json:"node_id"`
			} `json:"nodes"`
		}
		if err := json.Unmarshal(a.Body, &list); err != nil {
			return err
		}
		for _, n := range list.Nodes {
			if n.ID == id {
				return nil
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	return errors.New("the node that was voted out is still needed")
}

// measureJoinTime returns the seconds that a new node needs.
func measureJoinTime(s *benchService) (measureFunc, error) {
	return func(time.Duration) (float64, error) {
		took, _, err := s.joinAndRemoveNode()
		return took.Seconds(), err
	}, nil
}

// measureJoinMemory returns the most memory that a joining node uses.
func measureJoinMemory(s *benchService) (measureFunc, error) {
	size, err := s.nodes[0].takeSnapshot()
	return func(time.Duration) (float64, error) {
		_, peak, err := s.joinAndRemoveNode()
		return float64(peak) / float64(size), err
	}, err
}

// minSnapshotGrowth is the buffer of a snapshot's sort. Less growth only means that the node had
// free pages, and a ratio of two such figures would be noise.
const minSnapshotGrowth = 16 << 20

// measureSnapshotMemory returns by how much the memory of a node grows while it makes a snapshot. A
// node collects garbage during a large snapshot, so one comes first: used again, garbage would hide
// a part of the growth.
func measureSnapshotMemory(s *benchService) (measureFunc, error) {
	n := s.nodes[0]
	_, err := n.takeSnapshot()
	return func(time.Duration) (float64, error) {
		time.Sleep(2 * time.Second) // until the garbage is freed
		before := hardware.ResidentMemory(n.pid)
		if err := hardware.ResetPeak(n.pid); err != nil {
			return 0, err
		}
		size, err := n.takeSnapshot()
		growth := max(hardware.PeakMemory(n.pid)-before, minSnapshotGrowth)
		return float64(growth) / float64(size), err
	}, err
}

// measureTailDuringSnapshot returns the 99th percentile of writes while a snapshot is written ÷
// that of as many seconds without.
func measureTailDuringSnapshot(connections int) func(*benchService) (measureFunc, error) {
	return func(s *benchService) (measureFunc, error) {
		return func(time.Duration) (float64, error) {
			c, err := s.connectCallers(writeRow(nativeWrite, peers.Connections(connections)...))
			if err != nil {
				return 0, err
			}
			defer c.closeAll()
			if _, err := c.runClosedLoop(time.Second); err != nil {
				return 0, err
			}
			done, started := make(chan error, 1), time.Now()
			go func() {
				_, err := s.nodes[0].takeSnapshot()
				done <- err
			}()
			var during []time.Duration
			for writing := true; writing; {
				sample, err := c.runClosedLoop(100 * time.Millisecond)
				if err != nil {
					return 0, err
				}
				during = append(during, sample.Times...)
				select {
				case err = <-done:
					writing = false
				default:
				}
				if err != nil {
					return 0, err
				}
			}
			quiet, err := c.runClosedLoop(time.Since(started))
			return load.Percentile(during, 99) / quiet.Percentile(99), err
		}, nil
	}
}

// measureOpenLoop sends at a share of the highest rate, in percent, without waiting for responses.
// Its figure is the 99th percentile in milliseconds.
func measureOpenLoop(header string, share int) func(*benchService) (measureFunc, error) {
	r := writeRow(nativeWrite, manyConns...)
	r.request = writeRequests("/app/bench/", valueSize, header)
	return func(s *benchService) (measureFunc, error) {
		return func(length time.Duration) (float64, error) {
			c, err := s.connectCallers(r)
			if err != nil {
				return 0, err
			}
			defer c.closeAll()
			most, err := c.runClosedLoop(length)
			if err != nil {
				return 0, err
			}
			sample, err := load.OpenLoop(c.callers, most.PerSecond()*float64(share)/100, length)
			return sample.Percentile(99) / 1000, err
		}, nil
	}
}

// measureCommitOverhead returns the median of committed writes at light load ÷ the least possible
// time.
func measureCommitOverhead(s *benchService) (measureFunc, error) {
	return func(length time.Duration) (float64, error) {
		least, err := hardware.Calibrate()
		if err != nil {
			return 0, err
		}
		r := benchRow{request: writeRequests("/app/bench/", valueSize,
			waitHeader), shapes: peers.Connections(1)}
		c, err := s.connectCallers(r)
		if err != nil {
			return 0, err
		}
		defer c.closeAll()
		sample, err := load.OpenLoop(c.callers, lightRate, length)
		return sample.Percentile(50) / least.Floor(), err
	}, nil
}

// measureIdleCPU returns the share of a core that a node without requests uses, in percent.
func measureIdleCPU(s *benchService) (measureFunc, error) {
	return func(time.Duration) (float64, error) {
		const long = 5 * time.Second // a tick of the kernel's clock is a fifth of a percent of it
		before := s.totalCPU()
		time.Sleep(long)
		return 100 * (s.totalCPU() - before).Seconds() / long.Seconds(), nil
	}, nil
}

// measureConnectionMemory returns the kilobytes of memory for each idle connection.
func measureConnectionMemory(s *benchService) (measureFunc, error) {
	return func(time.Duration) (float64, error) {
		const connections = 500
		before := hardware.ResidentMemory(s.nodes[0].pid)
		c, err := s.connectCallers(benchRow{
			request: readRequests(""), shapes: peers.Connections(connections),
		})
		if err != nil {
			return 0, err
		}
		defer c.closeAll()
		_, err = c.runClosedLoop(time.Millisecond)
		return float64(hardware.ResidentMemory(s.nodes[0].pid)-before) / connections / 1024, err
	}, nil
}

// measureLedgerPerWrite returns the bytes of ledger for each write, signatures included.
func measureLedgerPerWrite(s *benchService) (measureFunc, error) {
	return func(length time.Duration) (float64, error) {
		c, err := s.connectCallers(writeRow(nativeWrite, manyConns...))
		if err != nil {
			return 0, err
		}
		defer c.closeAll()
		before, err := ledgerBytes(s.nodes[0].ledgerDir)
		if err != nil {
			return 0, err
		}
		sample, err := c.runClosedLoop(length)
		if err := errors.Join(err, s.nodes[0].waitCommitted()); err != nil {
			return 0, err
		}
		after, err := ledgerBytes(s.nodes[0].ledgerDir)
		return float64(after-before) / float64(len(sample.Times)), err
	}, nil
}

// measureMetricsOverhead returns what counting and measuring a response takes, in percent of a
// write's CPU.
func measureMetricsOverhead(s *benchService) (measureFunc, error) {
	return func(length time.Duration) (float64, error) {
		least, err := hardware.Calibrate()
		if err != nil {
			return 0, err
		}
		c, err := s.connectCallers(writeRow(nativeWrite, manyConns...))
		if err != nil {
			return 0, err
		}
		defer c.closeAll()
		before := s.totalCPU()
		sample, err := c.runClosedLoop(length)
		each := float64((s.totalCPU() - before).Microseconds()) / float64(len(sample.Times))
		return 100 * least.Count / each, err
	}, nil
}

// priorBallots is the number of ballots before the measurement, measuredBallots the number in it.
// More than half of the members do not vote, so that the proposal stays open.
const (
	priorBallots    = 30
	measuredBallots = 10
)

// measureBallotCPU returns the node's CPU time for one ballot after priorBallots others, in
// microseconds.
func measureBallotCPU(s *benchService) (measureFunc, error) {
	ctx := context.Background()
	c, err := s.Client(s.Nodes()[0])
	if err != nil {
		return nil, err
	}
	members, err := s.addVoters(ctx, c)
	return func(time.Duration) (float64, error) {
		p, err := c.Propose(ctx, members[0], []byte(`{"actions":[]}`))
		if err != nil {
			return 0, err
		}
		var before time.Duration
		for i, m := range members {
			if i == priorBallots {
				before = s.totalCPU()
			}
			if _, err := c.Vote(ctx, m, p.ID,
				"export function vote(proposal, proposerId) { return false }"); err != nil {
				return 0, err
			}
		}
		used := s.totalCPU() - before
		_, err = c.Withdraw(ctx, members[0], p.ID)
		return float64(used.Microseconds()) / measuredBallots, err
	}, err
}

// addVoters adds as many members as one proposal gets ballots.
func (s *benchService) addVoters(ctx context.Context,
	c *client.Client) (list []*client.Member, err error) {
	var actions []sandbox.Action
	for i := range priorBallots + measuredBallots {
		key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), fmt.Sprintf("voter%d", i),
			keys.ValidForDays(time.Now().Add(-time.Hour), 10))
		if err != nil {
			return nil, err
		}
		private, err := key.PEM()
		if err != nil {
			return nil, err
		}
		m, err := client.NewMember(cert, private)
		if err != nil {
			return nil, err
		}
		list = append(list, m)
		actions = append(actions, sandbox.Action{
			Name: "set_member", Args: map[string]any{"cert": string(cert)},
		})
	}
	if err := s.Pass(ctx, actions...); err != nil {
		return nil, err
	}
	for _, m := range list {
		if _, err := c.Activate(ctx, m); err != nil {
			return nil, err
		}
	}
	return list, nil
}
