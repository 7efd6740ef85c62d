// health.go shows which part of a node is stuck, and how long commits take.

package operator

import (
	"time"

	"concordat/consensus/core"
	"concordat/consensus/wellness"
	"concordat/node/host/config"
	"concordat/node/nodeapi"
	"concordat/node/serve/http/frontend"
)

// Health is a node's judgement of itself. It is zero while the node has no ledger.
type Health struct {
	wellness.Report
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

func viewReport(r wellness.Report) nodeapi.Report {
	view := nodeapi.Report{
		HarmfulKeys: config.ServiceKeys(r.StrictLimits), Opposed: r.Opposed, Probation: r.Probation,
		Standby: r.Standby,
	}
	if s := r.Stall; !s.IsZero() {
		view.Stalled = &nodeapi.Stall{
			AgeMillis: s.Age.Milliseconds(), Disables: s.Disables(), Part: s.Part.String(),
		}
	}
	return view
}

var (
	conditionsSchema = list(object(schemaMembers{"code": text, "problem": text, "remedy": text}))
	stallSchema      = object(schemaMembers{"age_ms": count, "disables": flag, "part": text})
	selfReportSchema = object(schemaMembers{
		"node_id": hash, "probation?": flag, "stalled?": stallSchema, "standby?": flag,
		"unconfined_engine?": flag, "harmful_keys?": list(text), "opposed?": flag,
		"conditions?": conditionsSchema,
	})
)

// getHealth needs no other node and no disk, so a sick node can still respond.
func (h *handlers) getHealth(c *frontend.Context) error {
	r := nodeapi.SelfReport{
		ID: h.Node.ID(), Report: viewReport(h.Node.Health().Report),
		UnconfinedEngine: h.UnconfinedEngine,
	}
	r.Conditions = h.Conditions.Current()
	return c.JSON(r)
}
