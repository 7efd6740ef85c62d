// Package console serves the calls of the pages with which members govern a service and operators
// look after it. Each call of a page is a method here; the private key stays in this process.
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
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/shared/webui"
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
	// URLs are the addresses that the person named, and AllowExpired is what Service was made with.
	URLs         []string
	AllowExpired bool
	// LearnURLs, unless nil, is called when the nodes have changed, so that a profile saves them.
	LearnURLs func(context.Context)
	// Folder is the organisation's, "" if it is unknown.
	Folder string
	// Member signs votes and proposals; nil for people who only look. The key may be in a vault.
	Member *client.Member
	// ServiceFlags and Signer are flags that name the service and the member, for the commands that
	// pages show. They have no secrets: key files are named, not read.
	ServiceFlags, SignerFlags string
	// Guard checks the memory of the member's follower before a vote or a proposal; nil for none.
	Guard *guard.Guard
	// ConfirmSigning tells the terminal what will be signed. An error is the person's no.
	ConfirmSigning func(ctx context.Context, what string) error

	// samples has what each node counted lately, by its id. "" is for the samples of this process.
	samples sampleStore
	// lastSighting is what an outage leaves known, and origins is a cache.
	lastSighting atomic.Pointer[sighting]
	origins      atomic.Pointer[nodeOrigins]
	// pendingRequest is the newest request whose signature a person brings.
	pendingRequest atomic.Pointer[signatureRequired]
	triedDraft     atomic.Pointer[triedDraft]
}

// Calls returns the table for package webui.
func (c *Console) Calls() map[string]webui.Call {
	return explainOutages(map[string]webui.Call{
		"verdict":   callWithoutArgs(c.fetchVerdict),
		"service":   callWithoutArgs(c.fetchOverview),
		"proposals": callWithoutArgs(c.listProposals),
		"proposal":  callWithArgs(c.fetchProposal),
		"compose":   callWithArgs(c.composeProposal),
		"try":       c.signingCall(callWithArgs(c.previewDraft)),
		"propose":   c.signingCall(callWithArgs(c.submitProposal)),
		"vote":      c.signingCall(callWithArgs(c.submitVote)),
		"withdraw":  c.signingCall(callWithArgs(c.withdrawProposal)),
		"activate":  c.signingCall(callWithoutArgs(c.activateMember)),
		"summary":   callWithoutArgs(c.fetchSummary),
		"finish":    c.signingCall(callWithArgs(c.finishSigning)),
		"actions":   callWithoutArgs(c.listActions),
		"rule":      callWithArgs(c.fetchRule),
		"people":    callWithoutArgs(c.listParticipants),
		"nodes":     callWithoutArgs(c.listNodes),
		"followers": callWithoutArgs(c.listFollowers),
		"plots":     callWithoutArgs(c.fetchPlots),
	})
}

// callWithoutArgs is a call without arguments.
func callWithoutArgs[R any](f func(context.Context) (R, error)) webui.Call {
	return func(ctx context.Context, _ json.RawMessage) (any, error) { return f(ctx) }
}

// callWithArgs is a call with arguments of a fixed form.
func callWithArgs[A, R any](f func(context.Context, A) (R, error)) webui.Call {
	return func(ctx context.Context, text json.RawMessage) (any, error) {
		var args A
		if err := json.Unmarshal(text, &args); err != nil {
			return nil, err
		}
		return f(ctx, args)
	}
}

// serviceOverview is what every page shows at its top.
type serviceOverview struct {
	Status      string       `json:"status"`
	Fingerprint string       `json:"fingerprint"`
	Created     string       `json:"created"`
	Recoveries  uint64       `json:"recoveries"`
	Virtual     bool         `json:"virtual"` // nothing is protected from its machines
	Me          *participant `json:"me"`
}

func (c *Console) fetchOverview(ctx context.Context) (*serviceOverview, error) {
	info, err := c.Service.ServiceInfo(ctx)
	if err != nil {
		return nil, err
	}
	o := &serviceOverview{
		Status: info.Status, Created: info.Created, Recoveries: info.RecoveryCount,
	}
	if cert, err := keys.ParseCertPEM([]byte(info.Certificate)); err == nil {
		o.Fingerprint = keys.CertKeyID(cert)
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
	o.Me = &participant{ID: c.Member.ID, Status: "Unknown"}
	for _, m := range list {
		if m.ID == c.Member.ID {
			o.Me = memberParticipant(m)
		}
	}
	return o, nil
}

// fetchBody reads a resource of a node that a service of CCF may not have.
func (c *Console) fetchBody(ctx context.Context, path string, header http.Header) ([]byte, error) {
	a, err := c.Service.Do(ctx, http.MethodGet, path, header, nil)
	if err != nil {
		return nil, err
	}
	return a.Body, a.Err()
}
