package health

import (
	"concordat/governance/tables"
)

// judgeConditions repeats why trusted nodes turn work away. It knows no code, so it also judges
// those of a newer release.
func (s *Summary) judgeConditions(f *Facts) {
	if s.ServiceStatus != tables.ServiceOpen {
		return // the line about the service says why users wait
	}
	for _, p := range f.Progress {
		if p.Status != tables.NodeTrusted {
			continue
		}
		conditions := p.Conditions
		for _, own := range f.SelfReports {
			if own.ID == p.ID && p.ID != f.Commits.Primary {
				conditions = own.Conditions
			}
		}
		for _, c := range conditions {
			problem := "node " + shortIDs([]string{p.ID}) + " " + quote(c.Problem)
			s.report(NotReady, problem)
			s.Conditions = append(s.Conditions, problem+": "+quote(c.Remedy))
		}
	}
}
