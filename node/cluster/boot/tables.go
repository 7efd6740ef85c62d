// tables.go reads what a boot needs from the public state.

package boot

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"concordat/governance/approval"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/cluster/recovery/lineage"
)

// answerAddress returns the address at which a node is polled and joined: that of its first
// interface with the service's certificate. One that accepts all endpoints is preferred.
func answerAddress(row *tables.NodeInfo) (address string) {
	for _, name := range slices.Sorted(maps.Keys(row.RPCInterfaces)) {
		var i struct {
			tables.Interface
			Accepted    []string `json:"accepted_endpoints"`
			Endorsement struct{ Authority string }
		}
		if json.Unmarshal(row.RPCInterfaces[name], &i) != nil ||
			cmp.Or(i.Endorsement.Authority, "Service") != "Service" {
			continue
		}
		published := cmp.Or(i.PublishedAddress, i.BindAddress)
		if i.Accepted == nil {
			return published
		}
		address = cmp.Or(address, published)
	}
	return address
}

// listSeats returns seats in the order of their addresses.
func listSeats(seats tables.Seats) (list []Seat) {
	for id, s := range seats {
		list = append(list, Seat{Address: answerAddress(s.Node), Voting: s.Voting, Node: id})
	}
	slices.SortFunc(list, func(a, b Seat) int { return cmp.Compare(a.Address, b.Address) })
	return list
}

var statusPhases = map[tables.ServiceStatus]Phase{
	tables.ServiceOpening: Founded, tables.ServiceRecovering: Successor,
	tables.ServiceWaiting: Unsealing, tables.ServiceOpen: Open,
}

// readService fills in what a node's answer says about the service that it is part of.
func readService(tx *kv.Tx, a *Answer) error {
	row, _, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	service := lineage.FromRow(&row)
	a.Phase, a.ServiceCert = statusPhases[row.Status], row.Cert
	a.Service, a.Recoveries = service.Key, service.Generation
	if !a.isSuccessor() {
		a.Attempt, _, err = tables.FoundingAttempt.Get(tx)
		return err
	}
	previous, _, errPrevious := tables.PreviousIdentity.Get(tx)
	created, errCreated := ledger.ParseTxID(row.CurrentServiceCreateTxID)
	count, hasSeats, errCount := tables.CountSeats(tx)
	a.HasQuorum = !hasSeats || count.HasQuorum() // members decide about one without seats
	a.Position = Position{
		Recoveries: a.Recoveries - 1, Service: lineage.KeyOf(previous),
		View: created.View - viewsPerRecovery, Seqno: created.Seqno - 1,
	}
	return errors.Join(errPrevious, errCreated, errCount)
}

// viewsPerRecovery is what recovery.FirstTxIDAfter adds.
const viewsPerRecovery = 2

// readGroup fills in the seats of the service that a node is part of, and its own standing there.
func readGroup(tx *kv.Tx, self *Self) error {
	seats, errSeats := tables.InheritedSeats(tx)
	_, hasRule, errRule := tables.ApprovingRecoveries.Get(tx)
	row, known, errRow := tables.Nodes.Get(tx, self.Node)
	last, _, errLast := tables.Replaced.Get(tx)
	self.Seats, self.HasRule = listSeats(seats), hasRule
	self.Removed = (!known || row.Status == tables.NodeRetired) && last.Replaces != self.Node &&
		!tables.JoinsBySeat(tx) // there a seat goes from one node to the next
	return errors.Join(errSeats, errRule, errRow, errLast, readApprovals(tx, self))
}

// readApprovals fills in how far followers have approved a node's successor.
func readApprovals(tx *kv.Tx, self *Self) error {
	if self.Phase != Successor {
		return nil
	}
	tally, err := approval.Count(tx)
	self.Approvals, self.Irreplaceable = len(tally.Approved), len(tally.Missing) < tally.Needed()
	return err
}

// listRetired returns the nodes whose retirement is complete. No election can undo that.
func listRetired(tx *kv.Tx) (ids []string) {
	tables.Nodes.EachReadable(tx, func(id string, row tables.NodeInfo) {
		if row.Status == tables.NodeRetired && row.RetiredCommitted {
			ids = append(ids, id)
		}
	})
	return ids
}
