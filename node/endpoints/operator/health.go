// health.go shows which part of a node is stuck, and how long commits take.

package operator

import (
	"time"

	"concordat/consensus/core"
	"concordat/consensus/health"
	"concordat/node/config"
	"concordat/node/http/frontend"
)

// Health is a node's judgement of itself. It is zero while the node has no ledger.
type Health struct {
	health.Report
	// CommitWait is how long writes wait for their commit. They are late beyond CommitTimeout.
	CommitWait, CommitTimeout time.Duration
	// LacksQuorum means that nothing can commit under the primary that the node knows.
	LacksQuorum bool
}

// lateCommitTimeouts is for how many timeouts the wait of the newest commit counts. Without an end,
// one slow write would keep an idle service from being well.
const lateCommitTimeouts = 3

// NewHealth judges commits by the oldest write that waits, and by the newest one that did. A write
// may first wait for its signature, as long as the configuration says.
func NewHealth(h core.Health, signatureDelay time.Duration) Health {
	out := Health{
		Report: h.Own, CommitWait: h.CommitWait, CommitTimeout: h.Timeout + signatureDelay,
		LacksQuorum: h.LacksQuorum,
	}
	if h.SinceLastCommit < lateCommitTimeouts*h.Timeout {
		out.CommitWait = max(h.CommitWait, h.LastCommitWait)
	}
	return out
}

// stallView is a health.Stall as clients see it.
type stallView struct {
	AgeMillis int64  `json:"age_ms"`
	Disables  bool   `json:"disables"`
	Part      string `json:"part"`
}

func viewStall(s health.Stall) *stallView {
	if s.IsZero() {
		return nil
	}
	return &stallView{s.Age.Milliseconds(), s.Disables(), s.Part.String()}
}

// reportView is a health.Report as clients see it.
type reportView struct {
	HarmfulKeys []string   `json:"harmful_keys,omitempty"`
	Opposed     bool       `json:"opposed,omitempty"`
	Probation   bool       `json:"probation,omitempty"`
	Stalled     *stallView `json:"stalled,omitempty"`
	Standby     bool       `json:"standby,omitempty"`
}

func viewReport(r health.Report) reportView {
	return reportView{
		config.ServiceKeys(r.StrictLimits), r.Opposed, r.Probation, viewStall(r.Stall), r.Standby,
	}
}

// selfReport is the response of /node/health.
type selfReport struct {
	NodeID string `json:"node_id"`
	reportView
	UnconfinedEngine bool `json:"unconfined_engine,omitempty"`
}

var (
	stallSchema      = object(schemaMembers{"age_ms": count, "disables": flag, "part": text})
	selfReportSchema = object(schemaMembers{
		"node_id": hash, "probation?": flag, "stalled?": stallSchema, "standby?": flag,
		"unconfined_engine?": flag, "harmful_keys?": list(text), "opposed?": flag,
	})
)

// getHealth needs no other node, no disk and no lock, so a sick node can still respond.
func (h *handlers) getHealth(c *frontend.Context) error {
	return c.JSON(selfReport{h.Node.ID(), viewReport(h.Node.Health().Report), h.UnconfinedEngine})
}
