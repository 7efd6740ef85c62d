package ledgerapp

import (
	"crypto/sha256"
	"encoding/hex"

	"concordat/node/app"
)

type constitutionAnswer struct {
	Digest string `json:"digest"`
	Script string `json:"script"`
}

func constitution(c *app.Ctx, _ app.None) (constitutionAnswer, error) {
	script, err := c.Constitution()
	digest := sha256.Sum256([]byte(script))
	return constitutionAnswer{hex.EncodeToString(digest[:]), script}, err
}

type memberView struct {
	ID          string `json:"id"`
	Certificate string `json:"certificate"`
}

type membersAnswer struct {
	Members []memberView `json:"members"`
}

func members(c *app.Ctx, _ app.None) (out membersAnswer, err error) {
	list, err := c.Members()
	for _, m := range list {
		out.Members = append(out.Members, memberView{m.ID, m.Certificate})
	}
	return out, err
}

type quoteView struct {
	NodeID    string `json:"nodeId"`
	Format    string `json:"quoteVersion"`
	Raw       string `json:"raw"`
	MREnclave string `json:"mrenclave,omitempty"`
}

func viewQuote(n app.Node) quoteView {
	view := quoteView{NodeID: n.ID, Format: n.QuoteFormat, Raw: hex.EncodeToString(n.Quote)}
	if n.QuoteFormat == "OE_SGX_v1" {
		view.MREnclave = n.CodeDigest
	}
	return view
}

type quotesAnswer struct {
	CurrentNodeID string               `json:"currentNodeId"`
	Quotes        map[string]quoteView `json:"enclaveQuotes"`
}

func enclaveQuotes(c *app.Ctx, _ app.None) (quotesAnswer, error) {
	nodes, err := c.Nodes()
	out := quotesAnswer{c.NodeID(), map[string]quoteView{}}
	for _, n := range nodes {
		out.Quotes[n.ID] = viewQuote(n)
	}
	return out, err
}

type identityRequest struct {
	Name string `path:"ledgerId"`
}

type identityAnswer struct {
	Name        string `json:"ledgerId"`
	Certificate string `json:"ledgerTlsCertificate"`
}

// identity answers as Azure's identity service does, for any name.
func identity(c *app.Ctx, in identityRequest) (identityAnswer, error) {
	certificate, err := c.ServiceCertificate()
	return identityAnswer{in.Name, certificate}, err
}
