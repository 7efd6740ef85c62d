package tables

import (
	"bytes"
	"cmp"
	"encoding/asn1"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// MovesTable is Concordat's own. It has the moves that members allowed, by the id of the operator.
const MovesTable = "public:ccf.gov.nodes.moves"

// Moves is the handle of MovesTable.
var Moves = Rows[Move]{MovesTable}

// Move lets an operator's node take its seat once at other addresses. All are in lower case.
type Move struct {
	// From and Address are where clients reach the node, before and after.
	From        string `json:"from"`
	Address     string `json:"address"`
	PeerAddress string `json:"peer_address"`
}

// OpenMove is a move whose seat is still at the old address.
type OpenMove struct {
	Move
	Operator string `json:"operator"`
	// Seat is the id of the trusted node or, if Vacant, of the vacant seat.
	Seat   string `json:"seat"`
	Vacant bool   `json:"vacant"`

	old NodeInfo
}

// ReadMoves returns the open moves, in the order of their operators.
func ReadMoves(tx *kv.Tx) []OpenMove {
	moves := []OpenMove{}
	Moves.EachReadable(tx, func(operator string, m Move) {
		seats, _ := InheritedSeats(tx) // a row that cannot be read has no seat
		for _, id := range slices.Sorted(maps.Keys(seats)) {
			n := seats[id].Node
			if n.Operator == operator && slices.Contains(n.RPCAddresses(), m.From) && !m.endsAt(n) {
				moves = append(moves, OpenMove{m, operator, id, !seats[id].Voting, *n})
				return
			}
		}
	})
	return moves
}

// FindMove returns the open move that leads to a node's addresses, nil if its operator has none.
func FindMove(tx *kv.Tx, n *NodeInfo) *OpenMove {
	for _, m := range ReadMoves(tx) {
		if m.Operator == n.Operator && m.endsAt(n) {
			return &m
		}
	}
	return nil
}

func (m *Move) endsAt(n *NodeInfo) bool {
	return n.Address() == m.PeerAddress && slices.Contains(n.RPCAddresses(), m.Address)
}

// RPCAddresses returns where clients reach a node, in lower case and by the interfaces' names.
func (n *NodeInfo) RPCAddresses() (addresses []string) {
	for _, name := range slices.Sorted(maps.Keys(n.RPCInterfaces)) {
		var i Interface
		if jsondoc.Unmarshal(n.RPCInterfaces[name], &i) == nil {
			address := cmp.Or(i.PublishedAddress, i.BindAddress)
			addresses = append(addresses, strings.ToLower(address))
		}
	}
	return addresses
}

// Differences names the fields that keep the node of FindMove from the seat, "" for none. The new
// host may stand for the old one. All else must be as for any replacement.
func (m *OpenMove) Differences(n *NodeInfo) string {
	fields, err := n.Differences(&m.old)
	if err != nil {
		return "a field that cannot be read"
	}
	return strings.Join(slices.DeleteFunc(fields, func(field string) bool {
		switch field {
		case "node_to_node_interface":
			return slices.Equal(publishedInterface(n.NodeToNodeInterface)[1:],
				publishedInterface(m.old.NodeToNodeInterface)[1:])
		case "rpc_interfaces":
			return m.keepsInterfaces(n)
		}
		return field == "certificate_signing_request" && m.keepsNames(n)
	}), ", ")
}

func hostOf(address string) string { return address[:max(strings.LastIndexByte(address, ':'), 0)] }

func (m *OpenMove) keepsInterfaces(n *NodeInfo) bool {
	for name, raw := range m.old.RPCInterfaces {
		want := publishedInterface(raw)
		if want[0] == hostOf(m.From) {
			want[0] = hostOf(m.Address)
		}
		if !slices.Equal(publishedInterface(n.RPCInterfaces[name]), want) {
			return false
		}
	}
	return len(n.RPCInterfaces) == len(m.old.RPCInterfaces)
}

// encodeAltName returns a host as a GeneralName of RFC 5280.
func encodeAltName(host string) ([]byte, error) {
	const tagDNSName, tagIPAddress = 2, 7
	name := asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tagDNSName, Bytes: []byte(host)}
	if ip, err := netip.ParseAddr(host); err == nil {
		name.Tag, name.Bytes = tagIPAddress, ip.Unmap().AsSlice()
	}
	return asn1.Marshal(name)
}

// keepsNames reports whether a node asks for nothing new in its certificate but the new host.
func (m *OpenMove) keepsNames(n *NodeInfo) bool {
	is, isRead := requestedNames(n).(map[string][][]byte)
	was, wasRead := requestedNames(&m.old).(map[string][][]byte)
	added, err := encodeAltName(strings.Trim(hostOf(m.Address), "[]"))
	if !isRead || !wasRead || err != nil {
		return false
	}
	san := oidSubjectAltName.String()
	was[san] = append(was[san], added)
	for kind, names := range is {
		for _, name := range names {
			isName := func(b []byte) bool { return bytes.Equal(b, name) }
			if !slices.ContainsFunc(was[kind], isName) {
				return false
			}
		}
	}
	return true
}
