package founding

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
)

// record is what a ledger says about the founding of its service, up to the opening. It reads the
// entries and not the newest state, because a service forgets closed proposals.
type record struct {
	charter     *Charter
	serviceCert string // of the first entry; "" until that was read
	attempt     uint64 // see tables.FoundingAttemptTable
	opening     []byte // the text of the charter's proposal for this service

	active map[string]bool            // by the id of the member
	nodes  map[string]tables.NodeInfo // the trusted ones, by their ids
	asked  map[string]bool            // by the id of an operator: a node of it has been Pending
	// proposals are the open ones with the text of the opening, the oldest first.
	proposals []openProposal
	// authority is the certificate of the authority; "" until the service has opened.
	authority string
}

type openProposal struct {
	id      string
	ballots map[string]string
}

func newRecord(c *Charter) *record {
	return &record{
		charter: c, active: map[string]bool{}, nodes: map[string]tables.NodeInfo{},
		asked: map[string]bool{},
	}
}

func (r *record) isOpen() bool { return r.authority != "" }

// apply reads the writes of the next entry. After an error the record must not be used.
func (r *record) apply(ws ledger.WriteSet) error {
	if r.serviceCert == "" {
		if err := r.applyGenesis(ws); err != nil {
			return err
		}
	}
	members, err := decodeRows[tables.MemberInfo](ws, tables.Members.Name)
	if err != nil {
		return err
	}
	for id, m := range members {
		r.active[id] = m.Status == tables.MemberActive
	}
	if err := r.applyNodes(ws); err != nil {
		return err
	}
	accepted, err := r.applyProposals(ws)
	if err != nil {
		return err
	}
	return r.applyService(ws, accepted)
}

func (r *record) applyGenesis(ws ledger.WriteSet) error {
	service, err := decodeCell(ws, tables.Service)
	if err != nil {
		return err
	}
	if service.Cert == "" {
		return mismatch("its first entry creates no service")
	}
	if r.attempt, err = decodeCell(ws, tables.FoundingAttempt); err != nil {
		return err
	}
	r.serviceCert, r.opening = service.Cert, r.charter.openingProposal(service.Cert)
	return r.charter.checkGenesis(ws)
}

// applyNodes refuses no pending node, since anybody who runs the code can ask to join.
func (r *record) applyNodes(ws ledger.WriteSet) error {
	rows, err := decodeRows[tables.NodeInfo](ws, tables.Nodes.Name)
	if err != nil || len(rows) == 0 {
		return err
	}
	maps.Copy(r.nodes, rows)
	maps.DeleteFunc(r.nodes, func(_ string, n tables.NodeInfo) bool {
		return n.Status != tables.NodeTrusted
	})
	free := r.charter.operatorIDs()
	for _, n := range rows {
		if n.Status == tables.NodePending && slices.Contains(free, n.Operator) {
			r.asked[n.Operator] = true
		}
	}
	for id, n := range r.nodes {
		i := slices.Index(free, n.Operator)
		if i < 0 {
			return mismatch("it trusts node %.8q, which has no seat of a member's operator", id)
		}
		free = slices.Delete(free, i, i+1)
	}
	return nil
}

// applyProposals reports whether the entry accepts the opening.
func (r *record) applyProposals(ws ledger.WriteSet) (accepted bool, err error) {
	for id, text := range rawRows(ws, tables.Proposals.Name) {
		if bytes.Equal(text, r.opening) {
			r.proposals = append(r.proposals, openProposal{id: id})
		}
	}
	infos, err := decodeRows[tables.ProposalInfo](ws, tables.ProposalsInfo.Name)
	if err != nil {
		return false, err
	}
	for id, info := range infos {
		i := slices.IndexFunc(r.proposals, func(p openProposal) bool { return p.id == id })
		switch {
		case i < 0 && info.State == tables.Accepted:
			return false, mismatch("members accepted proposal %.8q, which is not its opening", id)
		case i < 0:
		case info.State == tables.Open:
			r.proposals[i].ballots = info.Ballots
		default:
			accepted = accepted || info.State == tables.Accepted
			r.proposals = slices.Delete(r.proposals, i, i+1)
		}
	}
	return accepted, nil
}

// applyService lets only the accepted opening end the status Opening.
func (r *record) applyService(ws ledger.WriteSet, accepted bool) error {
	service, err := decodeCell(ws, tables.Service)
	if err != nil {
		return err
	}
	status := cmp.Or(service.Status, tables.ServiceOpening)
	if !accepted {
		if status != tables.ServiceOpening {
			return mismatch("it became %.30q without the opening proposal", status)
		}
		return nil
	}
	authority, err := decodeCell(ws, tables.Authority)
	if err != nil {
		return err
	}
	if status != tables.ServiceOpen || authority.Cert == "" {
		return mismatch("the opening proposal did not open it with a certificate authority")
	}
	r.authority = authority.Cert
	return nil
}

// nodeOf returns the trusted node of an organisation.
func (r *record) nodeOf(id Identity) (tables.NodeInfo, bool) {
	operator := id.operatorID()
	for _, n := range r.nodes {
		if n.Operator == operator {
			return n, true
		}
	}
	return tables.NodeInfo{}, false
}

// urls returns the addresses of the trusted nodes, in the order of the cards.
func (r *record) urls() (list []string) {
	for _, card := range r.charter.Cards {
		n, _ := r.nodeOf(card.Identity)
		var i tables.Interface
		if jsondoc.Unmarshal(n.RPCInterfaces[MainInterface], &i) != nil {
			continue
		}
		if _, _, err := splitAddress(i.PublishedAddress); err == nil {
			list = append(list, "https://"+i.PublishedAddress)
		}
	}
	return list
}

// missing says for whom the opening waits, "" if all are there.
func (r *record) missing() string {
	var list []string
	for _, card := range r.charter.Cards {
		if !r.active[card.MemberID()] && card.Name == r.charter.Founder {
			list = append(list, card.Name+" to run `concordat follow`")
		} else if !r.active[card.MemberID()] {
			list = append(list, card.Name+" to run `concordat join`")
		} else if _, ok := r.nodeOf(card.Identity); !ok {
			list = append(list, r.describeMissingNode(card.Identity))
		}
	}
	return strings.Join(list, ", and ")
}

func (r *record) describeMissingNode(id Identity) string {
	if r.asked[id.operatorID()] {
		return "the node of " + id.Name + " (it is Pending: its log and `concordat status` say why)"
	}
	return "the node of " + id.Name
}

// missingVoters returns the names of the members who have no ballot in a proposal.
func (r *record) missingVoters(p openProposal) (names []string) {
	for _, card := range r.charter.Cards {
		if _, voted := p.ballots[card.MemberID()]; !voted {
			names = append(names, card.Name)
		}
	}
	return names
}
