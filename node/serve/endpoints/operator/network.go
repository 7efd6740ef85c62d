package operator

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"concordat/governance"
	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/nodeapi"
	"concordat/node/serve/http/frontend"
)

func (h *handlers) networkEndpoints() []frontend.Endpoint {
	return []frontend.Endpoint{
		getEndpoint("/network", frontend.ForwardSometimes, frontend.ReadOnly, h.getNetwork),
		getEndpoint("/network/nodes", frontend.ForwardSometimes, frontend.ReadOnly, h.getNodes),
		getEndpoint("/network/nodes/{node_id}", frontend.ForwardSometimes, frontend.ReadOnly,
			h.getNode),
		getEndpoint("/network/nodes/self", frontend.ForwardNever, frontend.ReadOnly, h.getSelf),
		getEndpoint("/network/nodes/primary", frontend.ForwardSometimes,
			frontend.ReadOnly, h.getPrimaryNode),
		getEndpoint("/network/removable_nodes", frontend.ForwardSometimes,
			frontend.ReadOnly, h.getRemovable),
		getEndpoint("/network/vacant_seats", frontend.ForwardSometimes,
			frontend.ReadOnly, h.getVacantSeats),
		getEndpoint("/network/upgrade", frontend.ForwardNever, frontend.ReadOnly, h.getUpgrade),
		getEndpoint("/network/storage", frontend.ForwardNever, frontend.NoTx, h.getStorage),
		getEndpoint("/keyring", frontend.ForwardNever, frontend.NoTx, h.getKeyring),
		getEndpoint("/time", frontend.ForwardNever, frontend.ReadOnly, h.Time),
		{Verb: http.MethodDelete, Path: "/network/nodes/{node_id}", Handler: h.deleteNode, Doc: &frontend.Doc{}},
	}
}

// nodeInfo is a node as clients see it.
type nodeInfo struct {
	LastWritten ledger.Seqno              `json:"last_written"`
	Data        jsondoc.Opaque            `json:"node_data"`
	ID          string                    `json:"node_id"`
	Primary     bool                      `json:"primary"`
	Interfaces  map[string]jsondoc.Opaque `json:"rpc_interfaces"`
	Status      tables.NodeStatus         `json:"status"`
	// Warning is beyond CCF. It is absent while the node's certificate is in order.
	Warning *certs.Warning `json:"certificate_warning,omitempty"`
}

// networkInfo is the response of /node/network, with null where CCF has it.
type networkInfo struct {
	Created *string      `json:"current_service_create_txid"`
	View    *ledger.View `json:"current_view"`
	Primary *string      `json:"primary_id"`
	nodeapi.Network
	// Lineage is beyond CCF. It is present until a node that joins or recovers is open.
	Lineage *lineage.Known `json:"lineage,omitempty"`
	// Veto is beyond CCF. It is present while this node stops a recovery without members.
	Veto *boot.ShownVeto `json:"self_healing,omitempty"`
}

// readRenewalStatus returns nil if members allow none.
func readRenewalStatus(tx *kv.Tx) (*nodeapi.Renewal, error) {
	rule, ruled, err := tables.RenewingCerts.Get(tx)
	if err != nil || !ruled {
		return nil, err
	}
	newest, ever, err := tables.Renewed.Get(tx)
	if err != nil || !ever {
		return &nodeapi.Renewal{RenewalRule: rule}, err
	}
	return &nodeapi.Renewal{RenewalRule: rule, Newest: &newest}, nil
}

// ReadReplacements returns nil if members allow none.
func ReadReplacements(tx *kv.Tx) (*nodeapi.Replacements, error) {
	rule, ruled, err := tables.ReplacingNodes.Get(tx)
	if err != nil || !ruled {
		return nil, err
	}
	newest, ever, err := tables.Replaced.Get(tx)
	if err != nil {
		return nil, err
	}
	r := &nodeapi.Replacements{Left: rule.Uses}
	if ever {
		r.Newest = &newest
	}
	since, _ := tx.Map(tables.NodesReplacement).Version(tables.Z8)
	if ever && newest.Rule == since {
		r.Used = newest.Used
		r.Left -= min(newest.Used, rule.Uses)
	}
	return r, nil
}

func (h *handlers) getNetwork(c *frontend.Context) error {
	row, ok, err := readCell(c, tables.Service)
	if err != nil || !ok {
		return orNotFound(err, "Service state not available.")
	}
	info := networkInfo{
		Network: nodeapi.Network{Cert: row.Cert, Data: row.ServiceData, Status: row.Status},
		Lineage: h.Node.Lineage(), Veto: h.Node.ShownVeto(),
	}
	if info.Approval, err = readApprovalStatus(c); err != nil {
		return err
	}
	if info.Replacements, err = ReadReplacements(c.Tx()); err != nil {
		return err
	}
	if info.Renewal, err = readRenewalStatus(c.Tx()); err != nil {
		return err
	}
	if err := info.readAuthority(c.Tx(), h.Now()); err != nil {
		return err
	}
	if row.CurrentServiceCreateTxID != "" {
		info.Created = &row.CurrentServiceCreateTxID
	}
	if row.RecoveryCount != nil {
		info.Recoveries = *row.RecoveryCount
	}
	if c.Ledger() != nil {
		if view := h.Node.Standing().View; view != 0 {
			info.View = &view
		}
		if id, known := h.Node.PrimaryID(); known {
			info.Primary, info.LacksQuorum = &id, h.Node.Health().LacksQuorum
		}
	}
	return c.JSON(info)
}

// readAuthority adds the certificates of the authority. In a recovery, and after one without
// members, the certified key is that of an earlier service.
func (info *networkInfo) readAuthority(tx *kv.Tx, now time.Time) error {
	row, ok, err := tables.Authority.Get(tx)
	if err != nil || !ok {
		return err
	}
	info.Authority, info.Endorsement = row.Trusted(now), info.ifOfService(row.ServiceCert)
	if former := row.Overlap(now); former != nil {
		info.Announced = &nodeapi.AnnouncedAuthority{
			Cert: row.Cert, Endorsement: info.Endorsement,
			Until: former.Until.Time().UTC().Truncate(time.Second),
		}
		info.Endorsement = info.ifOfService(former.ServiceCert)
	}
	return nil
}

// ifOfService returns an endorsement if it is for the present key, and otherwise "".
func (info *networkInfo) ifOfService(endorsement string) string {
	certified, errCertified := keys.ParseCertPEM([]byte(endorsement))
	service, errService := keys.ParseCertPEM([]byte(info.Cert))
	if errCertified != nil || errService != nil ||
		keys.CertKeyID(certified) != keys.CertKeyID(service) {
		return ""
	}
	return endorsement
}

// readCell reads a table with one row. There is no row before the node has a ledger.
func readCell[V any](c *frontend.Context, t tables.Cell[V]) (row V, ok bool, err error) {
	if c.Tx() == nil {
		return row, false, nil
	}
	return t.Get(c.Tx())
}

// readNodeRow does the same for the row of a node.
func readNodeRow(c *frontend.Context, id string) (row tables.NodeInfo, ok bool, err error) {
	if c.Tx() == nil {
		return row, false, nil
	}
	return tables.Nodes.Get(c.Tx(), id)
}

func orNotFound(err error, message string) error {
	if err != nil {
		return err
	}
	return notFound(message)
}

func (h *handlers) viewNode(c *frontend.Context, id string, row *tables.NodeInfo) nodeInfo {
	written, _ := c.Tx().Map(tables.NodesInfo).Version([]byte(id))
	interfaces := row.RPCInterfaces
	if interfaces == nil {
		interfaces = map[string]jsondoc.Opaque{}
	}
	return nodeInfo{
		LastWritten: written, Data: row.NodeData, ID: id, Primary: h.isPrimary(c, id),
		Interfaces: interfaces, Status: row.Status,
		Warning: certs.CheckNode(c.Tx(), id, row.Status, h.Now()),
	}
}

func (h *handlers) isPrimary(c *frontend.Context, id string) bool {
	primary, known := h.Node.PrimaryID()
	return known && id == primary && c.Ledger() != nil
}

func eachNode(c *frontend.Context, f func(id string, row *tables.NodeInfo)) error {
	if c.Tx() == nil {
		return nil
	}
	return tables.Nodes.Each(c.Tx(), func(id string, row tables.NodeInfo) bool {
		f(id, &row)
		return true
	})
}

var nodeStates = []tables.NodeStatus{tables.NodePending, tables.NodeTrusted, tables.NodeRetired}

func (h *handlers) getNodes(c *frontend.Context) error {
	host, byHost := c.Query.Lookup("host")
	port, byPort := c.Query.Lookup("port")
	status, byStatus := c.Query.Lookup("status")
	if byStatus && !slices.Contains(nodeStates, tables.NodeStatus(status)) {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidQueryParameterValue,
			"Query parameter '%s' is not a valid node status", status)
	}
	nodes := []nodeInfo{}
	err := eachNode(c, func(id string, row *tables.NodeInfo) {
		if (!byStatus || string(row.Status) == status) &&
			matchesPublishedAddress(row, host, byHost, port, byPort) {
			nodes = append(nodes, h.viewNode(c, id, row))
		}
	})
	if err != nil {
		return err
	}
	return c.JSON(map[string]any{"nodes": nodes})
}

// matchesPublishedAddress reports whether one interface has the requested published address. It is
// false for a node without interfaces.
func matchesPublishedAddress(row *tables.NodeInfo, host string, byHost bool, port string,
	byPort bool) bool {
	for _, raw := range row.RPCInterfaces {
		var i tables.Interface
		if jsondoc.Unmarshal(raw, &i) != nil {
			continue
		}
		if i.PublishedAddress == "" {
			i.PublishedAddress = i.BindAddress
		}
		at := strings.LastIndexByte(i.PublishedAddress, ':')
		if at < 0 {
			continue
		}
		if (!byHost || i.PublishedAddress[:at] == host) &&
			(!byPort || i.PublishedAddress[at+1:] == port) {
			return true
		}
	}
	return false
}

func (h *handlers) respondWithNode(c *frontend.Context, id string) error {
	row, ok, err := readNodeRow(c, id)
	if err != nil || !ok {
		return orNotFound(err, "Node not found")
	}
	return c.JSON(h.viewNode(c, id, &row))
}

func (h *handlers) getNode(c *frontend.Context) error {
	return h.respondWithNode(c, c.Param("node_id"))
}

// getSelf answers from the configuration until the node is on the ledger.
func (h *handlers) getSelf(c *frontend.Context) error {
	id := h.Node.ID()
	row, ok, err := readNodeRow(c, id)
	switch {
	case err != nil:
		return err
	case ok:
		return c.JSON(h.viewNode(c, id, &row))
	}
	row = h.Node.OwnNodeInfo()
	return c.JSON(nodeInfo{
		Data: row.NodeData, ID: id, Interfaces: row.RPCInterfaces, Status: tables.NodePending,
	})
}

func (h *handlers) getPrimaryNode(c *frontend.Context) error {
	if c.Ledger() == nil {
		return notFound("No configured consensus")
	}
	id, known := h.Node.PrimaryID()
	if !known {
		return internalError("Primary unknown")
	}
	return h.respondWithNode(c, id)
}

// committedSeqno returns the newest committed seqno. Call it before the transaction begins: see
// membership.IsRowCommitted.
func committedSeqno(c *frontend.Context) ledger.Seqno {
	if l := c.Ledger(); l != nil {
		return l.Committed().Seqno
	}
	return 0
}

// getRemovable lists nodes whose retirement is complete, unless they may have the only copy of a
// part of the ledger, or of a model.
func (h *handlers) getRemovable(c *frontend.Context) error {
	final := committedSeqno(c)
	nodes := []nodeInfo{}
	err := eachNode(c, func(id string, row *tables.NodeInfo) {
		if membership.Removable(c.Tx(), id, row, final) {
			info := h.viewNode(c, id, row)
			info.Primary = false
			nodes = append(nodes, info)
		}
	})
	if err != nil {
		return err
	}
	if len(nodes) > 0 && len(h.Node.NodesStillCopying(c.Ctx)) > 0 {
		nodes = nodes[:0]
	}
	return c.JSON(map[string]any{"nodes": nodes})
}

func (h *handlers) deleteNode(c *frontend.Context) error {
	final := committedSeqno(c)
	id := c.Param("node_id")
	row, ok, err := readNodeRow(c, id)
	if err != nil || !ok {
		return orNotFound(err, "No such node")
	}
	if !membership.Removable(c.Tx(), id, &row, final) || len(h.Node.NodesStillCopying(c.Ctx)) > 0 {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeNodeNotRetiredCommitted,
			"Node is not completely retired")
	}
	service, _, err := tables.Service.Get(c.Tx())
	if err != nil {
		return err
	}
	if (service.Status == tables.ServiceRecovering || service.Status == tables.ServiceWaiting) &&
		isRetiredFromThisService(c.Tx(), id, &row) {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeNodeNotRetiredCommitted,
			"Node has the secrets of this recovery, and members who submit shares must see what code it ran: delete it once the service is open")
	}
	if err := governance.RemoveRetiredNode(c.Tx(), id, &row); err != nil {
		return err
	}
	return c.JSON(true)
}

func (h *handlers) getExpiry(c *frontend.Context) error {
	warnings := append([]certs.Warning{}, h.Node.CertificateWarnings()...)
	return c.JSON(map[string]any{"warnings": warnings})
}
