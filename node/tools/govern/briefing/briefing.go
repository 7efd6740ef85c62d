// Package briefing puts into words what a member should know before it signs: whom a proposal is
// about, whether it can still pass, and the state of a service that the member joins or opens. The
// command line and the console share it. All of it is the word of the node that is asked.
package briefing

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/organisation/owners"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/tools/govern/roster"
)

// Briefing asks one service, and keeps the names that it learned. It is for one command or one
// page, and not for concurrent use.
type Briefing struct {
	service   *client.Client
	directory *action.Directory // nil until a proposal needs it
	// programs and constitution are those of today. They are empty until an upgrade needs them.
	programs     []program
	constitution string
}

// New returns a briefing that has asked nothing yet.
func New(service *client.Client) *Briefing { return &Briefing{service: service} }

// Steps describes the actions of a proposal, with the names of their members, users and nodes.
// Where the service does not tell them, the ids stand alone.
func (b *Briefing) Steps(ctx context.Context, text []byte) []action.Step {
	steps := action.Describe(text)
	if !slices.ContainsFunc(steps, func(s action.Step) bool { return s.NeedsDirectory() }) {
		return steps
	}
	return action.DescribeWith(text, b.fetchDirectory(ctx))
}

func (b *Briefing) fetchDirectory(ctx context.Context) *action.Directory {
	if b.directory == nil {
		var s serviceState
		_ = s.fetchLists(ctx, b.service) // what could be read is used
		b.directory = s.buildDirectory()
	}
	return b.directory
}

// OpensService reports whether a proposal opens a service, new or recovered.
func OpensService(text []byte) bool {
	return slices.ContainsFunc(action.Describe(text), func(s action.Step) bool {
		return s.Name == action.Opening
	})
}

// cannotPassPattern matches the short form in the warning preview.CannotPass.
var cannotPassPattern = regexp.MustCompile(`cannot pass[^.]*`)

// CannotPass returns words such as "cannot pass: 1 yes, 2 no, 2 needed" for an open proposal that
// the constitution would not accept with any further votes. It returns "" for others, and if the
// service cannot tell.
func (b *Briefing) CannotPass(ctx context.Context, p *client.Proposal) string {
	if p.State != string(tables.Open) || p.Ballots == 0 {
		return ""
	}
	result, err := b.service.Preview(ctx, p.ID)
	if err != nil {
		return ""
	}
	return findCannotPass(result)
}

// apiVersion is the version of the governance API whose answers are read here.
const apiVersion = "?api-version=2024-07-01"

// serviceState has the lists of a service.
type serviceState struct {
	info    *client.ServiceInfo
	members []client.MemberInfo
	former  organisation.FormerList
	users   []client.UserInfo
	nodes   struct{ Value []nodeListing }
}

type nodeListing struct {
	client.NodeInfo
	Code      string
	QuoteInfo struct {
		Format  tables.QuoteFormat
		Details struct{ Measurement, HostData string } // of a virtual node
	}
}

// fetchLists asks for all lists, and returns the first error.
func (s *serviceState) fetchLists(ctx context.Context, service *client.Client) error {
	var errs [4]error
	s.info, errs[0] = service.ServiceInfo(ctx)
	s.members, errs[1] = service.Members(ctx)
	s.users, errs[2] = service.Users(ctx)
	errs[3] = service.GetJSON(ctx, "/gov/service/nodes"+apiVersion, &s.nodes)
	s.former, _ = roster.FetchFormer(ctx, service) // CCF's nodes do not tell
	return cmp.Or(errs[:]...)
}

func (s *serviceState) buildDirectory() *action.Directory {
	d := &action.Directory{
		Members: map[string]string{}, Users: map[string]string{}, Nodes: map[string]action.Node{},
	}
	for _, f := range s.former {
		d.Members[f.MemberID] = f.Label()
	}
	for _, m := range s.members {
		d.Members[m.ID] = client.NameIn(m.Cert)
	}
	for _, u := range s.users {
		d.Users[u.ID] = client.NameIn(u.Cert)
	}
	names := owners.Of(roster.FromLists(s.members, nil)).AddFormer(s.former)
	for _, n := range s.nodes.Value {
		d.Nodes[n.ID] = n.toActionNode()
		names.Add(n.ID, n.Operator)
	}
	d.Owners = names
	if s.info.Status == string(tables.ServiceRecovering) {
		d.LastRetained = preview.LastRetainedTxID(s.info.Created)
	}
	return d
}

var platforms = map[tables.QuoteFormat]string{
	tables.QuoteVirtual: "virtual", tables.QuoteSNP: "SEV-SNP", tables.QuoteSGX: "SGX",
	tables.QuoteTDX: "TDX", tables.QuoteAzureSNP: "SEV-SNP on Azure",
}

func (n *nodeListing) toActionNode() action.Node {
	d := action.Node{
		Operator: n.Operator, Platform: platforms[n.QuoteInfo.Format], Code: n.Code,
		Trusted: n.Status == string(tables.NodeTrusted),
	}
	if virtual := n.QuoteInfo.Details; virtual.Measurement+virtual.HostData != "" {
		d.Code = virtual.HostData + ":" + virtual.Measurement
	}
	for _, name := range slices.Sorted(maps.Keys(n.Interfaces)) {
		if address := n.Interfaces[name].Address; address != "" {
			d.Addresses = append(d.Addresses, address)
		}
	}
	return d
}
