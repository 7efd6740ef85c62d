package nodeapi

import (
	"time"

	"concordat/governance/tables"
)

// UpgradePath is the route of Upgrade.
const UpgradePath = "/node/network/upgrade"

// Upgrade says which code the seats run, and which they are to run.
type Upgrade struct {
	// Voted is present while the seats move to other code.
	Voted *tables.CodeUpgrade `json:"upgrade,omitempty"`
	// SeatsLeft are the nodes and vacant seats that have yet to move.
	SeatsLeft []string `json:"seats_left,omitempty"`
	// Unlisted is set if members have removed the new code since.
	Unlisted bool `json:"unlisted,omitempty"`
	// TrialEnds is present once all seats have moved.
	TrialEnds time.Time `json:"trial_ends,omitzero"`
	// Features are those in use that a program may lack.
	Features []string `json:"features,omitempty"`
	// Nodes has the trusted nodes and the vacant seats whose programs are known.
	Nodes []SeatProgram `json:"nodes,omitempty"`
}

// SeatProgram compares the program of a seat with the features in use.
type SeatProgram struct {
	ID      string   `json:"node_id"`
	Version string   `json:"version"`
	Lacks   []string `json:"lacks,omitempty"`
}
