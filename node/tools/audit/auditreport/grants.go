package auditreport

import (
	"cmp"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/node/tools/audit/rowtext"
)

// Grant is one version of a disclosure. Its Period lasts until a vote replaces or removes it.
type Grant struct {
	Name       string    `json:"name"`
	ReaderID   string    `json:"reader_id"`
	ReaderName string    `json:"reader_name"`
	Tables     []string  `json:"tables"`
	RowsFrom   time.Time `json:"rows_from"`
	RowsTo     time.Time `json:"rows_to"`
	Expires    time.Time `json:"expires"`
	Period
	Reads []*Reads `json:"reads"`
}

// Reads are the pages of one table that were served under a grant, from the first to the last.
type Reads struct {
	Table string `json:"table"`
	Pages int    `json:"pages"`
	Period
}

func (h *History) applyGrants(e *ledger.Entry) {
	grants, _ := e.Public.Writes.Map(tables.DisclosuresTable)
	for _, name := range grants.Removes {
		h.endGrant(e, name)
	}
	for _, w := range grants.Writes {
		h.endGrant(e, w.Key)
		h.beginGrant(e, w.Key, w.Value)
	}
	reads, _ := e.Public.Writes.Map(tables.DisclosureReadsTable)
	for _, w := range reads.Writes {
		h.countRead(e, w.Key, w.Value)
	}
}

// beginGrant also lists a row that cannot be read, by its name.
func (h *History) beginGrant(e *ledger.Entry, name, row []byte) {
	var d tables.Disclosure
	_ = jsondoc.Unmarshal(row, &d)
	g := &Grant{
		Name: rowtext.Format(name), ReaderID: d.ReaderID(), Tables: d.Tables, RowsFrom: d.From,
		RowsTo: d.To, Expires: d.Expires, Period: Period{From: h.newMoment(e)}, Reads: []*Reads{},
	}
	if cert, err := keys.ParseCertPEM([]byte(d.Reader)); err == nil {
		g.ReaderName = cert.Subject.CommonName
	}
	h.grants, h.currentGrants[string(name)] = append(h.grants, g), g
}

func (h *History) endGrant(e *ledger.Entry, name []byte) {
	if g := h.currentGrants[string(name)]; g != nil {
		g.To = h.newMoment(e)
		delete(h.currentGrants, string(name))
	}
}

func (h *History) countRead(e *ledger.Entry, name, row []byte) {
	if h.currentGrants[string(name)] == nil { // no node of a release serves such a page
		h.beginGrant(e, name, nil)
	}
	var read tables.DisclosureRead
	_ = jsondoc.Unmarshal(row, &read) // it counts without a table then
	g, now := h.currentGrants[string(name)], h.newMoment(e)
	i := slices.IndexFunc(g.Reads, func(r *Reads) bool { return r.Table == read.Table })
	if i < 0 {
		i = len(g.Reads)
		g.Reads = append(g.Reads, &Reads{Table: read.Table, Period: Period{From: now}})
	}
	g.Reads[i].Pages++
	g.Reads[i].To = now
}

func (r *Report) renderGrants() markup {
	if r.LastRoot != nil && len(r.Grants) == 0 {
		return element("p", "Members have granted no disclosure.")
	}
	var rows []markup
	for _, g := range r.Grants {
		rows = append(rows, row("td", g.renderScope(), g.From.render()+" to "+g.To.render()+
			element("small", text("expires %s", g.Expires.UTC().Format(time.DateTime))), g.renderReads()))
	}
	return table(rows, "Grant and reader", "In force", "Reads")
}

func (g *Grant) renderScope() markup {
	return element("bdi", text("%s", g.Name)) + "for " +
		element("bdi", text("%s", escape.Exact(g.ReaderName))) + digest(g.ReaderID) +
		element("small", text("%q, as written from %s to just before %s", g.Tables,
			g.RowsFrom.UTC().Format(time.DateTime), g.RowsTo.UTC().Format(time.DateTime)))
}

func (g *Grant) renderReads() (all markup) {
	for _, r := range g.Reads {
		all += text("%s of %q", escape.Plural(r.Pages, "page", "pages"), r.Table) +
			element("small", r.From.render()+" to "+r.To.render())
	}
	return cmp.Or(all, "none")
}
