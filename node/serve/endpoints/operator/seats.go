package operator

import (
	"maps"
	"slices"

	"concordat/governance/tables"
	"concordat/node/serve/http/frontend"
)

// vacantSeat is a seat as clients see it. A founder's seat has no address, and a seat on the
// virtual platform may have no operator.
type vacantSeat struct {
	Address  string `json:"address"`
	ID       string `json:"id"`
	Operator string `json:"operator"`
	// RPCAddresses are those of the node that had the seat.
	RPCAddresses []string `json:"rpc_addresses,omitempty"`
}

var vacantSeatsSchema = object(schemaMembers{
	"seats": list(object(schemaMembers{
		"address": text, "id": hash, "operator": text, "rpc_addresses?": list(text),
	})),
	"moves?": list(object(schemaMembers{
		"from": text, "address": text, "peer_address": text, "operator": text, "seat": hash,
		"vacant": Flag,
	})),
	"reserved?": list(text),
})

func (h *handlers) getVacantSeats(c *frontend.Context) error {
	var vacant tables.Seats
	var reserved []string
	var moves []tables.OpenMove
	if c.Tx() != nil {
		moves = tables.ReadMoves(c.Tx())
		reserved = tables.ReservedSeats.Keys(c.Tx())
		vacant = tables.ReadVacantSeats(c.Tx())
	}
	seats := []vacantSeat{}
	for _, id := range slices.Sorted(maps.Keys(vacant)) {
		seat := vacantSeat{Address: vacant[id].Address(), ID: id, Operator: vacant[id].Operator}
		if n := vacant[id].Node; n != nil {
			seat.RPCAddresses = n.RPCAddresses()
		}
		seats = append(seats, seat)
	}
	response := map[string]any{"seats": seats}
	if len(reserved) > 0 {
		response["reserved"] = reserved
	}
	if len(moves) > 0 {
		response["moves"] = moves
	}
	return c.JSON(response)
}
