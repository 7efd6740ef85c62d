package console

import (
	"context"
	"time"

	"concordat/ledger/keys"
	"concordat/node/client"
)

// nodeStatus is a node as operators see it.
type nodeStatus struct {
	ID      string     `json:"id"`
	Address string     `json:"address"`
	Status  string     `json:"status"`
	Primary bool       `json:"primary"`
	Ends    *time.Time `json:"ends"` // of its certificate
	// Silent is how long the primary has not heard of it, Lag how many transactions it lacks; nil
	// if the primary does not tell, or for the primary itself.
	Silent *int64 `json:"silent_ms"`
	Lag    *int64 `json:"lag"`
}

// clusterStatus is the service from the operator's side.
type clusterStatus struct {
	Nodes []*nodeStatus `json:"nodes"`
	// Ends is when the service's certificate expires.
	Ends *time.Time `json:"ends"`
}

func (c *Console) fetchClusterStatus(ctx context.Context) (*clusterStatus, error) {
	list, err := c.Service.Machines(ctx)
	if err != nil {
		return nil, err
	}
	info, err := c.Service.ServiceInfo(ctx)
	if err != nil {
		return nil, err
	}
	g := &clusterStatus{Nodes: []*nodeStatus{}, Ends: certExpiry(info.Certificate)}
	for _, n := range list {
		g.Nodes = append(g.Nodes, newNodeStatus(n))
	}
	c.addReplicationStatus(ctx, g.Nodes)
	return g, nil
}

func newNodeStatus(n client.NodeInfo) *nodeStatus {
	m := &nodeStatus{ID: n.ID, Status: n.Status, Ends: certExpiry(n.Cert)}
	for _, i := range n.Interfaces {
		if m.Address == "" || i.Address < m.Address { // always the same one of several
			m.Address = i.Address
		}
	}
	return m
}

func certExpiry(pem string) *time.Time {
	cert, err := keys.ParseCertPEM([]byte(pem))
	if err != nil {
		return nil
	}
	return &cert.NotAfter
}

// addReplicationStatus adds what the primary knows of the others. Without a primary nothing is
// added.
func (c *Console) addReplicationStatus(ctx context.Context, nodes []*nodeStatus) {
	var consensus struct {
		Details struct {
			Primary string `json:"primary_id"`
			Acks    map[string]struct {
				Heard int64 `json:"last_received_ms"`
				Seqno int64
			}
		}
	}
	if c.Service.GetJSON(ctx, "/node/consensus", &consensus) != nil {
		return
	}
	d, newest := consensus.Details, int64(0)
	for _, a := range d.Acks {
		newest = max(newest, a.Seqno)
	}
	for _, n := range nodes {
		n.Primary = n.ID == d.Primary
		if a, ok := d.Acks[n.ID]; ok {
			lag := newest - a.Seqno
			n.Silent, n.Lag = &a.Heard, &lag
		}
	}
}
