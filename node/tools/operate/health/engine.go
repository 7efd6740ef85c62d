package health

import (
	"slices"

	"concordat/ledger/base/escape"
)

// noteEngines names the nodes whose JavaScript engine is not confined. That is a fact and no
// problem, since only the virtual platform runs them.
func (s *Summary) noteEngines(f *Facts) {
	var ids []string
	for _, report := range f.SelfReports {
		if report.UnconfinedEngine {
			ids = append(ids, report.ID)
		}
	}
	slices.Sort(ids)
	if ids = slices.Compact(ids); len(ids) > 0 {
		s.Engine = "the plain JavaScript engine, which is unconfined, runs on " +
			escape.Plural(len(ids), "node", "nodes") + ": " + shortIDs(ids) +
			"; a bug in that engine could let a script reach the node's keys"
	}
}
