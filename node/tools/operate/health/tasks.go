// tasks.go says who must do what, by the records of the organisations.

package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/organisation"
	"concordat/governance/organisation/owners"
	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/cluster/boot"
	"concordat/node/nodeapi"
	"concordat/node/tools/govern/consortium"
)

// Seating is the response of GET /node/network/vacant_seats.
type Seating struct {
	Seats    []VacantSeat
	Moves    []tables.OpenMove
	Reserved []string
}

// VacantSeat is a seat without a node.
type VacantSeat struct{ ID, Operator string }

// fetchRuleOperators leaves them unknown if the node does not tell, as with CCF.
func (f *Facts) fetchRuleOperators(ctx context.Context, c *client.Client) {
	rule, _ := consortium.RuleInForce(ctx, c, "set_node_replacement")
	operators, _ := rule["operators"].([]any)
	for _, id := range operators {
		f.RuleOperators = append(f.RuleOperators, fmt.Sprint(id))
	}
}

// Owners returns whose nodes the service has.
func (f *Facts) Owners() owners.Names {
	names := owners.Of(f.Organisations).AddFormer(f.Consortium.Former)
	for _, n := range f.Nodes {
		names.Add(n.ID, n.Operator)
	}
	return names
}

// nameOwners comes after all lines are written.
func (s *Summary) nameOwners(f *Facts) {
	names := f.Owners()
	for _, line := range []*string{
		&s.Service, &s.Problem, &s.Nodes, &s.PowerCut, &s.Certificates, &s.SetAside, &s.Time,
	} {
		*line = names.Label(*line)
	}
	for _, lines := range [][]string{s.Repairs, s.Conditions, s.Tasks} {
		for i := range lines {
			lines[i] = names.Label(lines[i])
		}
	}
}

// describeSilent returns "bob's node is silent" if that is the only one, and else counts them.
func describeSilent(f *Facts, count int) string {
	if count > 1 {
		return fmt.Sprintf("%d nodes are silent", count)
	}
	for _, p := range f.Progress {
		if name := f.Owners()[p.ID]; name != "" && p.Status == tables.NodeTrusted && !p.IsAlive() {
			return name + "'s node is silent"
		}
	}
	return "1 node is silent"
}

func (s *Summary) addTask(format string, args ...any) {
	if task := fmt.Sprintf(format, args...); !slices.Contains(s.Tasks, task) {
		s.Tasks = append(s.Tasks, task)
	}
}

// listTasks changes no exit code: the service works in each of these states.
func (s *Summary) listTasks(f *Facts) {
	if !f.isServing() || len(f.Progress) == 0 {
		return
	}
	s.listStrayNodes(f)
	for _, m := range f.Seating.Moves {
		s.listMove(f, &m)
	}
	for _, o := range f.Organisations {
		if o.Recorded {
			s.listOwnTask(f, &o)
		}
	}
}

// findWaiting returns an operator's node that runs and asks to join, or nil.
func (f *Facts) findWaiting(operator string) *nodeapi.Progress {
	for i, p := range f.Progress {
		isOwn := func(n client.NodeInfo) bool { return n.ID == p.ID && n.Operator == operator }
		if operator != "" && p.Status == tables.NodePending && p.IsAlive() &&
			slices.ContainsFunc(f.Nodes, isOwn) {
			return &f.Progress[i]
		}
	}
	return nil
}

// findStarting returns what a node at an organisation's address says while it boots, or nil. The
// primary does not hear of a node that reads its disk or fetches the ledger.
func (f *Facts) findStarting(o *organisation.Organisation) *Seat {
	for _, n := range f.Nodes {
		isOwn := func(own organisation.Node) bool { return own.ID == n.ID }
		if !slices.ContainsFunc(o.Nodes, isOwn) && (n.Operator == "" || n.Operator != o.OperatorID) {
			continue
		}
		for _, published := range n.Interfaces {
			if i := slices.IndexFunc(f.Seats, func(s Seat) bool {
				return s.Address == published.Address && startPhases[s.Phase] != ""
			}); i >= 0 {
				return &f.Seats[i]
			}
		}
	}
	return nil
}

// startPhases are the phases of a boot that lead into a running service.
var startPhases = map[boot.Phase]string{
	boot.Reading: "it reads its disk", boot.Waiting: "it looks for the service",
	boot.Joining: "it asks to join, or fetches the ledger",
}

// describeStart says that a node needs time only if it makes progress. Beside a service that works,
// a node waits only for what it cannot bring about itself.
func describeStart(s *Seat) string {
	switch {
	case s.Stuck:
		return "but its disk hangs: its operator has to check that disk, and restart the node"
	case !s.Idle && (s.Phase != boot.Waiting || s.WaitingFor == ""):
		return "and needs time: " + startPhases[s.Phase]
	}
	text := "but gets no further, because " + quote(s.WaitingFor) +
		". If that lasts, its operator runs `concordat doctor --config node/config.json`"
	if s.Phase == boot.Waiting && s.Floor.IsZero() { // it has no ledger that it could use
		text += "; and if that finds nothing, moves node/ aside and runs `concordat join URL`, or for a pod `concordat kubernetes export`"
	}
	return text
}

func describeWaiting(p *nodeapi.Progress) string {
	if p.WaitsBecause == "" {
		return "node " + shortIDs([]string{p.ID}) +
			" asks to join: if it gets no seat within a minute, members vote on the proposal that the node wrote to node/join_proposal.json in its operator's folder"
	}
	return "node " + shortIDs([]string{p.ID}) + " gets no seat, because " + quote(p.WaitsBecause)
}

func (s *Summary) listMove(f *Facts, m *tables.OpenMove) {
	who := cmp.Or(f.Owners()[m.Operator], "operator "+shortIDs([]string{m.Operator}))
	s.report(Notice, who+" has yet to finish a move")
	if f.Export != nil && !f.Export.IsOfPods && f.isOwnMove(*m) {
		return // judgeExport has its task
	}
	s.addTask("%s has to finish the move from %s to %s: stop the node, and run `concordat up` at the new address; or give the move up with `concordat node move --cancel`", who, quote(m.From), quote(m.Address))
	if p := f.findWaiting(m.Operator); p != nil && p.WaitsBecause != "" {
		s.addTask("%s", describeWaiting(p))
	}
}

// listOwnTask adds the next step of an organisation that does not take its full part.
func (s *Summary) listOwnTask(f *Facts, o *organisation.Organisation) {
	isMoving := slices.ContainsFunc(f.Seating.Moves,
		func(m tables.OpenMove) bool { return m.Operator == o.OperatorID })
	isVacant := slices.ContainsFunc(f.Seating.Seats,
		func(v VacantSeat) bool { return v.Operator != "" && v.Operator == o.OperatorID })
	isSilent := slices.ContainsFunc(f.Progress, func(p nodeapi.Progress) bool {
		return !p.IsAlive() &&
			slices.Contains(o.Nodes,
				organisation.Node{ID: p.ID, Status: string(tables.NodeTrusted)})
	})
	isAwaited := o.Reserved && !slices.ContainsFunc(o.Nodes,
		func(n organisation.Node) bool { return n.Status == string(tables.NodeTrusted) })
	if !o.Active || isAwaited {
		s.report(Notice, o.Name+" has yet to start")
	}
	switch waiting, starting := f.findWaiting(o.OperatorID), f.findStarting(o); {
	case !o.Active && isAwaited:
		s.addTask("%s is admitted, and has to run `concordat join URL` and `concordat up`; or members undo the admission with `concordat gov expel %[1]s`", o.Name)
	case !o.Active:
		s.addTask("%s has to become active: `concordat gov activate`", o.Name)
	case isMoving:
	case slices.ContainsFunc(s.Stuck, func(found Finding) bool {
		return found.Owner == o.Name && found.Part != partAddress
	}): // its node runs, and judgeProgress has its task
	case waiting != nil:
		s.addTask("%s", describeWaiting(waiting))
	case (isAwaited || isVacant || isSilent) && starting != nil:
		s.addTask("(unverified) %s's node runs, %s", o.Name, describeStart(starting))
	case (isAwaited || isVacant || isSilent) && f.Export != nil && o.MemberID == f.MemberID:
		s.addTask("%s has to start its node; if that has lost its disk, run `%s`, and the lines that it prints", o.Name, f.Export.Command)
	case isAwaited || isVacant || isSilent:
		s.addTask("%s has to start its node: `concordat up`", o.Name)
	}
}

// listStrayNodes finds the trusted nodes that no record or no rule covers.
func (s *Summary) listStrayNodes(f *Facts) {
	var unrecorded []string
	for _, o := range f.Organisations {
		if !o.Recorded {
			unrecorded = append(unrecorded, f.Organisations.MemberLabel(o.MemberID))
		}
	}
	for _, n := range f.Nodes {
		node := "node " + shortIDs([]string{n.ID})
		isStray := n.Operator != "" && len(f.Organisations) > 0 && !slices.ContainsFunc(
			f.Organisations,
			func(o organisation.Organisation) bool { return o.OperatorID == n.Operator })
		switch {
		case n.Status != string(tables.NodeTrusted):
			continue
		case isStray && len(unrecorded) == 0:
			s.report(Notice, "a node belongs to no member")
			s.addTask("%s belongs to no member, and gets every ledger secret: if its member has left, members vote `concordat gov new remove_node --node %.8s`", node, quote(n.ID))
		case isStray:
			s.addTask("a member has to propose `concordat gov record`: the ledger does not say which nodes belong to %s", quote(strings.Join(unrecorded, ", ")))
		}
		if len(f.RuleOperators) > 0 && n.Operator != "" && !slices.Contains(f.RuleOperators, n.Operator) {
			s.report(Notice, node+" would get no seat after a restart")
			s.addTask("each restart of %s needs a vote, unless members add its operator to the replacement rule: `concordat gov new set_node_replacement --with %s`", node, quote(n.Operator))
		}
	}
}
