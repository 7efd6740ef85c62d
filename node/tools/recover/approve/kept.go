// kept.go describes a successor to the member who decides about it.

package approve

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/govern/roster"
	"concordat/node/tools/recover/backup"
	"concordat/node/tools/recover/recoveryplan"
)

// Kept describes a successor. Services are named by the ids of their keys.
type Kept struct {
	Service  string `json:"service"`
	Previous string `json:"previous_service"`
	// Last is the last transaction of Previous. SignedAt is zero if the node serves no entries.
	Last     string    `json:"last_transaction"`
	SignedAt time.Time `json:"signed_at,omitzero"`
	// Nodes and VacantSeats are addresses.
	Nodes       []string `json:"nodes"`
	VacantSeats []string `json:"vacant_seats,omitempty"`
	// Code is what the nodes prove to run, "" if that was not checked.
	Code string `json:"code,omitempty"`
	// Memory has what the member's followers say, and LostFrom where an accepted loss begins.
	Memory   []string     `json:"memory,omitempty"`
	LostFrom ledger.Seqno `json:"lost_from,omitempty"`
	// Risks are the others that the member accepts.
	Risks []string `json:"risks,omitempty"`
	// Undone is what the recovery takes back, if a ledger at hand goes further.
	Undone *recoveryplan.Undone `json:"undone,omitempty"`
}

// describeKept tells at once whom the successor brings back: the member's memory may yet refuse it,
// and the member then decides whether to accept the loss.
func (r *Approval) describeKept(ctx context.Context, n *contact) (*Kept, error) {
	previous, err := keys.ParseCertPEM([]byte(n.previous.Cert))
	if err != nil {
		return nil, err
	}
	created, err := ledger.ParseTxID(n.info.Created)
	if err != nil {
		return nil, fmt.Errorf("the service names no first transaction: %w", err)
	}
	const viewsPerRecovery = 2
	last := ledger.TxID{View: created.View - viewsPerRecovery, Seqno: created.Seqno - 1}
	k := &Kept{
		Service: keys.CertKeyID(n.service), Previous: keys.CertKeyID(previous), Last: last.String(),
		SignedAt: fetchSignatureTime(ctx, n.Client, last), Code: n.codeSource,
	}
	if k.Nodes, k.VacantSeats, err = fetchSeats(ctx, n.Client); err != nil {
		return nil, err
	}
	k.Undone = r.o.Person.FindUndone(ctx, n.Client, last)
	for _, line := range k.Undone.Lines() {
		r.tell(line)
	}
	members, errMembers := n.Members(ctx)
	nodes, errNodes := n.Machines(ctx)
	k.Risks = describeStrangers(members, nodes)
	return k, cmp.Or(errMembers, errNodes)
}

// describeStrangers names the trusted nodes of no organisation, if all have a record. A recovery
// without seats may trust any node with listed code, also that of an expelled operator.
func describeStrangers(members []client.MemberInfo, nodes []client.NodeInfo) (risks []string) {
	list := roster.FromLists(members, nodes)
	for _, o := range list {
		if !o.Recorded {
			return nil
		}
	}
	for _, n := range nodes {
		if n.Status == "Trusted" && list.ByNode(n.ID) == nil {
			risks = append(risks, fmt.Sprintf("node %.8s gets the secrets, and no member's operator runs it: find out whose it is", n.ID))
		}
	}
	return risks
}

// maxSignatureBytes bounds a signature transaction.
const maxSignatureBytes = 1 << 20

// fetchSignatureTime returns when a signature was made, zero if the node does not serve it.
func fetchSignatureTime(ctx context.Context, c *client.Client, id ledger.TxID) (at time.Time) {
	entries, err := (&backup.Remote{Client: c}).Entries(ctx, id.Seqno, maxSignatureBytes)
	if err != nil {
		return at
	}
	var e ledger.Entry
	if raw, _, err := ledger.Cut(entries); err == nil && e.Parse(raw) == nil && e.ID() == id {
		at, _ = backup.SignedAt(&e)
	}
	return at
}

// fetchSeats returns the addresses of the trusted nodes, and of the vacant seats.
func fetchSeats(ctx context.Context, c *client.Client) (trusted, vacant []string, err error) {
	nodes, err := c.Machines(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, n := range nodes {
		if names := slices.Sorted(maps.Keys(n.Interfaces)); n.Status == "Trusted" && names != nil {
			trusted = append(trusted, n.Interfaces[names[0]].Address)
		}
	}
	var list struct{ Seats []struct{ Address string } }
	err = c.GetJSON(ctx, "/node/network/vacant_seats", &list)
	if err != nil && !client.NotThere(err) { // CCF's nodes have no seats
		return nil, nil, err
	}
	for _, s := range list.Seats {
		vacant = append(vacant, s.Address)
	}
	slices.Sort(trusted)
	return trusted, vacant, nil
}

// checkSeats waits while a successor surely has no quorum of seats. It may still give up, and a
// member's memory takes only one successor.
func (n *contact) checkSeats(ctx context.Context) error {
	trusted, vacant, err := fetchSeats(ctx, n.Client)
	if err == nil && n.Status != statusWaiting && len(trusted) <= len(vacant) {
		return waitingf("it needs more of its nodes: %s", strings.Join(vacant, ", "))
	}
	return err
}
