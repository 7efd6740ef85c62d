package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"concordat/governance/action"
	"concordat/governance/organisation/owners"
	"concordat/governance/tables"
	"concordat/ledger/base/silence"
	"concordat/ledger/firmware"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/storage/capacity"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/govern/roster"
	"concordat/node/tools/operate/health"
)

// nodeStatus is a node as operators see it. What is unknown is nil or "".
type nodeStatus struct {
	ID      string     `json:"id"`
	Name    string     `json:"name"` // "bob's node", or "" without a record
	Address string     `json:"address"`
	Status  string     `json:"status"`
	Primary bool       `json:"primary"`
	Expires *time.Time `json:"expires"` // its certificate

	// Alive, SilentMillis and Lag, in transactions, are the word of the primary.
	Alive        *bool   `json:"alive"`
	SilentMillis *int64  `json:"silentMillis"`
	Lag          *uint64 `json:"lag"`
	WaitsBecause string  `json:"waitsBecause"`
	// Stuck is the part that does not keep up. Standby is set if the node is not to lead.
	Stuck   string `json:"stuck"`
	Standby bool   `json:"standby"`

	Operator *participant `json:"operator"`
	Platform string       `json:"platform"`
	// FirmwareOnly means that its measurement is known not to cover the program.
	FirmwareOnly bool             `json:"firmwareOnly"`
	Version      string           `json:"version"`
	Disk         *capacity.Report `json:"disk"`
}

// nodeList has the nodes of a service: trusted ones first, each kind by address.
type nodeList struct {
	Nodes []*nodeStatus `json:"nodes"`
}

// listNodes returns what the ledger says about the nodes' addresses and certificates.
func (c *Console) listNodes(ctx context.Context) (*nodeList, error) {
	rows, err := c.Service.Machines(ctx)
	l := &nodeList{Nodes: []*nodeStatus{}}
	names := roster.FetchOwners(ctx, c.Service)
	for _, n := range rows {
		l.Nodes = append(l.Nodes, newNodeStatus(n, names))
	}
	order := []string{"Trusted", "Pending", "Retired"}
	slices.SortFunc(l.Nodes, func(a, b *nodeStatus) int {
		return cmp.Or(slices.Index(order, a.Status)-slices.Index(order, b.Status),
			cmp.Compare(a.Address, b.Address), cmp.Compare(a.ID, b.ID))
	})
	return l, err
}

func newNodeStatus(n client.NodeInfo, names owners.Names) *nodeStatus {
	m := &nodeStatus{ID: n.ID, Status: n.Status, Expires: certExpiry(n.Cert)}
	if owner := names[n.Operator]; owner != "" {
		m.Name = owner + "'s node"
	}
	for _, i := range n.Interfaces {
		if m.Address == "" || i.Address < m.Address { // always the same one of several
			m.Address = i.Address
		}
	}
	return m
}

func (n *nodeStatus) isTrusted() bool { return n.Status == string(tables.NodeTrusted) }

func certExpiry(pem string) *time.Time {
	cert, err := keys.ParseCertPEM([]byte(pem))
	if err != nil {
		return nil
	}
	return &cert.NotAfter
}

// describeNodes returns all that is known about the nodes of a service that has a primary.
func (c *Console) describeNodes(ctx context.Context, f *health.Facts,
	s *health.Summary) ([]*nodeStatus, error) {
	l, err := c.listNodes(ctx)
	if err != nil {
		return nil, err
	}
	origins, err := c.fetchOrigins(ctx, l.Nodes)
	if err != nil {
		return nil, err
	}
	progress := f.Progress
	if len(progress) == 0 {
		progress = c.fetchAcknowledgements(ctx)
	}
	for _, n := range l.Nodes {
		n.Primary = n.ID == f.Network.Primary
		origins.describe(n)
		i := slices.IndexFunc(progress, func(p nodeapi.Progress) bool { return p.ID == n.ID })
		if i >= 0 {
			p := &progress[i]
			n.Alive, n.SilentMillis = new(p.IsAlive()), p.SilentMillis
			n.Lag, n.WaitsBecause = p.Behind, p.WaitsBecause
		}
		n.Standby = slices.Contains(s.Standby, n.ID)
		for _, found := range s.Stuck {
			if found.NodeID == n.ID {
				n.Stuck = found.Part
			}
		}
	}
	c.addSelfReports(ctx, l.Nodes)
	return l.Nodes, nil
}

// fetchAcknowledgements returns the progress of the backups as a primary of CCF tells it, or nil.
func (c *Console) fetchAcknowledgements(ctx context.Context) (list []nodeapi.Progress) {
	var consensus struct {
		Details struct {
			Leadership string `json:"leadership_state"`
			Acks       map[string]struct {
				Heard int64 `json:"last_received_ms"`
				Seqno uint64
			}
		}
	}
	err := c.Service.GetJSON(ctx, "/node/consensus", &consensus)
	if err != nil || consensus.Details.Leadership != "Leader" { // a backup says 0 for all
		return nil
	}
	var newest uint64
	for _, a := range consensus.Details.Acks {
		newest = max(newest, a.Seqno)
	}
	for id, a := range consensus.Details.Acks {
		list = append(list,
			nodeapi.Progress{ID: id, SilentMillis: &a.Heard, Behind: new(newest - a.Seqno)})
	}
	return list
}

// nodeOrigins says who runs each node, and on what. It is not changed once it is made.
type nodeOrigins struct {
	*action.Directory
	firmwareOnly map[string]bool
	fetched      time.Time
}

// originsMaxAge is how long origins are cached. Names need the long list of all users.
const originsMaxAge = time.Minute

// fetchOrigins asks the service, unless the cache is young and knows these nodes as they are.
func (c *Console) fetchOrigins(ctx context.Context, nodes []*nodeStatus) (*nodeOrigins, error) {
	o := c.origins.Load()
	isNew := func(n *nodeStatus) bool {
		known, ok := o.Nodes[n.ID]
		return !ok || known.Trusted != n.isTrusted()
	}
	if o != nil && time.Since(o.fetched) < originsMaxAge && !slices.ContainsFunc(nodes, isNew) {
		return o, nil
	}
	directory, err := briefing.FetchDirectory(ctx, c.Service)
	if err != nil {
		return nil, err
	}
	evidence, err := c.Service.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	o = &nodeOrigins{directory, map[string]bool{}, time.Now()}
	for _, e := range evidence {
		o.firmwareOnly[e.NodeID] = e.Format == string(tables.QuoteSNP) &&
			firmware.IsAllThatIsMeasured(e.Quote)
	}
	c.origins.Store(o)
	return o, nil
}

func (o *nodeOrigins) describe(n *nodeStatus) {
	n.Platform, n.FirmwareOnly = o.Nodes[n.ID].Platform, o.firmwareOnly[n.ID]
	if id := o.Nodes[n.ID].Operator; id != "" {
		n.Operator = &participant{ID: id, Name: cmp.Or(o.Owners[id], o.Members[id], o.Users[id])}
	}
}

// addSelfReports asks the trusted nodes that work for their versions and disks. Others are not
// asked: anybody who asks to join chooses an address. The primary also knows the disks of nodes
// that cannot be reached from here.
func (c *Console) addSelfReports(ctx context.Context, nodes []*nodeStatus) {
	ctx, timer := silence.WithTimeout(ctx, historyTimeout)
	defer timer.Stop()
	var fetches sync.WaitGroup
	disks := make([]map[string]capacity.Report, len(nodes))
	for i, n := range nodes {
		if n.isTrusted() && (n.Alive == nil || *n.Alive) && n.Stuck == "" {
			fetches.Go(func() { disks[i] = c.fetchSelfReport(ctx, n) })
		}
	}
	fetches.Wait()
	told := map[string]capacity.Report{}
	for _, d := range disks {
		maps.Copy(told, d)
	}
	for _, n := range nodes {
		if d := told[n.ID]; n.Disk == nil && d.Size > 0 && n.Alive != nil && *n.Alive {
			n.Disk = &d
		}
	}
}

// fetchSelfReport fills in the version and disk of a node, and returns the disks of the others.
func (c *Console) fetchSelfReport(ctx context.Context, n *nodeStatus) map[string]capacity.Report {
	one := c.Service.At("https://" + n.Address)
	var version struct {
		Text string `json:"ccf_version"`
	}
	if one.GetJSON(ctx, "/node/version", &version) == nil {
		n.Version = version.Text
	}
	var metrics struct{ Disks capacity.Status }
	if one.GetJSON(ctx, "/node/metrics", &metrics) == nil && metrics.Disks.Size > 0 {
		n.Disk = &metrics.Disks.Report
	}
	return metrics.Disks.Nodes
}
