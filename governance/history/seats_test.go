package history_test

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/history/replay"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// seatID is the id of a node of these tests.
func seatID(digit string) string { return strings.Repeat(digit, 64) }

func (w *world) rowAt(address string, status tables.NodeStatus) tables.NodeInfo {
	return tables.NodeInfo{
		EncryptionPubKey:    string(fixture.Must(encryptionKey().PublicPEM())(w.t)),
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"` + address + `"}`),
		QuoteInfo:           tables.QuoteInfo{Format: tables.QuoteVirtual}, Status: status,
	}
}

// newSeatedWorld is an open service with a rule for dead nodes. Its trusted nodes 1, 2 and 3 are at
// n:1, n:2 and n:3.
func newSeatedWorld(t *testing.T) *world {
	w := newWorld(t)
	w.foundService()
	for _, n := range []string{"1", "2", "3"} {
		w.commit(func(tx *kv.Tx) error {
			return tables.Nodes.Put(tx, seatID(n), w.rowAt("n:"+n, tables.NodeTrusted))
		})
	}
	w.decide(`{"actions":[{"name":"remove_node","args":{"node_id":"` + oldNode + `"}},
		{"name":"set_node_replacement","args":` + twoUses + `},
		{"name":"transition_service_to_open","args":{"next_service_identity":` + w.quote(w.cert) +
		`}}]}`)
	return w
}

// succeed begins a recovered service with a node at n:1. also adds to its first entry.
func (w *world) succeed(id string, inherits bool, also func(*kv.Tx) error) {
	root := w.tree.Root()
	w.sign()
	key := fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(w.t)
	cert := fixture.Must(keys.ServiceCert(rand.Reader, key, "CN=Service", validity))(w.t)
	c := recoverytx.Create{
		ServiceCert: string(cert), NodeID: seatID(id), Node: w.rowAt("n:1", tables.NodeTrusted),
		Trust: governance.Trust{VirtualHostData: seatID("2")}, InheritsSeats: inherits,
		Last: ledger.TxID{View: w.view, Seqno: uint64(len(w.entries))}, Root: root,
	}
	w.view += 2
	w.previous, w.cert = w.cert, c.ServiceCert
	w.commit(steps(c.Write, also))
}

// steps joins writes to one transaction. A step may be nil.
func steps(list ...func(*kv.Tx) error) func(*kv.Tx) error {
	return func(tx *kv.Tx) (err error) {
		for _, step := range list {
			if step != nil {
				err = errors.Join(err, step(tx))
			}
		}
		return err
	}
}

func (w *world) putNode(id, address string, status tables.NodeStatus) func(*kv.Tx) error {
	return func(tx *kv.Tx) error {
		return tables.Nodes.Put(tx, seatID(id), w.rowAt(address, status))
	}
}

// seat trusts a node as a primary does.
func (w *world) seat(id, address string) func(*kv.Tx) error {
	return steps(func(tx *kv.Tx) error {
		row := w.rowAt(address, tables.NodeTrusted)
		tables.EndorsedCerts.Put(tx, seatID(id), []byte("a certificate"))
		return fixture.Must(tables.ClaimSeat(tx, &row))(w.t).Take(tx, seatID(id))
	}, w.putNode(id, address, tables.NodeTrusted))
}

func dropSeat(id string) func(*kv.Tx) error {
	return func(tx *kv.Tx) error {
		tables.VacantSeats.Delete(tx, seatID(id))
		return nil
	}
}

func shrinkSeating(tx *kv.Tx) error {
	record, _, err := tables.Seating.Get(tx)
	record.Seats, record.Voting = 1, 1
	return errors.Join(err, tables.Seating.Put(tx, record))
}

func setStatus(status tables.ServiceStatus) func(*kv.Tx) error {
	return func(tx *kv.Tx) error {
		service, _, err := tables.Service.Get(tx)
		service.Status = status
		return errors.Join(err, tables.Service.Put(tx, service))
	}
}

func (w *world) reopening() string {
	return `{"actions":[{"name":"transition_service_to_open","args":{"next_service_identity":` +
		w.quote(w.cert) + `,"previous_service_identity":` + w.quote(w.previous) + `}}]}`
}

// reopenWithVacancy opens a successor whose seat 3 is vacant. Node 7 waits at an address.
func (w *world) reopenWithVacancy(address string) {
	w.succeed("4", true, nil)
	w.commit(w.seat("5", "n:2"))
	w.sign()
	w.decide(w.reopening())
	w.commit(setStatus(tables.ServiceOpen))
	w.commit(w.putNode("7", address, tables.NodePending))
}

// use writes a first use of the rule, by which node 7 is trusted.
func (w *world) use(cause tables.Cause, replaces, address string) func(*kv.Tx) error {
	return steps(w.putNode("7", address, tables.NodeTrusted), func(tx *kv.Tx) error {
		rule, _ := tx.Map(tables.NodesReplacement).Version(tables.Z8)
		return tables.Replaced.Put(tx, tables.Replacement{
			Cause: cause, NodeID: seatID("7"), Replaces: seatID(replaces), Rule: rule, Used: 1,
		})
	})
}

func (w *world) checkTold(sentences ...string) {
	w.t.Helper()
	w.checkNoDiscrepancies()
	var told []string
	for _, ev := range fixture.Must(w.history(nil))(w.t) {
		told = append(told, ev.Effects...)
	}
	for _, want := range sentences {
		if !slices.ContainsFunc(told, func(s string) bool { return strings.Contains(s, want) }) {
			w.t.Errorf("%q is not told, but %q", want, told)
		}
	}
}

func (w *world) vacantSeats() []string {
	tx := w.store.Begin()
	defer tx.Release()
	return tables.Bytes(tables.VacantSeats).Keys(tx)
}

func TestSeatsOfAnHonestSuccessor(t *testing.T) {
	w := newSeatedWorld(t)
	w.succeed("4", true, nil)
	w.commit(w.putNode("5", "n:2", tables.NodePending))
	w.commit(w.seat("5", "n:2"))
	w.commit(w.seat("6", "n:2")) // after a restart
	w.sign()
	w.decide(w.reopening())
	w.commit(setStatus(tables.ServiceOpen))
	w.commit(w.putNode("7", "n:3", tables.NodePending))
	w.commit(steps(w.use(tables.CauseVacant, "3", "n:3"), dropSeat("3")))
	w.succeed("8", true, nil)
	fixture.SlicesEqual(t, w.vacantSeats(), []string{seatID("6"), seatID("7")})
	w.succeed("9", false, nil)
	fixture.Equal(t, len(w.vacantSeats()), 0)
	w.commit(w.putNode("0", "n:9", tables.NodePending))
	w.commit(w.putNode("0", "n:9", tables.NodeTrusted)) // it has fetched a long ledger
	w.checkTold("seat 22222222 is vacant: the one at n:2, of no operator",
		"node 44444444 takes a seat: 1 of 3", "node 66666666 takes a seat: 2 of 3",
		"node 55555555 is Retired", "took the seat of 33333333, whose seat was vacant",
		"the service inherits no seats")
}

func TestSeatOfAStoppedNode(t *testing.T) {
	w, c := newReplacementFixture(t, twoUses)
	c.use.Cause, c.use.SilentSeconds = tables.CauseStopped, 0
	w.commit(c.write)
	w.checkTold("took the seat of cccccccc, which said that it had stopped")
}

// The seat does not come back when members remove that node.
func TestSeatEndsWithANodeThatMembersTrust(t *testing.T) {
	w := newSeatedWorld(t)
	w.reopenWithVacancy("n:3")
	w.decide(`{"actions":[{"name":"transition_node_to_trusted","args":{"node_id":"` + seatID("7") +
		`","valid_from":"20260101000000Z"}}]}`)
	fixture.Equal(t, len(w.vacantSeats()), 0)
	w.checkTold("seat 33333333 is vacant no more")
}

func TestSeatQuorumIsNeededToOpen(t *testing.T) {
	w := newSeatedWorld(t)
	w.succeed("4", true, nil)
	w.sign()
	id := w.propose("alice", w.reopening())
	w.vote("alice", id, yes)
	ballot := fixture.Must(jsondoc.Marshal(map[string]string{"ballot": yes}))(t)
	vote := func(tx *kv.Tx) error {
		_, err := w.engine.Vote(context.Background(), tx,
			w.authenticate(tx, "bob", cose.TypeBallot, id, ballot), id, noFlags{})
		return err
	}
	tx := w.store.Begin()
	defer tx.Release()
	if err := vote(tx); err == nil || !strings.Contains(err.Error(), "taken 1 of 3 seats") {
		t.Fatalf("members open it: %v", err)
	}
	w.tamper = func(ws ledger.WriteSet) ledger.WriteSet { return drop(ws, tables.SeatingTable) }
	w.commit(steps(shrinkSeating, vote))
	r := replay.New()
	defer r.Close()
	events := fixture.Must(w.history(r))(t)
	for _, want := range []string{"opens without a quorum of seats", "taken 1 of 3 seats"} {
		if !hasDiscrepancy(events, len(w.entries), want) {
			t.Errorf("want %q, got %q", want, discrepancies(events))
		}
	}
}

func TestForgedSeats(t *testing.T) {
	const inherited, unvoted = "other seats than those of the service before", "does not follow"
	first := func(also func(*world) func(*kv.Tx) error) func(*world) {
		return func(w *world) { w.succeed("4", true, also(w)) }
	}
	next := func(step func(*world) func(*kv.Tx) error) func(*world) {
		return func(w *world) {
			w.succeed("4", true, nil)
			w.commit(step(w))
		}
	}
	just := func(step func(*kv.Tx) error) func(*world) func(*kv.Tx) error {
		return func(*world) func(*kv.Tx) error { return step }
	}
	for name, c := range map[string]struct {
		forge func(w *world)
		want  string
	}{
		"a seat is left out":      {first(just(dropSeat("2"))), inherited},
		"fewer seats are counted": {first(just(shrinkSeating)), inherited},
		"new code": {first(just((&governance.Trust{CodeID: "ab"}).Write)),
			tables.NodesCodeIDs + " changes"},
		"a first node without a seat": {first(func(w *world) func(*kv.Tx) error {
			return w.putNode("4", "n:9", tables.NodeTrusted)
		}), "has no seat"},
		"a seat outlasts Recover": {func(w *world) {
			w.succeed("4", true, nil)
			w.succeed("5", false, func(tx *kv.Tx) error {
				return tables.VacantSeats.Put(tx, seatID("2"), tables.VacantSeat{})
			})
		}, inherited},
		"a seat goes":       {next(just(dropSeat("2"))), unvoted},
		"the count shrinks": {next(just(shrinkSeating)), unvoted},
		"a stranger": {next(func(w *world) func(*kv.Tx) error {
			return w.putNode("5", "n:9", tables.NodeTrusted)
		}), "trusted without a seat"},
		"the seat stays vacant": {next(func(w *world) func(*kv.Tx) error {
			return w.putNode("5", "n:2", tables.NodeTrusted)
		}), unvoted},
		"two nodes in a seat": {next(func(w *world) func(*kv.Tx) error {
			return steps(w.seat("5", "n:2"), w.putNode("6", "n:2", tables.NodeTrusted))
		}), "node 66666666 becomes Trusted"},
		"the holder stays": {next(func(w *world) func(*kv.Tx) error {
			return steps(w.seat("5", "n:1"), w.putNode("4", "n:1", tables.NodeTrusted))
		}), "is not retired"},
		"a certificate without a seat": {next(just(func(tx *kv.Tx) error {
			tables.EndorsedCerts.Put(tx, seatID("5"), []byte("a certificate"))
			return nil
		})), "is given a certificate"},
		"a proposal changes the count": {func(w *world) {
			w.succeed("4", true, nil)
			w.sign()
			id := w.propose("alice", w.addUser("dave"))
			w.vote("alice", id, yes)
			w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
				return set(ws, tables.SeatingTable, ledger.SingleKey, []byte(`{"seats":1}`))
			}
			w.vote("bob", id, yes)
		}, "which no proposal can do"},
		"the rule fills a seat from elsewhere": {func(w *world) {
			w.reopenWithVacancy("n:9")
			w.commit(steps(w.use(tables.CauseVacant, "3", "n:9"), dropSeat("3")))
		}, "no vacant seat has its address"},
		"the rule names another seat": {func(w *world) {
			w.reopenWithVacancy("n:3")
			w.commit(w.use(tables.CauseVacant, "2", "n:3"))
		}, "that is not its vacant seat"},
		"the rule leaves the seat vacant": {func(w *world) {
			w.reopenWithVacancy("n:3")
			w.commit(w.use(tables.CauseVacant, "3", "n:3"))
		}, unvoted},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSeatedWorld(t)
			c.forge(w)
			events := fixture.Must(w.history(nil))(t)
			if !hasDiscrepancy(events, len(w.entries), c.want) {
				t.Errorf("want %q, got %q", c.want, discrepancies(events))
			}
		})
	}
}

func TestFoundersSeats(t *testing.T) {
	w := newWorld(t)
	own, second, third := seatID("e"), seatID("f"), seatID("d")
	alice, bob := w.addPerson("alice"), w.addPerson("bob")
	g := governance.Genesis{
		Constitution: constitution.Default(), ServiceCert: w.cert, NodeID: seatID("1"),
		Node: w.rowAt("n:1", tables.NodeTrusted), Members: []governance.FoundingMember{
			{CertPEM: string(alice.cert), EncryptionKey: w.rowAt("", "").EncryptionPubKey},
			{CertPEM: string(bob.cert)},
		},
	}
	g.Node.Operator, g.Operators = own, []string{own, second, own}
	fixture.Fails(t, g.Check(), "name each operator once")
	g.Operators = []string{second, third}
	fixture.Fails(t, g.Check(), "has no founder's seat")
	g.Operators = []string{own, second, third}
	w.commit(g.Write)
	fixture.SlicesEqual(t, w.vacantSeats(), []string{third, second})
	w.sign()
	w.activate("alice")
	w.activate("bob")
	row := w.rowAt("n:2", tables.NodeTrusted)
	row.Operator = second
	w.commit(func(tx *kv.Tx) error {
		return errors.Join(fixture.Must(tables.ClaimSeat(tx, &row))(t).Take(tx, seatID("2")),
			tables.Nodes.Put(tx, seatID("2"), row))
	})
	w.sign()
	w.decide(`{"actions":[{"name":"transition_service_to_open","args":{"next_service_identity":` +
		w.quote(w.cert) + `}}]}`)
	fixture.Equal(t, len(w.vacantSeats()), 0, "founders' seats end with the opening")
	w.checkTold("seat dddddddd is vacant: a founder's", "node 22222222 takes a seat: 2 of 3")
}

// Without seats, only a node's own next process retires it, and only before the opening.
func TestANodeSucceedsItsFormerProcessInANewService(t *testing.T) {
	for name, c := range map[string]struct {
		former, next, address string
		isOpen, isAllowed     bool
	}{
		"the same operator": {"a", "a", "n:1", false, true},
		"another operator":  {"a", "b", "n:1", false, false},
		"no operator":       {"", "", "n:1", false, false},
		"another address":   {"a", "a", "n:2", false, false},
		"after the opening": {"a", "a", "n:1", true, false},
	} {
		w := newWorld(t)
		w.foundService()
		former, next := w.rowAt("n:1", tables.NodeTrusted), w.rowAt(c.address, tables.NodeTrusted)
		former.Operator, next.Operator = seatID(c.former), seatID(c.next)
		w.commit(func(tx *kv.Tx) error { return tables.Nodes.Put(tx, seatID("1"), former) })
		if c.isOpen {
			w.decide(`{"actions":[{"name":"transition_service_to_open","args":` +
				`{"next_service_identity":` + w.quote(w.cert) + `}}]}`)
		}
		w.commit(func(tx *kv.Tx) error {
			former.Status = tables.NodeRetired
			return errors.Join(tables.Nodes.Put(tx, seatID("1"), former),
				tables.Nodes.Put(tx, seatID("2"), next))
		})
		var found []string
		for _, ev := range fixture.Must(w.history(nil))(t) {
			found = append(found, ev.Discrepancies...)
		}
		isFound := strings.Contains(strings.Join(found, "\n"), "node 11111111 becomes Retired")
		fixture.Equal(t, isFound, !c.isAllowed, name, found)
	}
}
