package operator

import (
	"maps"
	"slices"

	"concordat/governance/tables"
	"concordat/node/http/frontend"
)

// vacantSeat is a seat as clients see it. A founder's seat has no address, and a seat on the
// virtual platform may have no operator.
type vacantSeat struct {
	Address  string `json:"address"`
	ID       string `json:"id"`
	Operator string `json:"operator"`
}

var vacantSeatsSchema = object(schemaMembers{
	"seats":     list(object(schemaMembers{"address": text, "id": hash, "operator": text})),
	"reserved?": list(text),
})

func (h *handlers) getVacantSeats(c *frontend.Context) error {
	var vacant tables.Seats
	var reserved []string
	if c.Tx() != nil {
		reserved = tables.ReservedSeats.Keys(c.Tx())
		vacant = tables.ReadVacantSeats(c.Tx())
	}
	seats := []vacantSeat{}
	for _, id := range slices.Sorted(maps.Keys(vacant)) {
		seats = append(seats, vacantSeat{vacant[id].Address(), id, vacant[id].Operator})
	}
	response := map[string]any{"seats": seats}
	if len(reserved) > 0 {
		response["reserved"] = reserved
	}
	return c.JSON(response)
}
