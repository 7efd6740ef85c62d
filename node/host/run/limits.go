// limits.go fits a node into the limits of its process.

package run

import (
	"errors"
	"log/slog"
	"os"
	goruntime "runtime"

	"concordat/js-apps/runtime"
	"concordat/js-apps/runtime/region"
	"concordat/node/host/config"
	"concordat/node/host/oslimits"
)

// FitLimits returns the plan for a node with a configuration, if it ran in this process.
func FitLimits(c *config.Node) oslimits.Plan {
	needs := oslimits.Needs{
		InterpreterSpace: region.ReservedBytes(), Cores: int64(goruntime.GOMAXPROCS(0)),
		GovernanceInterpreters: runtime.KeptForGovernance,
	}
	for _, i := range c.Network.RPC {
		sessions := uint64(config.DefaultHardCap)
		if i.HardCap != nil {
			sessions = *i.HardCap
		}
		needs.Sessions = append(needs.Sessions, int64(sessions)) // the configuration bounds it
	}
	return oslimits.Read(os.DirFS("/")).Fit(needs)
}

// applyLimits refuses limits within which a node would be worse than none.
func applyLimits(c *config.Node, log *slog.Logger) (oslimits.Plan, error) {
	plan := FitLimits(c)
	for _, s := range plan.Shortages {
		if s.IsFatal {
			return plan, errors.New(s.Message)
		}
		log.Warn(s.Message)
	}
	region.SetLimit(plan.Interpreters)
	return plan, nil
}
