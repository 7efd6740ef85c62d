package operator

import (
	"maps"
	"slices"
	"time"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/nodeapi"
	"concordat/node/serve/http/frontend"
)

// upgradeStatus is the response of /node/network/upgrade, which is beyond CCF.
type upgradeStatus nodeapi.Upgrade

var upgradeSchema = object(schemaMembers{
	"seats_left?": list(hash), "unlisted?": flag, "trial_ends?": text, "features?": list(text),
	"nodes?": list(object(schemaMembers{"node_id": hash, "version": text, "lacks?": list(text)})),
	"upgrade?": object(schemaMembers{
		"format": text, "host_data?": text, "measurement?": text, "old_host_data?": list(text),
		"old_measurements?": list(text), "trial_days?": Schema{"type": "integer"},
	}),
})

func (h *handlers) getUpgrade(c *frontend.Context) error {
	var s upgradeStatus
	u, found, err := readCell(c, tables.Upgrading)
	if err == nil && found {
		s.Voted, s.Unlisted = &u, !u.IsListed(c.Tx())
		s.SeatsLeft, err = u.SeatsLeft(c.Tx())
	}
	if err != nil {
		return err
	}
	if h.Node.Service() != nil && c.Tx() != nil {
		s.readTrial(c.Tx())
		s.readFeatures(c.Tx())
	}
	return c.JSON(s)
}

func (s *upgradeStatus) readTrial(tx *kv.Tx) {
	const lastSecond = 253402300799 // of the year 9999, after which a time has no JSON
	if _, trial := tables.ReadUpgrade(tx); trial != nil && trial.Ends > 0 {
		s.TrialEnds = time.Unix(min(trial.Ends, lastSecond), 0).UTC()
	}
}

func (s *upgradeStatus) readFeatures(tx *kv.Tx) {
	s.Features = features.Used(tx)
	seats := features.Seats(tx)
	for _, id := range slices.Sorted(maps.Keys(seats)) {
		if program, ok := features.Declared(seats[id]); ok {
			s.Nodes = append(s.Nodes, nodeapi.SeatProgram{
				ID: id, Version: program.Version, Lacks: program.Without(s.Features),
			})
		}
	}
}
