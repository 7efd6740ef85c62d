package operator

import (
	"concordat/governance/tables"
	"concordat/node/http/frontend"
)

// upgradeStatus is the response of /node/network/upgrade, which is beyond CCF.
type upgradeStatus struct {
	// Upgrade is present while the seats move to other code.
	Upgrade *tables.CodeUpgrade `json:"upgrade,omitempty"`
	// SeatsLeft are the nodes and vacant seats that have yet to move.
	SeatsLeft []string `json:"seats_left,omitempty"`
	// Unlisted is set if members have removed the new code since.
	Unlisted bool `json:"unlisted,omitempty"`
}

var upgradeSchema = object(schemaMembers{
	"seats_left?": list(hash), "unlisted?": flag,
	"upgrade?": object(schemaMembers{
		"format": text, "host_data?": text, "measurement?": text, "old_host_data?": list(text),
		"old_measurements?": list(text),
	}),
})

func (h *handlers) getUpgrade(c *frontend.Context) error {
	var s upgradeStatus
	u, found, err := readCell(c, tables.Upgrading)
	if err == nil && found {
		s.Upgrade, s.Unlisted = &u, !u.IsListed(c.Tx())
		s.SeatsLeft, err = u.SeatsLeft(c.Tx())
	}
	if err != nil {
		return err
	}
	return c.JSON(s)
}
