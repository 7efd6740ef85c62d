// time.go judges the time of transactions, and the application's jobs.

package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/serve/scheduler"
)

// maxOverdueSeconds is in docs/monitoring/alerts.yaml too.
const maxOverdueSeconds = 300

func (f *Facts) fetchTime(ctx context.Context, c *client.Client) error {
	err := c.GetJSON(ctx, "/node/time", &f.Time)
	if client.NotThere(err) { // CCF's nodes lack it
		return nil
	}
	return err
}

func (s *Summary) judgeJobs(r *scheduler.JobsReport) {
	var parts []string
	if r.Failing > 0 {
		failing := escape.Plural(int(r.Failing), "job fails", "jobs fail")
		s.report(NotReady, failing)
		routes := slices.Clone(r.FailingRoutes)
		if i := slices.Index(routes, scheduler.RemovedRoute); i >= 0 {
			routes[i] = "an endpoint that was removed"
			if len(r.RemovedRoutes) > 0 {
				routes[i] += " (" + strings.Join(r.RemovedRoutes, ", ") + ")"
			}
		}
		parts = append(parts, failing+" at "+quote(strings.Join(routes, ", "))+
			": retries go on until the app answers 2xx there")
	}
	if r.OverdueSeconds > maxOverdueSeconds {
		s.report(NotReady, "jobs are late")
		parts = append(parts, "the next job is "+formatSeconds(int64(r.OverdueSeconds))+
			" late: check the primary's load, clock and version")
	}
	s.Jobs = strings.Join(parts, "; ")
}

func (s *Summary) judgeTime(f *Facts) {
	var parts []string
	for _, n := range f.Time.Nodes {
		if n.DriftSeconds == 0 {
			continue
		}
		direction := "ahead of"
		if n.DriftSeconds < 0 {
			direction = "behind"
		}
		parts = append(parts, fmt.Sprintf("%s %s the clock of node %s", formatSeconds(n.DriftSeconds),
			direction, shortIDs([]string{n.NodeID})))
	}
	if len(parts) > 0 {
		slices.Sort(parts)
		s.report(NotReady, "the time of transactions strays from a node's clock")
		s.Time = "the times of transactions are " + strings.Join(parts, ", ") +
			": have the operators check their clocks"
	}
}

// formatSeconds leaves the sign out.
func formatSeconds(seconds int64) string {
	return formatAge(time.Unix(seconds, 0).Sub(time.Unix(0, 0)).Abs())
}
