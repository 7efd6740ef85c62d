package core

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
)

// Replays testdata/group: runs of several nodes with all their messages, except heartbeats while
// time passes.
func TestGroupTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata/group", func(t *testing.T, path string) {
		var n *network
		var out strings.Builder
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			out.Reset()
			if d.Cmd == "nodes" {
				n = newNetwork(t)
				n.say = func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) }
				startNodes(t, n, d)
				return out.String()
			}
			command, ok := groupCommands[d.Cmd]
			if !ok {
				d.Fatalf(t, "unknown command")
			}
			command(t, n, d)
			n.settle()
			if out.Len() == 0 {
				return "nothing happens\n"
			}
			return out.String()
		})
	})
}

// startNodes makes a group: nodes 1,2,3 [first-leads]. With first-leads the service has been
// created already, without output.
func startNodes(t *testing.T, n *network, d *datadriven.TestData) {
	voters := numbers(t, d.CmdArgs[0].Key)
	for _, id := range voters {
		n.add(id, func(c *Config) {
			configureGroup(t, d, c)
			c.Voters = voters
		})
	}
	if d.HasArg("first-leads") {
		n.silently(func() {
			n.nodes[voters[0]].core.Campaign()
			n.deliver(1000, nil)
			n.write(voters[0], 1)
			n.deliver(1000, nil)
		})
	}
	showNodes(t, n, d)
}

func configureGroup(t *testing.T, d *datadriven.TestData, c *Config) {
	arg(t, d, "keep", &c.MaxLogSegments)
	arg(t, d, "tail", &c.TailBytes)
	arg(t, d, "in-flight", &c.InFlight)
	arg(t, d, "max-uncommitted", &c.MaxUncommittedTx)
	arg(t, d, "raft-bytes", &c.RaftBytes)
}

func numbers(t *testing.T, s string) (list []uint64) {
	for _, f := range strings.Split(s, ",") {
		id := fixture.Must(strconv.ParseUint(f, 10, 64))(t)
		list = append(list, id)
	}
	return list
}

// commandNode returns the node of a command: its first argument.
func commandNode(t *testing.T, n *network, d *datadriven.TestData) *member {
	id := numbers(t, d.CmdArgs[0].Key)[0]
	m, ok := n.nodes[id]
	if !ok {
		d.Fatalf(t, "there is no node %d", id)
	}
	return m
}

// messageFilter reads arguments like 1->2, which select messages; without any, all are selected.
func messageFilter(t *testing.T, d *datadriven.TestData) func(*Message) bool {
	var pairs [][2]uint64
	for _, a := range d.CmdArgs {
		from, to, ok := strings.Cut(a.Key, "->")
		if !ok {
			continue
		}
		for _, x := range numbers(t, from) {
			for _, y := range numbers(t, to) {
				pairs = append(pairs, [2]uint64{x, y})
			}
		}
	}
	if pairs == nil {
		return nil
	}
	return func(m *Message) bool {
		for _, p := range pairs {
			if p[0] == m.GetFrom() && p[1] == m.GetTo() {
				return true
			}
		}
		return false
	}
}

var groupCommands = map[string]func(*testing.T, *network, *datadriven.TestData){
	"campaign": func(t *testing.T, n *network, d *datadriven.TestData) {
		commandNode(t, n, d).core.Campaign()
	},
	// deliver [1->2,3] [n=2]: delivers messages, and those that follow from them.
	"deliver": func(t *testing.T, n *network, d *datadriven.TestData) {
		limit := 1000
		arg(t, d, "n", &limit)
		n.deliver(limit, messageFilter(t, d))
	},
	// drop [1->2]: loses messages that are being sent.
	"drop": func(t *testing.T, n *network, d *datadriven.TestData) {
		want := messageFilter(t, d)
		var kept []*Message
		for _, m := range n.wire {
			if want != nil && !want(m) {
				kept = append(kept, m)
				continue
			}
			n.say("lost: %s", describeMessage(m))
		}
		n.wire = kept
	},
	// cut 1|2,3: no message gets from one side to the other any more.
	"cut": func(t *testing.T, n *network, d *datadriven.TestData) {
		a, b, _ := strings.Cut(d.CmdArgs[0].Key, "|")
		n.cutOff(numbers(t, a), numbers(t, b))
	},
	"heal": func(t *testing.T, n *network, d *datadriven.TestData) { clear(n.cut) },
	// tick n=10 [node=1]: time passes, and everything is delivered.
	"tick": func(t *testing.T, n *network, d *datadriven.TestData) {
		times, node := 1, uint64(0)
		arg(t, d, "n", &times)
		arg(t, d, "node", &node)
		n.tick(times, node)
	},
	"crash": func(t *testing.T, n *network, d *datadriven.TestData) {
		delete(n.nodes, commandNode(t, n, d).id)
	},
	// hold 1 sign: a node's requests to its signer, disk or verifiers are not carried out.
	"hold": func(t *testing.T, n *network, d *datadriven.TestData) {
		commandNode(t, n, d).held[d.CmdArgs[1].Key] = true
	},
	"release": func(t *testing.T, n *network, d *datadriven.TestData) {
		delete(commandNode(t, n, d).held, d.CmdArgs[1].Key)
	},
	"submit":   submitToGroup,
	"transfer": func(t *testing.T, n *network, d *datadriven.TestData) { transfer(t, n, d) },
	"read": func(t *testing.T, n *network, d *datadriven.TestData) {
		m := commandNode(t, n, d)
		m.core.ReadIndex(func(at ledger.Seqno, ok bool) {
			if ok {
				m.say("the read may look at the ledger up to %d", at)
			} else {
				m.say("the read has to ask again")
			}
		})
	},
	// join 4 from=1: a node enters with the entries of another one.
	"join": func(t *testing.T, n *network, d *datadriven.TestData) {
		var from uint64
		d.ScanArgs(t, "from", &from)
		id := numbers(t, d.CmdArgs[0].Key)[0]
		fixture.Check(t, n.join(id, from, func(c *Config) { configureGroup(t, d, c) }))
		c := n.nodes[id].core
		n.nodes[id].say("starts behind %v, raft index %d/%d; the group is %s", c.Last(),
			c.cfg.Origin.Index, c.cfg.Origin.Term, showGroup(c.Group()))
	},
	"fetch": func(t *testing.T, n *network, d *datadriven.TestData) {
		if err := n.install(commandNode(t, n, d).id); err != nil {
			n.say("  %d: %v", commandNode(t, n, d).id, err)
		}
	},
	"fetch-fails": func(t *testing.T, n *network, d *datadriven.TestData) {
		m := commandNode(t, n, d)
		m.core.FetchFailed(m.fetch)
		m.fetch = nil
	},
	"status": groupStatus,
	"show":   showNodes,
}

// submit 1 [n=2] [trust=4,5] [retire=1] [behind=4]: submits transactions, which may change the
// group. behind names new nodes that have not caught up.
func submitToGroup(t *testing.T, n *network, d *datadriven.TestData) {
	m, count := commandNode(t, n, d), 1
	arg(t, d, "n", &count)
	for range count {
		tx := m.store.Begin()
		tx.Map("m").Put([]byte("k"), []byte("v"))
		r := Request{Tx: tx}
		for _, a := range d.CmdArgs[1:] {
			var list []uint64
			for _, v := range a.Vals {
				list = append(list, numbers(t, v)...)
			}
			switch a.Key {
			case "trust", "retire":
				for _, id := range list {
					tx.Map(nodesTable).Put(fmt.Append(nil, id),
						[]byte(map[string]string{"trust": "Trusted", "retire": "Retired"}[a.Key]))
				}
			case "behind":
				r.CaughtUp = func(id uint64) bool { return !containsID(list, id) }
			}
		}
		id, err := m.submitTx(r)
		tx.Release()
		switch {
		case errors.Is(err, refusal.ErrWouldStall):
			m.say("refused, as the group would stall: %v", err)
		case err != nil:
			m.say("refused: %v", err)
		default:
			m.say("sequenced %v", id)
		}
		n.settle()
	}
}

func transfer(t *testing.T, n *network, d *datadriven.TestData) {
	var to uint64
	arg(t, d, "to", &to)
	commandNode(t, n, d).core.Transfer(to)
}

func groupStatus(t *testing.T, n *network, d *datadriven.TestData) {
	for _, a := range d.CmdArgs {
		id := fixture.Must(ledger.ParseTxID(a.Key))(t)
		said := map[Status][]uint64{}
		for _, node := range n.ids() {
			s := n.nodes[node].core.TxStatus(id)
			said[s] = append(said[s], node)
		}
		var parts []string
		for _, s := range []Status{StatusCommitted, StatusInvalid, StatusPending, StatusUnknown} {
			if len(said[s]) > 0 {
				parts = append(parts, fmt.Sprintf("%s at %s", s, show(said[s])))
			}
		}
		n.say("%v is %s", id, strings.Join(parts, ", "))
	}
}

func showNodes(t *testing.T, n *network, d *datadriven.TestData) {
	for _, id := range n.ids() {
		c := n.nodes[id].core
		n.say("%d: %s; the group is %s", id, describe(c), showGroup(c.Group()))
	}
	for _, m := range n.wire {
		n.say("on the wire: %s", describeMessage(m))
	}
}
