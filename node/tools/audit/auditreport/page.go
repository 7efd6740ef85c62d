package auditreport

import (
	_ "embed" // for the style sheet
	"fmt"
	"html"
	"strings"
	"time"

	"concordat/ledger/base/escape"
)

//go:embed page.css
var styleSheet string

const pageHead = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
`

// markup is HTML in which all text is escaped. The page is built without html/template, whose
// reflection would keep the linker from dropping unused methods of the whole program.
type markup string

// text formats and escapes.
func text(format string, args ...any) markup {
	return markup(html.EscapeString(escape.Line(fmt.Sprintf(format, args...))))
}

// element wraps content in a tag, which may be followed by attributes.
func element(tag markup, content ...markup) markup {
	name, _, _ := strings.Cut(string(tag), " ")
	var b strings.Builder
	for _, c := range content {
		b.WriteString(string(c))
	}
	return "<" + tag + ">" + markup(b.String()+"</"+name+">\n")
}

func digest(hex string) markup { return element("code", text("%s", hex)) }

func row(tag markup, cells ...markup) markup {
	var all markup
	for _, c := range cells {
		all += element(tag, c)
	}
	return element("tr", all)
}

func table(rows []markup, headings ...markup) markup {
	if len(rows) == 0 {
		return ""
	}
	return element("table", element("thead", row("th", headings...)), element("tbody", rows...))
}

func bullets(list []string) markup {
	if len(list) == 0 {
		return ""
	}
	var items []markup
	for _, s := range list {
		items = append(items, element("li", text("%s", s)))
	}
	return element("ul", items...)
}

func section(title, content markup) markup {
	if content == "" {
		return ""
	}
	return element("h2", title) + content
}

// renderPage returns a page that needs no other file and runs no script. data is the JSON form.
func (r *Report) renderPage(data []byte) string {
	banner := markup(`header class="failed"`)
	if r.Verdict == passed {
		banner = `header class="passed"`
	} else if r.Passed {
		banner = "header"
	}
	title := element("title", text("Ledger audit of %s", r.CreatedAt.Format(time.DateOnly)))
	body := element("main",
		element(banner, element("h1", text("The ledger's audit %s", r.Verdict)),
			bullets(r.Reservations)),
		r.renderFacts(),
		section("What was checked", r.renderChecks()),
		section("Who governed", r.renderMembers()),
		section("Which code ran", r.renderCode()+r.renderNodes()),
		section("What was disclosed", r.renderGrants()),
		section("What is not proven", bullets(r.NotProven)))
	return pageHead + string(title+element("style", markup(styleSheet))+body) +
		dataStart + string(data) + dataEnd + "\n</html>\n"
}

func (r *Report) renderFacts() markup {
	var facts []markup
	add := func(name, value markup) {
		facts = append(facts, element("dt", name), element("dd", value))
	}
	add("Audited", text("%s, with concordat %s %s", r.CreatedAt.Format(time.DateTime),
		r.Program.Version, r.Program.Commit)+" (all times are in UTC)")
	for _, c := range r.Certificates {
		add("Certificate", text("%s, with the SHA-256", c.Subject)+digest(c.SHA256))
	}
	if r.LastRoot != nil {
		add("Service fingerprint", digest(r.Service))
		add("Period", r.Period.From.render()+" to "+r.Period.To.render())
		add("Last root", digest(r.LastRoot.Root))
		add("Signed up to", text("entry %s", r.LastRoot.ID))
		committed := markup("not proven")
		if r.CommittedTo != "" {
			committed = text("entry %s, as a receipt proves", r.CommittedTo)
		}
		add("Committed up to", committed)
		postQuantum := markup("no: whoever breaks RSA can read a copy of this ledger")
		if r.PostQuantum > 0 {
			postQuantum = text("from seqno %d on", r.PostQuantum)
		}
		add("Post-quantum secrecy", postQuantum)
	}
	switch {
	case r.Floor == nil:
		add("Earlier audit", "None was compared.")
	case r.LastRoot == nil:
		add("Earlier audit", text("It ended at %s, with the root", r.Floor.ID)+digest(r.Floor.Root))
	default:
		add("Earlier audit",
			text("This ledger continues it from %s, with the root", r.Floor.ID)+digest(r.Floor.Root))
	}
	return element("dl", facts...)
}

func (m *Moment) render() markup {
	switch {
	case m == nil:
		return "the end"
	case m.SignedAt.IsZero():
		return text("entry %s", m.ID)
	}
	return text("%s (entry\u00a0%s)", m.SignedAt.Format(time.DateTime), m.ID)
}

func (r *Report) renderChecks() markup {
	var rows []markup
	for _, c := range r.Checks {
		rows = append(rows, row("td", text("%s", c.Name), element("strong", text("%s", c.Result)),
			text("%s", c.Summary)+bullets(c.Findings)))
	}
	return table(rows, "Check", "Result", "Details")
}

func (r *Report) renderMembers() markup {
	var rows []markup
	for _, m := range r.Members {
		activity := text("%s, %s", escape.Plural(m.Proposals, "proposal", "proposals"),
			escape.Plural(m.Ballots, "ballot", "ballots"))
		if !m.Active {
			activity = "never active"
		}
		name := element("bdi", text("%s", escape.Exact(m.Name)))
		rows = append(rows,
			row("td", name+element("small", activity)+digest(m.ID), m.From.render(), m.To.render()))
	}
	return table(rows, "Member and id", "From", "To")
}

func (r *Report) renderCode() markup {
	var rows []markup
	for _, c := range r.Code {
		rows = append(rows, row("td", element("bdi", text("%s", c.Name))+digest(c.Digest),
			c.From.render(), c.To.render()))
	}
	return table(rows, "Code on the ledger, and its digest", "From", "To")
}

// renderNodes has a row for each program, since every restart adds a node.
func (r *Report) renderNodes() markup {
	var programs, rows []markup
	nodes := map[markup][]Node{}
	for _, n := range r.Nodes {
		program := text("%s, with the measurement", n.Platform) + digest(n.Measurement)
		if n.HostData != "" {
			program += "and the host data" + digest(n.HostData)
		}
		if n.Fault != "" {
			program = "Unknown: the evidence is not accepted."
		}
		if nodes[program] == nil {
			programs = append(programs, program)
		}
		nodes[program] = append(nodes[program], n)
	}
	for _, p := range programs {
		rows = append(rows,
			row("td", p, text("entry %s", nodes[p][0].Since), text("%d", len(nodes[p]))))
	}
	return table(rows, "Program of the nodes that joined, or asked to", "From", "Nodes")
}
