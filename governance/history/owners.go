package history

import (
	"maps"
	"slices"
	"strings"

	"concordat/governance/organisation"
	"concordat/governance/organisation/owners"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
)

// isAboutNodes reports whether a line gets names. Others may quote what somebody wrote.
func isAboutNodes(line string) bool {
	starts := []string{"node ", "seat ", "operator ", "the move of ", "a seat ", "the seat "}
	return slices.ContainsFunc(starts, func(s string) bool { return strings.HasPrefix(line, s) })
}

// nameOwners says whose nodes the event is about.
func (x *entryCheck) nameOwners() {
	ev := x.event
	if !slices.ContainsFunc(ev.Effects, isAboutNodes) {
		return
	}
	names := owners.Read(x.tx)
	var written organisation.List
	for _, r := range x.changedRows(tables.MembersInfo) {
		var m tables.MemberInfo
		_ = jsondoc.Unmarshal(r.after, &m) // absent, or reported as an effect
		written = append(written, organisation.FromMember(r.key, m.MemberData))
	}
	maps.Copy(names, owners.Of(written))
	x.noteChangedNodes(names)
	ev.Title = names.Label(ev.Title)
	for _, lines := range [][]string{ev.Effects, ev.Sentences, ev.Remarks, ev.Discrepancies} {
		for i, line := range lines {
			if own, _, _ := strings.Cut(line, ": data "); isAboutNodes(own) {
				lines[i] = names.Label(own) + line[len(own):]
			}
		}
	}
}

// noteChangedNodes adds the entry's nodes to the names, and fills in Owners and Title.
func (x *entryCheck) noteChangedNodes(names owners.Names) {
	ev := x.event
	for _, r := range x.changedRows(tables.NodesInfo) {
		var before, now tables.NodeInfo
		// absent, or reported as an effect
		_, _ = jsondoc.Unmarshal(r.before, &before), jsondoc.Unmarshal(r.after, &now)
		if r.after != nil {
			names.Add(r.key, now.Operator)
		}
		if name := names[r.key]; name != "" {
			if ev.Owners == nil {
				ev.Owners = map[string]string{}
			}
			ev.Owners[r.key] = name
		}
		switch {
		case ev.Kind != Service || before.Status == now.Status:
		case now.Status == tables.NodePending:
			ev.Title = printableLine("node " + shortID(r.key) + " asks to join")
		case now.Status == tables.NodeTrusted:
			ev.Title = printableLine("node " + shortID(r.key) + " joins")
		}
	}
}
