package auto

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"concordat/governance/approval"
	"concordat/governance/electorate"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/cluster/boot"
)

type service struct {
	key        string
	recoveries uint64
	previous   *entry // the end of the ledger that it continues, nil for the founded service
	first      *entry
	unlisted   bool          // code that members did not list began it
	clockError time.Duration // of the node that dated its certificate

	// The product sees neither of these.
	holders   []*machine // all that took a seat before it opened
	approvers map[*follower]knowledge
}

// entry is a signed transaction. It also stands for the ledger that ends with it.
type entry struct {
	before  *entry
	id      ledger.TxID
	service *service
	serial  uint64
	state
}

// state is what a ledger's public tables say. Entries share its parts, which never change.
type state struct {
	status tables.ServiceStatus
	// group has the addresses of the trusted nodes by their ids. It replaced oldGroup at changedAt.
	group, oldGroup map[string]string
	changedAt       ledger.Seqno
	approved        []string
	members         []*follower // the active ones
	changes         []electorate.Change

	// writes make the product's tables of nodes and seats. The product read the rest from those.
	writes   []ledger.WriteSet
	seats    tables.Seats
	seatList []boot.Seat
	count    tables.SeatCount
}

func (e *entry) String() string {
	if e == nil {
		return "no ledger"
	}
	return fmt.Sprintf("%s of %s", e.id, e.service.key)
}

// at returns the ledger up to a seqno.
func (e *entry) at(seqno ledger.Seqno) *entry {
	for e != nil && e.id.Seqno > seqno {
		e = e.before
	}
	return e
}

func (e *entry) has(other *entry) bool { return e.at(other.id.Seqno) == other }

func (e *entry) isOpen() bool { return e.status == tables.ServiceOpen }

// opened returns the ledger without the entries of a successor that has not opened.
func (e *entry) opened() *entry {
	if e == nil || e.isOpen() {
		return e
	}
	return e.service.previous
}

func (e *entry) position() boot.Position {
	if e == nil {
		return boot.Position{}
	}
	return boot.Position{
		Recoveries: e.service.recoveries, Service: e.service.key, View: e.id.View,
		Seqno: e.id.Seqno,
	}
}

func (e *entry) tree() (d ledger.Digest) {
	binary.BigEndian.PutUint64(d[:], e.serial)
	return d
}

func (e *entry) checkpoint() witness.Checkpoint {
	return witness.Checkpoint{
		Service: e.service.key, Began: e.service.first.id.Seqno, ID: e.id, Tree: e.tree(),
	}
}

// newEntry returns an entry after another one, with the same state.
func (w *world) newEntry(before *entry, view ledger.View) *entry {
	e := *before
	e.before, e.serial = before, w.nextSerial()
	e.id = ledger.TxID{View: view, Seqno: before.id.Seqno + 1}
	return &e
}

// tally is what approval.Count would read.
func (w *world) tally(e *entry) *approval.Tally {
	t := &approval.Tally{Rule: w.hasRule, HasSeats: true, Seats: e.count, SeatedAt: e.changedAt}
	for _, f := range e.members {
		if slices.Contains(e.approved, f.name) {
			t.Approved = append(t.Approved, f.name)
		} else {
			t.Missing = append(t.Missing, f.name)
		}
	}
	return t
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// change runs a transaction on the tables of a new entry.
func (e *entry) change(write func(*kv.Tx)) {
	store := kv.NewMemory()
	store.Start()
	defer func() { must(store.Close()) }()
	for i, ws := range e.writes {
		store.Apply(ledger.TxID{View: 1, Seqno: ledger.Seqno(i + 1)}, ws)
	}
	tx := store.Begin()
	defer tx.Release()
	write(tx)
	e.writes = append(slices.Clip(e.writes), tx.WriteSet())
	var err error
	e.count, _, err = tables.CountSeats(tx)
	must(err)
	e.seats, err = tables.InheritedSeats(tx)
	must(err)
	e.seatList = nil
	for _, id := range slices.Sorted(maps.Keys(e.seats)) {
		s := e.seats[id]
		e.seatList = append(e.seatList, boot.Seat{Address: s.Operator, Voting: s.Voting, Node: id})
	}
}

func (e *entry) putStatus(tx *kv.Tx, status tables.ServiceStatus) {
	e.status = status
	must(tables.Service.Put(tx, tables.ServiceInfo{Status: status}))
}

// trust adds a node to the group, in the place of any other at its address.
func (e *entry) trust(tx *kv.Tx, id, address string) {
	group := map[string]string{id: address}
	for other, at := range e.group {
		if at == address {
			tables.Nodes.Delete(tx, other)
		} else {
			group[other] = at
		}
	}
	if e.group, e.oldGroup, e.changedAt = group, e.group, e.id.Seqno; e == e.service.first {
		e.oldGroup = group
	}
	must(tables.Nodes.Put(tx, id, *rowAt(address)))
}

// rowAt returns the row of a node. Each address has an operator of the same name.
func rowAt(address string) *tables.NodeInfo {
	return &tables.NodeInfo{
		Status: tables.NodeTrusted, Operator: address,
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"` + address + `"}`),
	}
}
