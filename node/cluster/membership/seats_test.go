package membership

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// seatedEnv is a service of three seats that is not open. Its first node holds the seat of alice.
type seatedEnv struct {
	*testEnv
	operators map[string]*Operator
	running   map[string]bool
}

var seatAddresses = map[string]string{"alice": "a:1", "bob": "b:1", "carol": "c:1"}

// newSeatedEnv has founders' seats if the service is opening. Otherwise it has inherited ones,
// whose rows are as a first node writes its own: they never were in a request.
func newSeatedEnv(t *testing.T, status tables.ServiceStatus) *seatedEnv {
	w := &seatedEnv{newTestEnv(t, status), map[string]*Operator{}, map[string]bool{}}
	w.joins.IsRunning = func(id string) bool { return w.running[id] }
	seats := tables.Seats{}
	for name, address := range seatAddresses {
		o, old := newOperator(t, name), newNode(t, address)
		w.operators[name], old.info.Operator = o, o.ID
		if status == tables.ServiceOpening {
			seats[o.ID] = tables.VacantSeat{Operator: o.ID}
		} else {
			seats[old.id] = tables.VacantSeat{Node: &old.info, Operator: o.ID, Voting: true}
		}
	}
	first := newNode(t, seatAddresses["alice"])
	first.info.Operator, first.info.Status = w.operators["alice"].ID, tables.NodeTrusted
	w.running[first.id] = true
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, errors.Join(seats.Begin(tx, first.id, &first.info),
			tables.Nodes.Put(tx, first.id, first.info)))
	})
	return w
}

// ask lets a node ask to join, with the warrant of an operator if there is one of that name.
func (w *seatedEnv) ask(n *node, operator string) (tables.NodeStatus, error) {
	warrant := fixture.Must(w.operators[operator].Sign(rand.Reader, w.give.Key.ID(), n.id,
		&n.info))(w.t)
	body := fixture.Must(encodeRequest(&n.info, nil, nil, warrant))(w.t)
	response, err := w.requestJoin(fixture.Must(ParseRequest(body))(w.t), n.cert, true)
	if err != nil {
		return "", err
	}
	w.running[n.id] = true
	return response.Status, nil
}

func (w *seatedEnv) expect(n *node, operator string, want tables.NodeStatus, taken uint64) {
	w.t.Helper()
	fixture.Equal(w.t, fixture.Must(w.ask(n, operator))(w.t), want)
	w.read(func(tx *kv.Tx) {
		c, _, err := tables.CountSeats(tx)
		fixture.Check(w.t, err)
		fixture.Equal(w.t, [3]uint64{c.Taken, c.Unseated, uint64(len(tables.ReadVacantSeats(tx)))},
			[3]uint64{taken, 0, 3 - taken}, "taken, unseated and vacant")
	})
}

func (w *seatedEnv) reason(n *node) string {
	s := Observation{Ready: func(string) bool { return true }}
	w.read(func(tx *kv.Tx) {
		_, _, err := s.chooseReplacement(tx)
		fixture.Check(w.t, err)
	})
	return s.ineligible[n.id]
}

var beforeOpening = []tables.ServiceStatus{tables.ServiceOpening, tables.ServiceRecovering}

func TestSeatIsGivenOnce(t *testing.T) {
	for _, status := range beforeOpening {
		w := newSeatedEnv(t, status)
		w.expect(newNode(t, "b:1"), "bob", tables.NodeTrusted, 2)
		w.expect(newNode(t, "b:2"), "bob", tables.NodePending, 2)
		for _, address := range []string{"b:1", "B:1"} {
			w.refused(fixture.Err(w.ask(newNode(t, address), "bob")), NotYet, "")
		}
		w.expect(newNode(t, "c:1"), "carol", tables.NodeTrusted, 3)
	}
}

func TestSeatlessNodeWaitsAndIsToldWhy(t *testing.T) {
	for _, c := range []struct {
		status                  tables.ServiceStatus
		address, operator, data string
		why                     string
	}{
		{tables.ServiceOpening, "b:1", "", `{"n":1}`, "no vacant seat"},
		{tables.ServiceOpening, "b:1", "alice", `{"n":1}`, "no vacant seat"},
		{tables.ServiceRecovering, "b:2", "bob", `{"n":1}`, "no vacant seat"},
		{tables.ServiceRecovering, "b:1", "", `{"n":1}`, "its operator is not"},
		{tables.ServiceRecovering, "b:1", "carol", `{"n":1}`, "its operator is not"},
		{tables.ServiceRecovering, "b:1", "bob", `{"n":2}`, "its seat in node_data"},
	} {
		w, n := newSeatedEnv(t, c.status), newNode(t, c.address)
		n.info.NodeData = jsondoc.Opaque(c.data)
		w.expect(n, c.operator, tables.NodePending, 1)
		head := w.store.Head()
		w.expect(n, c.operator, tables.NodePending, 1)
		fixture.Equal(t, w.store.Head(), head, "asking again writes nothing")
		if why := w.reason(n); !strings.Contains(why, c.why) {
			t.Errorf("%+v: %q", c, why)
		}
		// It does not keep out the node that answers there.
		w.joins.Reach = func(id, _ string) bool { return id != n.id }
		w.expect(newNode(t, "b:1"), "bob", tables.NodeTrusted, 2)
	}
}

func TestSeatAfterALongLedger(t *testing.T) {
	w, n := newSeatedEnv(t, tables.ServiceRecovering), newNode(t, "b:1")
	w.give.CaughtUp = func(string) bool { return false }
	w.expect(n, "bob", tables.NodePending, 1)
	w.refused(fixture.Err(w.ask(newNode(t, "b:1"), "carol")), NotYet, "")
	w.give.CaughtUp = nil
	w.expect(n, "bob", tables.NodeTrusted, 2)
}

func TestSeatIsTakenBackAfterARestart(t *testing.T) {
	for _, status := range beforeOpening {
		w, former := newSeatedEnv(t, status), newNode(t, "b:1")
		w.expect(former, "bob", tables.NodeTrusted, 2)
		w.running[former.id] = false
		w.expect(newNode(t, "b:1"), "carol", tables.NodePending, 2)
		w.joins.Reach = func(string, string) bool { return true }
		w.expect(newNode(t, "b:1"), "bob", tables.NodeTrusted, 2)
		row, _ := w.row(former.id)
		fixture.Equal(t, row.Status, tables.NodeRetired)
	}
}

func TestSeatIsNotBlockedByThePreviousService(t *testing.T) {
	w, old := newSeatedEnv(t, tables.ServiceRecovering), newNode(t, "b:1")
	old.info.Status, w.running[old.id] = tables.NodeRetired, true
	w.put(func(tx *kv.Tx) { fixture.Check(t, tables.Nodes.Put(tx, old.id, old.info)) })
	w.expect(newNode(t, "b:1"), "bob", tables.NodeTrusted, 2)
}

// settleWithVacancy settles, with a vacant seat in place of the dead node.
func (w *ruleFixture) settleWithVacancy() {
	old := w.rows["dead"]
	delete(w.rows, "dead")
	delete(w.sight.Silent, w.ids["dead"])
	w.settle()
	tx := w.store.Begin()
	fixture.Check(w.t, tables.VacantSeats.Put(tx, w.ids["dead"],
		tables.VacantSeat{Node: old, Operator: old.Operator}))
	fixture.Must(fakeSequencer{w}.submit(tx))(w.t)
}

func TestVacantSeatIsFilledAtOnce(t *testing.T) {
	w := newRuleFixture(t)
	w.last, w.sight.Age = &tables.Replacement{NodeID: w.ids["backup"], Rule: 1, Used: 1}, 0
	w.settleWithVacancy()
	fixture.Check(t, w.newReplacer().replaceOne(t.Context()))
	tx := w.store.Begin()
	defer tx.Release()
	use, _, _ := tables.Replaced.Get(tx)
	fixture.Equal(t, use, tables.Replacement{
		Cause: tables.CauseVacant, NodeID: w.ids["new"], Replaces: w.ids["dead"], Rule: 1, Used: 2,
	})
	in, _, _ := tables.Nodes.Get(tx, w.ids["new"])
	fixture.Equal(t, in.Status, tables.NodeTrusted)
	for _, table := range []string{tables.NodesInfo, tables.VacantSeatsTable} {
		fixture.Equal(t, tables.Bytes{Name: table}.Has(tx, w.ids["dead"]), false, table)
	}
}

func TestVacantSeatKeepsTheOtherLimits(t *testing.T) {
	operator := strings.Repeat("1", 64)
	for want, change := range map[string]func(w *ruleFixture){
		"not open": func(w *ruleFixture) { w.status = tables.ServiceWaiting },
		"used up":  func(w *ruleFixture) { w.rule.Uses = 0 },
		// Of a group of two, one is no quorum.
		"half of the nodes": func(w *ruleFixture) { w.sight.Stopped = []string{w.ids["backup"]} },
		"are silent":        func(w *ruleFixture) { w.sight.Silent[w.ids["backup"]] = time.Hour },
		"no vacant seat": func(w *ruleFixture) {
			w.rows["new"].NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"10.0.0.3:8"}`)
		},
		"its operator is not": func(w *ruleFixture) { w.rows["dead"].Operator = operator },
		"does not name":       func(w *ruleFixture) { w.rule.Operators = []string{operator} },
		"in node_data":        func(w *ruleFixture) { w.rows["new"].NodeData = jsondoc.Opaque(`1`) },
		"its code": func(w *ruleFixture) {
			w.code("primary", "older", nil)
			w.code("backup", "older", nil)
		},
	} {
		w := newRuleFixture(t)
		change(w)
		w.settleWithVacancy()
		if c, _ := w.choose(); c != nil || !strings.Contains(w.sight.ineligible[w.ids["new"]],
			want) {
			t.Errorf("%s: %+v, %q", want, c, w.sight.ineligible)
		}
	}
}

// Nodes on one host may take each other's seats, but not from the address of a vacant one.
func TestVacantSeatBindsItsAddress(t *testing.T) {
	w := newRuleFixture(t)
	w.node("third", tables.NodeTrusted)
	w.rows["third"].NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"10.0.0.3:8"}`)
	w.sight.Silent[w.ids["third"]] = time.Hour
	w.rows["dead"].NodeData = jsondoc.Opaque(`1`)
	w.settleWithVacancy()
	if c, _ := w.choose(); c != nil {
		t.Errorf("%+v", c.Replacement)
	}
}

func TestStoppedNodeFreesItsSeatAtOnce(t *testing.T) {
	for _, newest := range []string{"dead", "backup"} {
		w := newRuleFixture(t)
		w.last = &tables.Replacement{NodeID: w.ids[newest], Rule: 1, Used: 1, UnsettledDeaths: 2}
		w.sight.Silent[w.ids["dead"]], w.sight.Age = 0, time.Second
		w.sight.Stopped = []string{w.ids["dead"]}
		w.settle()
		c, why := w.choose()
		if c == nil {
			t.Fatalf("after %s: the seat is not free: %s", newest, why)
		}
		fixture.Equal(t, c.Replacement, tables.Replacement{
			Cause: tables.CauseStopped, NodeID: w.ids["new"], Replaces: w.ids["dead"], Rule: 1,
			Used: 2,
		})
	}
}

func TestARecoveryWithoutSeatsTrustsNoExpelledOperator(t *testing.T) {
	env := newTestEnv(t, tables.ServiceRecovering)
	w := &seatedEnv{env, map[string]*Operator{}, map[string]bool{}}
	for _, name := range []string{"ruled", "recorded", "expelled"} {
		w.operators[name] = newOperator(t, name)
	}
	expect := func(address, operator string, want tables.NodeStatus) {
		t.Helper()
		n := newNode(t, address)
		fixture.Equal(t, fixture.Must(w.ask(n, operator))(t), want, operator)
		fixture.Must(w.ask(n, operator))(t)
		row, _ := w.row(n.id)
		fixture.Equal(t, row.Status, want, "after asking again")
	}
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, tables.ReplacingNodes.Put(tx,
			tables.ReplacementRule{Operators: []string{w.operators["ruled"].ID}}))
	})
	expect("a:1", "", tables.NodeTrusted) // without records, as in CCF
	w.put(func(tx *kv.Tx) {
		for id, data := range map[string]string{
			"bob":   `{"name":"bob","operator_id":"` + w.operators["recorded"].ID + `"}`,
			"carol": `{"name":"carol","operator_id":""}`,
			"dave":  `{}`,
		} {
			fixture.Check(t,
				tables.Members.Put(tx, id, tables.MemberInfo{MemberData: jsondoc.Opaque(data)}))
		}
	})
	expect("b:1", "expelled", tables.NodePending)
	expect("c:1", "", tables.NodePending)
	expect("d:1", "ruled", tables.NodeTrusted)
	expect("e:1", "recorded", tables.NodeTrusted)
}

func TestASeatIsNotGivenToANodeThatLacksAFeatureInUse(t *testing.T) {
	declare := func(n *tables.NodeInfo) {
		n.CertificateSigningRequest = features.Own("9").Declare([]byte(n.CertificateSigningRequest))
	}
	w := newSeatedEnv(t, tables.ServiceOpening)
	w.put(func(tx *kv.Tx) {
		for id, row := range features.Seats(tx) {
			declare(row)
			fixture.Check(t, tables.Nodes.Put(tx, id, *row))
		}
		fixture.Check(t, tables.Endpoints.Put(tx, "GET /", []byte(compact)))
	})
	w.expect(newNode(t, "b:1"), "bob", tables.NodePending, 1)
	n := newNode(t, "c:1")
	declare(&n.info)
	w.expect(n, "carol", tables.NodeTrusted, 2)
}
