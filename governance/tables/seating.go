package tables

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// Seats are vacant seats, by their keys in VacantSeatsTable.
type Seats map[string]VacantSeat

// Address returns the address at which other nodes reach a node, in lower case. It is "" if the row
// has none.
func (n *NodeInfo) Address() string {
	var i Interface
	if jsondoc.Unmarshal(n.NodeToNodeInterface, &i) != nil {
		return ""
	}
	if i.PublishedAddress == "" {
		i.PublishedAddress = i.BindAddress
	}
	return strings.ToLower(i.PublishedAddress)
}

// Address returns the address of the node that had the seat, "" for a founder's seat.
func (s VacantSeat) Address() string {
	if s.Node == nil {
		return ""
	}
	return s.Node.Address()
}

// seatOf returns the voting seat of a trusted node.
func seatOf(n NodeInfo) VacantSeat {
	n.QuoteInfo = QuoteInfo{Format: n.QuoteInfo.Format}
	return VacantSeat{Node: &n, Operator: n.Operator, Voting: true}
}

// mismatch says why a node at the seat's address may not take it, "" if it may.
func (s VacantSeat) mismatch(n *NodeInfo) string {
	switch {
	case n.Operator != s.Operator:
		return "its operator is not that of the seat at its address: check operator.certificate_file"
	case n.Operator == "" && n.QuoteInfo.Format != QuoteVirtual:
		return "its seat has no operator, and anybody can start the same code: members have to trust it"
	case s.Node == nil:
		return ""
	}
	fields, err := n.Differences(s.Node)
	if err != nil {
		fields = []string{"a field that cannot be read"}
	}
	if len(fields) > 0 {
		return fmt.Sprintf("it differs from the node that had its seat in %s: configure it like that node", strings.Join(fields, ", "))
	}
	return ""
}

// At returns the seat at an address, "" if there is none.
func (s Seats) At(address string) (id string) {
	for _, id := range slices.Sorted(maps.Keys(s)) {
		if address != "" && s[id].Address() == address {
			return id
		}
	}
	return ""
}

// Find returns the seat that a node may take: the one at its address, or else the founder's seat of
// its operator. If there is none, why says so in a sentence about the node.
func (s Seats) Find(n *NodeInfo) (id, why string) {
	if id = s.At(n.Address()); id == "" {
		if seat, ok := s[n.Operator]; !ok || seat.Node != nil {
			return "", "no vacant seat has its address or names only its operator: check node_to_node_interface and operator.certificate_file"
		}
		id = n.Operator
	}
	if why = s[id].mismatch(n); why != "" {
		return "", why
	}
	return id, ""
}

// ReadVacantSeats returns the seats that nodes can take. A founder's seat ends when the service
// opens, and any other one when a trusted node has its address.
func ReadVacantSeats(tx *kv.Tx) Seats {
	seats := Seats{}
	VacantSeats.EachReadable(tx, func(id string, s VacantSeat) { seats[id] = s })
	if len(seats) == 0 {
		return seats
	}
	service, _, _ := Service.Get(tx) // one that cannot be read is not opening
	taken := map[string]bool{}
	Nodes.EachReadable(tx, func(_ string, n NodeInfo) {
		taken[n.Address()] = taken[n.Address()] || n.Status == NodeTrusted
	})
	maps.DeleteFunc(seats, func(_ string, s VacantSeat) bool {
		if s.Node == nil {
			return service.Status != ServiceOpening
		}
		return taken[s.Address()]
	})
	return seats
}

// RemoveEndedSeats deletes the rows that ReadVacantSeats leaves out. Otherwise a seat would come
// back when members remove the node that they trusted at its address.
func RemoveEndedSeats(tx *kv.Tx) {
	vacant := ReadVacantSeats(tx)
	VacantSeats.EachReadable(tx, func(id string, _ VacantSeat) {
		if _, ok := vacant[id]; !ok {
			VacantSeats.Delete(tx, id)
		}
	})
}

// InheritedSeats returns the seats that a successor of the service in a state begins with. Those of
// trusted nodes are voting ones. An address is one disk, so it has one seat: that of the row which
// was written last.
func InheritedSeats(tx *kv.Tx) (Seats, error) {
	seats := Seats{}
	for id, s := range ReadVacantSeats(tx) {
		if s.Voting = false; s.Node != nil {
			seats[id] = s
		}
	}
	written := func(id string) ledger.Seqno {
		version, _ := tx.Map(NodesInfo).Version([]byte(id))
		return version
	}
	err := Nodes.Each(tx, func(id string, n NodeInfo) bool {
		if n.Status != NodeTrusted {
			return true
		}
		if other := seats.At(n.Address()); other == "" || written(other) < written(id) {
			delete(seats, other)
			seats[id] = seatOf(n)
		}
		return true
	})
	return seats, err
}

// Begin writes the seats of a service's first entry, and gives its first node one of them.
func (s Seats) Begin(tx *kv.Tx, nodeID string, n *NodeInfo) error {
	own, why := s.Find(n)
	if why != "" {
		return errors.New("this node has no seat in the service, because " + why)
	}
	tx.Map(VacantSeatsTable).Clear()
	record := SeatingRecord{Holders: map[string]bool{nodeID: s[own].Voting}}
	for _, id := range slices.Sorted(maps.Keys(s)) {
		if record.Seats++; s[id].Voting {
			record.Voting++
		}
		if id == own {
			continue
		}
		if err := VacantSeats.Put(tx, id, s[id]); err != nil {
			return err
		}
	}
	return Seating.Put(tx, record)
}

// ClearSeats removes all seats and their record. It writes nothing if there are none.
func ClearSeats(tx *kv.Tx) {
	tx.Map(VacantSeatsTable).Clear()
	tx.Map(SeatingTable).Clear()
}

// JoinsBySeat reports whether nodes are trusted without a vote only by taking a seat. That is so in
// a service with a record of seats, until members or their followers begin to open it.
func JoinsBySeat(tx *kv.Tx) bool {
	if !Bytes(Seating).Has(tx, string(Z8)) {
		return false
	}
	service, _, err := Service.Get(tx)
	return err == nil && (service.Status == ServiceOpening || service.Status == ServiceRecovering)
}

// SeatClaim is the seat that a node may take while JoinsBySeat.
type SeatClaim struct {
	// ID is that of a vacant seat or, if Held, of the trusted node that has the seat. A node never
	// resumes, so after a restart it takes its seat from its former process.
	ID   string
	Held bool
	// Refusal says why the node has no seat. It is "" if it has one.
	Refusal string

	voting bool
}

// ClaimSeat finds the seat of a node that is not trusted yet. The caller checks that the holder of
// a seat runs no more.
func ClaimSeat(tx *kv.Tx, n *NodeInfo) (SeatClaim, error) {
	record, _, errRecord := Seating.Get(tx)
	service, _, errService := Service.Get(tx)
	var holder string
	var held VacantSeat
	errNodes := Nodes.Each(tx, func(id string, row NodeInfo) bool {
		if row.Status == NodeTrusted && row.Address() == n.Address() {
			holder, held = id, seatOf(row)
		}
		return holder == ""
	})
	if err := errors.Join(errRecord, errService, errNodes); err != nil {
		return SeatClaim{}, err
	}
	if holder == "" {
		vacant := ReadVacantSeats(tx)
		id, why := vacant.Find(n)
		return SeatClaim{ID: id, Refusal: why, voting: vacant[id].Voting}, nil
	}
	voting, seated := record.Holders[holder]
	if !seated {
		return SeatClaim{
			Refusal: "members trusted another node at its address: they have to trust this one too",
		}, nil
	}
	if service.Status == ServiceOpening {
		held.Node = nil // a founder's seat names only the operator
	}
	return SeatClaim{ID: holder, Held: true, Refusal: held.mismatch(n), voting: voting}, nil
}

// Take gives the seat to a node, and retires its holder. The caller trusts the node in the same
// transaction.
func (c SeatClaim) Take(tx *kv.Tx, nodeID string) error {
	record, _, err := Seating.Get(tx)
	if err != nil {
		return err
	}
	holders := map[string]bool{nodeID: c.voting}
	maps.Copy(holders, record.Holders)
	if c.Held {
		delete(holders, c.ID)
		err = retireNode(tx, c.ID)
	} else {
		VacantSeats.Delete(tx, c.ID)
	}
	record.Holders = holders
	return errors.Join(err, Seating.Put(tx, record))
}

// Succeeds reports whether a node is the next process of another: the same operator runs it at the
// same address. Without an operator, anybody could claim that.
func (n *NodeInfo) Succeeds(former *NodeInfo) bool {
	return n.Operator != "" && n.Operator == former.Operator && n.Address() != "" &&
		n.Address() == former.Address()
}

// RetireFormerProcess retires the trusted node that a joining one succeeds, if there is one. It is
// for a new service that gives no seats, where a dead voter would otherwise stay for good.
func RetireFormerProcess(tx *kv.Tx, n *NodeInfo, runs func(id string) bool) error {
	former := ""
	Nodes.EachReadable(tx, func(id string, row NodeInfo) {
		if row.Status == NodeTrusted && n.Succeeds(&row) && !runs(id) {
			former = id
		}
	})
	if former == "" {
		return nil
	}
	return retireNode(tx, former)
}

func retireNode(tx *kv.Tx, id string) error {
	row, _, err := Nodes.Get(tx, id)
	if err != nil {
		return err
	}
	row.Status = NodeRetired
	return Nodes.Put(tx, id, row)
}
