package health

import (
	"testing"

	"concordat/node/serve/scheduler"
	"concordat/tests/fixture"
)

func TestJudgeTimeAndJobs(t *testing.T) {
	type jobs = scheduler.JobsReport
	for want, report := range map[string]scheduler.Report{
		"": {Jobs: jobs{OverdueSeconds: maxOverdueSeconds}, Nodes: []scheduler.Reading{{}}},

		"5 minutes late":                     {Jobs: jobs{OverdueSeconds: maxOverdueSeconds + 1}},
		"2 hours behind the clock of node":   {Nodes: []scheduler.Reading{{DriftSeconds: -7200}}},
		"2 hours ahead of the clock of node": {Nodes: []scheduler.Reading{{DriftSeconds: 7200}}},
		"1 job fails at an endpoint that was removed (/app/cutoff)": {Jobs: jobs{
			Failing: 1, FailingRoutes: []string{scheduler.RemovedRoute},
			RemovedRoutes: []string{"/app/cutoff"},
		}},
		"2 jobs fail at /app/a, an endpoint that was removed": {
			Jobs: jobs{Failing: 2, FailingRoutes: []string{"/app/a", scheduler.RemovedRoute}},
		},
	} {
		s := new(Summary)
		s.judgeTime(&Facts{Time: report})
		s.judgeJobs(&report.Jobs)
		fixture.Contains(t, s.Time+s.Jobs, want)
		fixture.Equal(t, s.Severity == None, want == "", want)
	}
}
