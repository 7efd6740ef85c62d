package alert

import (
	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// consent is what a member has agreed to. It raises no alert.
type consent struct {
	tx *kv.Tx
	// decisions are the entries that accepted a proposal with the member's yes, with its id.
	decisions map[ledger.Seqno]string
	operator  string // of the member's organisation, "" for none
}

// AddConsent notes the code and the terms for joining that a member has agreed to. operator is that
// of the member's organisation, from its own files: a majority can change the ledger's record.
func (s *Observation) AddConsent(tx *kv.Tx, member, operator string, evidence []Evidence) {
	c := readConsent(tx, member, operator)
	s.agreed = Nodes{map[string]string{}, map[string]string{}, map[string]uint64{}}
	for _, e := range evidence {
		if c.coversCode(&e) {
			s.agreed.Code[e.code()] = e.Node
		}
	}
	s.agreed.addJoinPolicy(tx,
		func(table, key string) bool { return c.proposalOf(table, key) != "" })
}

// isAgreed reports whether an alert is about what the member has agreed to.
func (s *Observation) isAgreed(a Alert) bool {
	_, isFloor := s.agreed.Floors[a.Subject]
	return a.Kind == Code && s.agreed.Code[a.Subject] != "" ||
		a.Kind == Weaker && (isFloor || s.agreed.Flaws[a.Subject] != "")
}

func readConsent(tx *kv.Tx, member, operator string) *consent {
	c := &consent{tx, map[ledger.Seqno]string{}, operator}
	tables.ProposalsInfo.EachReadable(tx, func(id string, p tables.ProposalInfo) {
		if p.State == tables.Accepted && p.FinalVotes[member] {
			at, _ := tx.Map(tables.ProposalsInfoTable).Version([]byte(id))
			c.decisions[at] = id
		}
	})
	return c
}

// proposalOf returns the proposal that wrote a row, if the member voted for it, or "".
func (c *consent) proposalOf(table, key string) string {
	at, found := c.tx.Map(table).Version([]byte(key))
	if !found {
		return ""
	}
	return c.decisions[at]
}

// coversCode reports whether the member voted for a node's code or for the node, or runs it. The
// last is for a member whose ballot the majority did not wait for.
func (c *consent) coversCode(e *Evidence) bool {
	row, _, _ := tables.Nodes.Get(c.tx, e.Node)
	isOwn := c.operator != "" && row.Operator == c.operator && row.Status == tables.NodeTrusted
	return isOwn || c.listedCode(e) || c.trustedNode(e.Node)
}

// listedCode reports whether the member voted for each part of a code that the service was not
// founded with, and for at least one.
func (c *consent) listedCode(e *Evidence) (voted bool) {
	measurements, hostData := e.Format.CodeTables()
	for table, key := range map[string]string{measurements: e.Measurement, hostData: e.HostData} {
		if table == "" {
			continue
		}
		at, found := c.tx.Map(table).Version([]byte(key))
		isEndorsed := !found && table == tables.NodesSNPMeasurements &&
			len(tables.Bytes(tables.SNPUVM).Keys(c.tx)) > 0
		switch {
		case c.proposalOf(table, key) != "":
			voted = true
		case at != 1 && !isEndorsed:
			return false
		}
	}
	return voted
}

func (c *consent) trustedNode(id string) bool {
	text, _ := tables.Proposals.Get(c.tx, c.proposalOf(tables.NodesInfo, id))
	p, _ := action.ParseProposal(text) // no text has no actions
	for _, a := range p.Actions {
		name, _ := a.Name()
		node, _ := a.Args().Get("node_id").Str()
		if name == "transition_node_to_trusted" && action.PlainID(node) == id {
			return true
		}
	}
	return false
}
