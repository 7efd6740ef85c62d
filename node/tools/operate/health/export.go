// export.go says when the organisation's other machines need a new export.

package health

import (
	"slices"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/node/tools/govern/founding"
)

func (f *Facts) inForce() founding.InForce {
	s := founding.InForce{
		Authority: f.Network.LastingAuthority(), IsOverlapping: f.Network.Announced != nil,
	}
	for _, n := range f.Nodes {
		if n.Status != string(tables.NodeTrusted) {
			continue
		}
		s.NodeIDs = append(s.NodeIDs, n.ID)
		if i, ok := n.Interfaces[founding.MainInterface]; ok {
			s.URLs = append(s.URLs, "https://"+i.Address)
		}
	}
	return s
}

// describeOutdatedExport returns what the organisation's machines lack, and the remedy. Both are ""
// if they lack nothing, or if it has no export.
func describeOutdatedExport(f *Facts) (problem, remedy string) {
	e := f.Export
	if e == nil || !f.isServing() {
		return "", ""
	}
	s := f.inForce()
	lacks := e.ListLacks(s)
	if slices.ContainsFunc(f.Seating.Moves, f.isOwnMove) && !e.IsOfPods {
		lacks = append(lacks, "the address to which your node moves")
	}
	remedy = "run `" + e.Command + "`, and the lines that it prints"
	switch announced := f.Network.Announced; {
	case announced != nil && e.LacksAuthority(s):
		remedy += ", before " + announced.Until.UTC().Format(time.RFC3339)
	case len(lacks) > 0:
	case e.AwaitsInstallation(s):
		return "your node still runs with your old keys", remedy
	default:
		return "", ""
	}
	return "your last export lacks " + strings.Join(lacks, ", and "), remedy
}

func (f *Facts) isOwnMove(m tables.OpenMove) bool {
	own := f.Organisations.ByMember(f.MemberID)
	return own != nil && own.OperatorID == m.Operator
}

// judgeExport changes no exit code, since the service works meanwhile.
func (s *Summary) judgeExport(f *Facts) {
	if problem, remedy := describeOutdatedExport(f); problem != "" {
		s.report(Notice, problem)
		s.addTask("%s: %s", problem, remedy)
	}
}
