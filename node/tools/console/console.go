// Package console answers the pages with which members govern a service and operators look after
// it. Each call of a page is a method here; the private key stays in this process.
package console

import (
	"context"
	"embed"
	"encoding/json"
	"io/fs"
	"net/http"
	"sync/atomic"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/follow"
	"concordat/node/tools/webui"
)

//go:embed web
var web embed.FS

// Files are the pages.
func Files() fs.FS {
	tree, err := fs.Sub(web, "web")
	if err != nil {
		panic(err) // the folder is compiled in
	}
	return tree
}

// Console is a session of one person. It is safe for concurrent use.
type Console struct {
	Service *client.Client
	// Member signs votes and proposals; nil for people who only look. The key may be in a vault.
	Member *client.Member
	// Place and Signer are flags that name the service and the member, for the commands that pages
	// show. They have no secrets: key files are named, not read.
	Place, Signer string
	// Guard asks the memory of the member's follower before a vote or a proposal; nil for none.
	Guard *follow.Guard
	// Signing tells the terminal what will be signed. An error is the person's no.
	Signing func(ctx context.Context, what string) error

	// days has what each node counted lately, by its id. "" is for the samples of this process.
	days days
	// waiting is the newest request whose signature a person brings.
	waiting atomic.Pointer[pending]
}

// Calls returns the table for package webui.
func (c *Console) Calls() map[string]webui.Call {
	return map[string]webui.Call{
		"service":   bare(c.service),
		"proposals": bare(c.proposals),
		"proposal":  with(c.proposal),
		"compose":   with(c.compose),
		"try":       c.signs(with(c.try)),
		"propose":   c.signs(with(c.propose)),
		"vote":      c.signs(with(c.vote)),
		"withdraw":  c.signs(with(c.withdraw)),
		"activate":  c.signs(bare(c.activate)),
		"summary":   bare(c.summary),
		"finish":    c.signs(with(c.finish)),
		"actions":   bare(c.actions),
		"people":    bare(c.people),
		"nodes":     bare(c.nodes),
		"followers": bare(c.followers),
		"plots":     bare(c.plots),
	}
}

// bare is a call without arguments.
func bare[R any](f func(context.Context) (R, error)) webui.Call {
	return func(ctx context.Context, _ json.RawMessage) (any, error) { return f(ctx) }
}

// with is a call with arguments of a fixed form.
func with[A, R any](f func(context.Context, A) (R, error)) webui.Call {
	return func(ctx context.Context, text json.RawMessage) (any, error) {
		var args A
		if err := json.Unmarshal(text, &args); err != nil {
			return nil, err
		}
		return f(ctx, args)
	}
}

// overview is what every page shows at its top.
type overview struct {
	Status      string  `json:"status"`
	Certificate string  `json:"certificate"` // fingerprint
	Created     string  `json:"created"`
	Recoveries  uint64  `json:"recoveries"`
	Virtual     bool    `json:"virtual"` // nothing is protected from its machines
	Me          *person `json:"me"`
}

// person is a member as pages show one.
type person struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Status string `json:"status"`
}

func (c *Console) service(ctx context.Context) (*overview, error) {
	info, err := c.Service.ServiceInfo(ctx)
	if err != nil {
		return nil, err
	}
	o := &overview{Status: info.Status, Created: info.Created, Recoveries: info.RecoveryCount}
	if cert, err := keys.ParseCertPEM([]byte(info.Certificate)); err == nil {
		o.Certificate = keys.CertID(cert.Raw)
	}
	var quotes struct{ Quotes []struct{ Format string } }
	if err := c.Service.GetJSON(ctx, "/node/quotes", &quotes); err == nil {
		for _, q := range quotes.Quotes {
			o.Virtual = o.Virtual || q.Format == "Insecure_Virtual"
		}
	}
	if c.Member == nil {
		return o, nil
	}
	list, err := c.Service.Members(ctx)
	if err != nil {
		return nil, err
	}
	o.Me = &person{ID: c.Member.ID, Status: "Unknown"}
	for _, m := range list {
		if m.ID == c.Member.ID {
			o.Me = personOf(m)
		}
	}
	return o, nil
}

func personOf(m client.MemberInfo) *person {
	return &person{ID: m.ID, Name: client.NameIn(m.Cert), Status: m.Status}
}

// registry lists who belongs to the service.
type registry struct {
	Members []*person `json:"members"`
	Users   []*person `json:"users"`
}

func (c *Console) people(ctx context.Context) (*registry, error) {
	members, err := c.Service.Members(ctx)
	if err != nil {
		return nil, err
	}
	users, err := c.Service.Users(ctx)
	if err != nil {
		return nil, err
	}
	r := &registry{Members: []*person{}, Users: []*person{}}
	for _, m := range members {
		r.Members = append(r.Members, personOf(m))
	}
	for _, u := range users {
		r.Users = append(r.Users, &person{ID: u.ID, Name: client.NameIn(u.Cert)})
	}
	return r, nil
}

// get reads a resource of a node that a service of CCF may not have.
func (c *Console) get(ctx context.Context, path string, header http.Header) ([]byte, error) {
	a, err := c.Service.Do(ctx, http.MethodGet, path, header, nil)
	if err != nil {
		return nil, err
	}
	return a.Body, a.Err()
}
