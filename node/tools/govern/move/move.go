// Package move takes a node to another address. Plan makes the proposal, and Prepare changes the
// node's configuration once members have accepted it. Until the node asks at its new address, its
// seat stays at the old one, also across a recovery.
package move

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/govern/constitutions"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/seeds"
)

// Seat is the place of a trusted node, or a vacant one.
type Seat struct {
	Operator string
	// Addresses are those for clients, the one for members first.
	Addresses []string `json:"rpc_addresses"`
}

// State has the seats of a service, and its open moves.
type State struct {
	Seats []Seat
	Moves []tables.OpenMove
}

// Fetch asks a service for its state.
func Fetch(ctx context.Context, service *client.Client) (*State, error) {
	s := new(State)
	err := service.GetJSON(ctx, "/node/network/vacant_seats", s)
	if err != nil && !client.NotThere(err) {
		return nil, err
	}
	var rows struct {
		Nodes []struct {
			ID string `json:"node_id"`
			tables.NodeInfo
		}
	}
	if err := service.GetJSON(ctx, "/node/network/nodes?status=Trusted", &rows); err != nil {
		return nil, err
	}
	listed, err := service.Machines(ctx)
	if err != nil {
		return nil, err
	}
	operators := map[string]string{}
	for _, n := range listed {
		operators[n.ID] = n.Operator
	}
	for _, n := range rows.Nodes {
		addresses := n.RPCAddresses()
		url, _ := seeds.NodeURL(n.RPCInterfaces)
		address := strings.ToLower(strings.TrimPrefix(url, "https://"))
		if i := slices.Index(addresses, address); i > 0 {
			addresses[0], addresses[i] = addresses[i], addresses[0]
		}
		s.Seats = append(s.Seats, Seat{operators[n.ID], addresses})
	}
	return s, nil
}

// MoveOf returns the open move of an operator, or nil.
func (s *State) MoveOf(operator string) *tables.OpenMove {
	i := slices.IndexFunc(s.Moves, func(m tables.OpenMove) bool { return m.Operator == operator })
	if i < 0 {
		return nil
	}
	return &s.Moves[i]
}

func (s *State) hasSeatAt(operator, address string) bool {
	return slices.ContainsFunc(s.Seats, func(seat Seat) bool {
		return seat.Operator == operator && slices.Contains(seat.Addresses, address)
	})
}

// minSeats is the smallest service that keeps its quorum while one node is off.
const minSeats = 3

// Plan returns the move of an operator's node. from may be "" if the operator has one seat.
func (s *State) Plan(operator, from string, to founding.Addresses) (m tables.Move, err error) {
	m = tables.Move{
		From: strings.ToLower(from), Address: strings.ToLower(to.RPC),
		PeerAddress: strings.ToLower(to.Peer),
	}
	var own []string
	for _, seat := range s.Seats {
		if operator != "" && seat.Operator == operator && len(seat.Addresses) > 0 {
			own = append(own, seat.Addresses[0])
		}
	}
	if from == "" && len(own) == 1 {
		m.From = own[0]
	}
	switch {
	case len(own) == 0:
		return m, errors.New("that organisation has no node in the service: start one at the new address, after `concordat join`")
	case !s.hasSeatAt(operator, m.From):
		return m, fmt.Errorf("say with --old-address which node moves: that organisation has %s", escape.Line(strings.Join(own, " and ")))
	case len(s.Seats) < minSeats:
		return m, fmt.Errorf("a service of %s loses its quorum while one moves: add a node at the new address, then remove the old one", escape.Plural(len(s.Seats), "node", "nodes"))
	}
	return m, nil
}

// CheckConstitution refuses a service whose constitution cannot move a node.
func CheckConstitution(ctx context.Context, service *client.Client) error {
	text, err := service.Constitution(ctx)
	if err == nil && !constitutions.Load(text).Has("move_node") {
		return errors.New("the service's constitution has no move_node: " + constitutions.HowToAdd)
	}
	return err
}

// Proposal returns the proposal of a move.
func Proposal(operator string, m tables.Move) []byte {
	return encodeProposal("move_node", map[string]string{
		"operator": operator, "from": m.From, "address": m.Address, "peer_address": m.PeerAddress,
	})
}

// Cancellation returns the proposal that ends an operator's open move.
func Cancellation(operator string) []byte {
	return encodeProposal("cancel_node_move", map[string]string{"operator": operator})
}

func encodeProposal(name string, args map[string]string) []byte {
	return encode(object{"actions": []object{{"name": name, "args": args}}})
}

type object = map[string]any

func encode(v any) []byte {
	text, _ := json.MarshalIndent(v, "", "  ") // only texts, and what was read from JSON
	return append(text, '\n')
}
