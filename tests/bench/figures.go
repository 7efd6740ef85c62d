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
	"concordat/node/tools/load"
	"concordat/node/tools/sandbox"
	"concordat/tests/bench/machine"
	"concordat/tests/bench/peers"
)

// backupShare returns the CPU time of each backup ÷ that of the primary, while it is written to.
func backupShare(shape peers.Shape) func(*service) (figure, error) {
	return func(s *service) (figure, error) {
		return func(length time.Duration) (float64, error) {
			c, err := s.crew(write(nativeWrite, shape))
			if err != nil {
				return 0, err
			}
			defer c.leave()
			all, first := s.cpu(), machine.CPU(s.nodes[0].pid)
			_, err = c.run(length)
			all, first = s.cpu()-all, machine.CPU(s.nodes[0].pid)-first
			return (all - first).Seconds() / float64(len(s.nodes)-1) / first.Seconds(), err
		}, nil
	}
}

// catchUp stops a backup while the others go on. Its figure is the rate at which the backup then
// gets the transactions ÷ that at which they were written.
func catchUp(s *service) (figure, error) {
	return func(length time.Duration) (float64, error) {
		late := s.nodes[len(s.nodes)-1]
		_, from, err := late.views()
		if err != nil {
			return 0, err
		}
		c, err := s.crew(write(nativeWrite, many...))
		if err != nil {
			return 0, err
		}
		defer c.leave()
		n := s.Nodes()[len(s.nodes)-1]
		if err := s.Pause(n); err != nil {
			return 0, err
		}
		seen, err := c.run(length)
		started := time.Now()
		if err := errors.Join(err, s.Resume(n)); err != nil {
			return 0, err
		}
		_, to, err := s.nodes[0].views()
		for at := from; err == nil && at < to; _, at, err = late.views() {
			if time.Since(started) > 2*time.Minute {
				return 0, fmt.Errorf("the backup is at %d, not %d", at, to)
			}
			time.Sleep(2 * time.Millisecond)
		}
		return float64(to-from) / time.Since(started).Seconds() / seen.PerSecond(), err
	}, nil
}

// failover kills the primary. Its figure is the time until another node answers a write with this
// header, in election timeouts. Then a new node replaces the dead one.
func failover(header string) func(*service) (figure, error) {
	text := writeTo("/app/bench/", valueSize, header)(0, 0)
	return func(s *service) (figure, error) {
		return func(time.Duration) (float64, error) {
			ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
			defer cancel()
			dead, err := s.WaitHealthy(ctx)
			if err != nil {
				return 0, err
			}
			rest := slices.DeleteFunc(slices.Clone(s.Nodes()), func(n *sandbox.Node) bool {
				return n == dead
			})
			s.Kill(dead)
			killed := time.Now()
			answered, err := s.insist(ctx, rest, text)
			if err != nil {
				return 0, err
			}
			_, err = s.Replace(ctx, dead)
			return answered.Sub(killed).Seconds() / benchElection.Seconds(), err
		}, nil
	}
}

// insist repeats a request to all nodes until one accepts it.
func (s *service) insist(ctx context.Context, nodes []*sandbox.Node,
	text []byte) (time.Time, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	accepted := make(chan time.Time, len(nodes))
	for _, n := range nodes {
		c, err := s.child(n)
		if err != nil {
			return time.Time{}, err
		}
		c.limit = time.Second
		go func() {
			for ctx.Err() == nil {
				if _, err := c.askOnce(text); err == nil {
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

// joinLimit bounds the time until a node has joined, or a snapshot is written.
const joinLimit = 30 * time.Minute

// join adds a node, and removes it again. It returns how long it took until the node was part of
// the network, and the most memory of its process.
func (s *service) join() (took time.Duration, peak int64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), joinLimit)
	defer cancel()
	started := time.Now()
	n, err := s.Join(ctx)
	if err != nil {
		return 0, 0, err
	}
	if err := s.WaitPart(ctx, n); err != nil {
		return 0, 0, err
	}
	took, peak = time.Since(started), machine.Peak(n.PID())
	if err := s.Pass(ctx, sandbox.Action{
		Name: "remove_node", Args: map[string]any{"node_id": n.ID},
	}); err != nil {
		return 0, 0, err
	}
	if err := s.removable(ctx, n.ID); err != nil {
		return 0, 0, err
	}
	s.Kill(n)
	_, err = s.WaitHealthy(ctx)
	return took, peak, err
}

// removable waits until a removed node may be stopped.
func (s *service) removable(ctx context.Context, id string) error {
	for ctx.Err() == nil {
		a, err := s.nodes[0].askOnce(get("/node/network/removable_nodes"))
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

// joinTime returns the seconds that a new node needs.
func joinTime(s *service) (figure, error) {
	return func(time.Duration) (float64, error) {
		took, _, err := s.join()
		return took.Seconds(), err
	}, nil
}

// joinMemory returns the most memory that a joining node uses.
func joinMemory(s *service) (figure, error) {
	size, err := s.nodes[0].snapshot()
	return func(time.Duration) (float64, error) {
		_, peak, err := s.join()
		return float64(peak) / float64(size), err
	}, err
}

// snapshotMemory returns by how much the memory of a node grows while it makes a snapshot. A node
// frees its garbage after a large snapshot, so one comes first: used again, garbage would hide a
// part of the growth.
func snapshotMemory(s *service) (figure, error) {
	n := s.nodes[0]
	_, err := n.snapshot()
	return func(time.Duration) (float64, error) {
		time.Sleep(2 * time.Second) // until the garbage is freed
		before := machine.Memory(n.pid)
		if err := machine.ResetPeak(n.pid); err != nil {
			return 0, err
		}
		size, err := n.snapshot()
		return float64(machine.Peak(n.pid)-before) / float64(size), err
	}, err
}

// besideSnapshot returns the 99th percentile of writes while a snapshot is written ÷ that of as
// many seconds without.
func besideSnapshot(connections int) func(*service) (figure, error) {
	return func(s *service) (figure, error) {
		return func(time.Duration) (float64, error) {
			c, err := s.crew(write(nativeWrite, peers.Connections(connections)...))
			if err != nil {
				return 0, err
			}
			defer c.leave()
			if _, err := c.run(time.Second); err != nil {
				return 0, err
			}
			done, started := make(chan error, 1), time.Now()
			go func() {
				_, err := s.nodes[0].snapshot()
				done <- err
			}()
			var during []time.Duration
			for writing := true; writing; {
				seen, err := c.run(100 * time.Millisecond)
				if err != nil {
					return 0, err
				}
				during = append(during, seen.Times...)
				select {
				case err = <-done:
					writing = false
				default:
				}
				if err != nil {
					return 0, err
				}
			}
			quiet, err := c.run(time.Since(started))
			return load.Percentile(during, 99) / quiet.Percentile(99), err
		}, nil
	}
}

// openLoop sends at a share of the highest rate, in percent, without waiting for answers. Its
// figure is the 99th percentile in milliseconds.
func openLoop(header string, share int) func(*service) (figure, error) {
	r := write(nativeWrite, many...)
	r.request = writeTo("/app/bench/", valueSize, header)
	return func(s *service) (figure, error) {
		return func(length time.Duration) (float64, error) {
			c, err := s.crew(r)
			if err != nil {
				return 0, err
			}
			defer c.leave()
			most, err := c.run(length)
			if err != nil {
				return 0, err
			}
			seen, err := load.Open(c.list, most.PerSecond()*float64(share)/100, length)
			return seen.Percentile(99) / 1000, err
		}, nil
	}
}

// floor returns the median of committed writes at light load ÷ the least possible time.
func floor(s *service) (figure, error) {
	return func(length time.Duration) (float64, error) {
		least, err := machine.Calibrate()
		if err != nil {
			return 0, err
		}
		r := row{request: writeTo("/app/bench/", valueSize, waiting), shapes: peers.Connections(1)}
		c, err := s.crew(r)
		if err != nil {
			return 0, err
		}
		defer c.leave()
		seen, err := load.Open(c.list, lightRate, length)
		return seen.Percentile(50) / least.Floor(), err
	}, nil
}

// idle returns the share of a core that a node without requests uses, in percent.
func idle(s *service) (figure, error) {
	return func(time.Duration) (float64, error) {
		const long = 5 * time.Second // a tick of the kernel's clock is a fifth of a percent of it
		before := s.cpu()
		time.Sleep(long)
		return 100 * (s.cpu() - before).Seconds() / long.Seconds(), nil
	}, nil
}

// connectionMemory returns the kilobytes of memory for each idle connection.
func connectionMemory(s *service) (figure, error) {
	return func(time.Duration) (float64, error) {
		const connections = 500
		before := machine.Memory(s.nodes[0].pid)
		c, err := s.crew(row{request: reading(""), shapes: peers.Connections(connections)})
		if err != nil {
			return 0, err
		}
		defer c.leave()
		_, err = c.run(time.Millisecond)
		return float64(machine.Memory(s.nodes[0].pid)-before) / connections / 1024, err
	}, nil
}

// ledgerShare returns the bytes of ledger for each write, signatures included.
func ledgerShare(s *service) (figure, error) {
	return func(length time.Duration) (float64, error) {
		c, err := s.crew(write(nativeWrite, many...))
		if err != nil {
			return 0, err
		}
		defer c.leave()
		before, err := ledgerBytes(s.nodes[0].ledger)
		if err != nil {
			return 0, err
		}
		seen, err := c.run(length)
		if err := errors.Join(err, s.nodes[0].settle()); err != nil {
			return 0, err
		}
		after, err := ledgerBytes(s.nodes[0].ledger)
		return float64(after-before) / float64(len(seen.Times)), err
	}, nil
}

// counting returns what counting and measuring an answer takes, in percent of a write's CPU.
func counting(s *service) (figure, error) {
	return func(length time.Duration) (float64, error) {
		least, err := machine.Calibrate()
		if err != nil {
			return 0, err
		}
		c, err := s.crew(write(nativeWrite, many...))
		if err != nil {
			return 0, err
		}
		defer c.leave()
		before := s.cpu()
		seen, err := c.run(length)
		each := float64((s.cpu() - before).Microseconds()) / float64(len(seen.Times))
		return 100 * least.Count / each, err
	}, nil
}

// votedBefore is the number of ballots before the measurement, lastVoters the number in it. More
// than half of the members do not vote, so that the proposal stays open.
const (
	votedBefore = 30
	lastVoters  = 10
)

// ballots returns the node's CPU time for one ballot after votedBefore others, in microseconds.
func ballots(s *service) (figure, error) {
	ctx := context.Background()
	c, err := s.Client(s.Nodes()[0])
	if err != nil {
		return nil, err
	}
	members, err := s.voters(ctx, c)
	return func(time.Duration) (float64, error) {
		p, err := c.Propose(ctx, members[0], []byte(`{"actions":[]}`))
		if err != nil {
			return 0, err
		}
		var before time.Duration
		for i, m := range members {
			if i == votedBefore {
				before = s.cpu()
			}
			if _, err := c.Vote(ctx, m, p.ID,
				"export function vote(proposal, proposerId) { return false }"); err != nil {
				return 0, err
			}
		}
		used := s.cpu() - before
		_, err = c.Withdraw(ctx, members[0], p.ID)
		return float64(used.Microseconds()) / lastVoters, err
	}, err
}

// voters adds as many members as one proposal gets ballots.
func (s *service) voters(ctx context.Context, c *client.Client) (list []*client.Member, err error) {
	var actions []sandbox.Action
	for i := range votedBefore + lastVoters {
		key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), fmt.Sprintf("voter%d", i),
			keys.Days(time.Now().Add(-time.Hour), 10))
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
