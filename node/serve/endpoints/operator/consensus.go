package operator

import (
	"net/http"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/cluster/membership"
	"concordat/node/nodeapi"
	"concordat/node/serve/http/frontend"
)

func (h *handlers) consensusEndpoints() []frontend.Endpoint {
	never, noTx := frontend.ForwardNever, frontend.NoTx
	return []frontend.Endpoint{
		getEndpoint("/primary", never, noTx, h.getPrimary),
		{Verb: http.MethodHead, Path: "/primary", Mode: noTx, Forwarding: never, Handler: h.headPrimary, Doc: &frontend.Doc{}},
		getEndpoint("/backup", never, noTx, h.getBackup),
		getEndpoint("/config", never, noTx, h.getConfig),
		getEndpoint("/consensus", never, noTx, h.getConsensus),
		// Beyond CCF.
		{
			Verb: http.MethodGet, Path: "/health", Mode: noTx, Forwarding: never,
			OutlastsView: true, Handler: h.getHealth,
		},
		{
			Verb: http.MethodPost, Path: "/health:probe", Mode: noTx, Forwarding: never,
			OutlastsView: true, Handler: h.runProbe,
		},
		// Beyond CCF. Only the primary knows the progress of the others.
		{
			Verb: http.MethodGet, Path: "/network/lag", Mode: frontend.ReadOnly,
			Forwarding: frontend.ForwardAlways,
			Redirect:   frontend.RedirectToPrimary, Handler: h.getLag, Doc: &frontend.Doc{},
		},
		// Beyond CCF. Only the primary watches all certificates.
		{
			Verb: http.MethodGet, Path: "/network/expiry", Mode: noTx,
			Forwarding: frontend.ForwardAlways,
			Redirect:   frontend.RedirectToPrimary, Handler: h.getExpiry, Doc: &frontend.Doc{},
		},
	}
}

func canReplicate(c *frontend.Context) bool {
	l := c.Ledger()
	return l != nil && l.CanReplicate()
}

func (h *handlers) getPrimary(c *frontend.Context) error {
	if !canReplicate(c) {
		return notFound("Node is not primary")
	}
	return c.Raw(http.StatusOK, "", nil)
}

func (h *handlers) headPrimary(c *frontend.Context) error {
	if canReplicate(c) {
		return c.Raw(http.StatusOK, "", nil)
	}
	address, err := h.primaryAddress(c)
	if err != nil {
		return err
	}
	c.Resp.Set("location", "https://"+address+"/node/primary")
	return c.Raw(http.StatusPermanentRedirect, "", nil)
}

// primaryAddress returns the primary's published address for the interface that the request came in
// on.
func (h *handlers) primaryAddress(c *frontend.Context) (string, error) {
	if _, known := h.Node.PrimaryID(); !known {
		return "", internalError("Primary unknown")
	}
	address, ok := h.Node.Primary(c.Session.Interface.Name)
	if !ok {
		return "", internalError("The primary has no interface " + c.Session.Interface.Name +
			": call it on another one.")
	}
	return address, nil
}

func (h *handlers) getBackup(c *frontend.Context) error {
	if canReplicate(c) || h.Node.IsRetired() {
		return notFound("Node is not backup")
	}
	return c.Raw(http.StatusOK, "", nil)
}

type nodeAddress struct {
	Address string `json:"address"`
}

// loadNodeList reads the rows of the nodes outside the request's transaction, since the response of
// a command names no transaction.
func (h *handlers) loadNodeList(c *frontend.Context) *membership.List {
	tx := c.Ledger().Begin()
	defer tx.Release()
	return h.roster.At(tx)
}

// nodeAddresses returns the node-to-node addresses of the nodes with these ids.
func (h *handlers) nodeAddresses(list *membership.List, ids []string) map[string]nodeAddress {
	m := map[string]nodeAddress{}
	for _, id := range ids {
		m[id] = nodeAddress{}
		if id == h.Node.ID() {
			m[id] = nodeAddress{h.Node.NodeAddress()}
		} else if n, ok := list.ByID(id); ok {
			m[id] = nodeAddress{n.Address}
		}
	}
	return m
}

func (h *handlers) getConfig(c *frontend.Context) error {
	if c.Ledger() == nil {
		return notFound("No configured consensus")
	}
	return c.JSON(h.nodeAddresses(h.loadNodeList(c), h.Node.Standing().Voters))
}

// voterConfig is one group of voters in force.
type voterConfig struct {
	Seqno ledger.Seqno           `json:"idx"`
	Nodes map[string]nodeAddress `json:"nodes"`
	ID    ledger.Seqno           `json:"rid"`
}

// voterProgress is the progress of another voter. A backup does not know it and says 0 for both, as
// in CCF.
type voterProgress struct {
	LastReceived int64        `json:"last_received_ms"`
	Seqno        ledger.Seqno `json:"seqno"`
}

// consensusDetails is the response of /node/consensus.
type consensusDetails struct {
	Acks            map[string]voterProgress `json:"acks"`
	Configs         []voterConfig            `json:"configs"`
	View            ledger.View              `json:"current_view"`
	Leadership      membership.Leadership    `json:"leadership_state"`
	Membership      string                   `json:"membership_state"`
	Primary         *string                  `json:"primary_id"`
	Type            string                   `json:"reconfiguration_type"`
	RetirementPhase string                   `json:"retirement_phase,omitempty"`
	Ticking         bool                     `json:"ticking"`
}

func (h *handlers) getConsensus(c *frontend.Context) error {
	if c.Ledger() == nil {
		return notFound("No configured consensus")
	}
	s, list := h.Node.Standing(), h.loadNodeList(c)
	phase := h.retirementPhase(c)
	if phase == retirementCompleted || phase == retirementCommitted {
		// the change is complete; this node may have been removed before it was told
		s.Outgoing = nil
	}
	d := consensusDetails{
		Acks: h.voterProgress(&s), View: s.View, Leadership: s.Leadership, Membership: "Active",
		Type: "OneTransaction", Ticking: true, RetirementPhase: phase,
	}
	since := max(s.Since, 1)
	if len(s.Outgoing) > 0 {
		// of a time that this node may not know
		d.Configs = append(d.Configs, voterConfig{Nodes: h.nodeAddresses(list, s.Outgoing)})
	}
	d.Configs = append(d.Configs, voterConfig{since, h.nodeAddresses(list, s.Voters), since})
	if id, known := h.Node.PrimaryID(); known {
		d.Primary = &id
	}
	if phase != "" {
		d.Membership = "Retired"
	}
	return c.JSON(map[string]any{"details": d})
}

// voterProgress returns the progress of all voters but this node.
func (h *handlers) voterProgress(s *membership.ConsensusStatus) map[string]voterProgress {
	m := map[string]voterProgress{}
	for _, ids := range [][]string{s.Voters, s.Outgoing} {
		for _, id := range ids {
			if id == h.Node.ID() {
				continue
			}
			m[id] = voterProgress{}
			if p, ok := s.Peer(id); ok && s.Leadership == membership.Leader {
				m[id] = voterProgress{p.Silent.Milliseconds(), p.Seqno}
			}
		}
	}
	return m
}

// The last phases of a retirement, in CCF's words.
const (
	retirementCompleted = "Completed"
	retirementCommitted = "RetiredCommitted"
)

// retirementPhase returns the phase of this node's own retirement, as far as it knows: at some
// point the others stop sending to it.
func (h *handlers) retirementPhase(c *frontend.Context) string {
	final := committedSeqno(c)
	tx := c.Ledger().Begin()
	defer tx.Release()
	row, ok, err := tables.Nodes.Get(tx, h.Node.ID())
	if err != nil || !ok || row.Status != tables.NodeRetired {
		return ""
	}
	known := membership.IsRowCommitted(tx, h.Node.ID(), final)
	switch {
	case known && row.RetiredCommitted:
		return retirementCommitted
	case known || row.RetiredCommitted: // RetiredCommitted follows the commit of the removal
		return retirementCompleted
	}
	written, _ := tx.Map(tables.NodesInfo).Version([]byte(h.Node.ID()))
	if signed, ok := tx.Map(tables.SignaturesTable).Version(tables.Z8); ok && signed > written {
		return "Signed"
	}
	return "Ordered"
}

func (h *handlers) getLag(c *frontend.Context) error {
	l := c.Ledger()
	if l == nil {
		return notFound("No configured consensus")
	}
	committed, last := l.Committed().Seqno, l.Last().Seqno
	s, own := h.Node.Standing(), h.Node.Health()
	self := membership.PeerProgress{NodeID: h.Node.ID(), Seqno: last, Report: own.Report}
	s.Peers = slices.Concat([]membership.PeerProgress{self}, s.Peers) // Peer finds the first
	nodes := []nodeapi.Progress{}
	err := eachNode(c, func(id string, row *tables.NodeInfo) {
		if row.RetiredCommitted {
			return
		}
		one := nodeapi.Progress{ID: id, Operator: row.Operator, Status: row.Status}
		if p, ok := s.Peer(id); ok {
			behind, ms := last-min(last, p.Seqno), p.Silent.Milliseconds()
			one.Behind, one.Seqno, one.SilentMillis = &behind, &p.Seqno, &ms
			one.Stopped, one.WaitsBecause = p.Stopped, p.IneligibleReason
			one.Unreachable, one.Report = p.Unreachable, viewReport(p.Report)
		}
		if id == h.Node.ID() {
			one.Conditions = h.Conditions.Current()
		}
		nodes = append(nodes, one)
	})
	if err != nil {
		return err
	}
	return c.JSON(nodeapi.Lag{
		Appended: last, Committed: committed, Nodes: nodes, Commits: nodeapi.Commits{
			Primary: h.Node.ID(), WaitMillis: own.CommitWait.Milliseconds(),
			TimeoutMillis: own.CommitTimeout.Milliseconds(),
		},
	})
}
