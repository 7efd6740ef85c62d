package briefing

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
)

// page collects lines. No text of the service can break one, or steer a terminal.
type page struct{ strings.Builder }

func (p *page) line(format string, args ...any) {
	p.WriteString(escape.Line(fmt.Sprintf(format, args...)) + "\n")
}

// Overview returns the lines that a member reads before it becomes active or votes to open the
// service: members, threshold, nodes, constitution, and what was decided so far.
func (b *Briefing) Overview(ctx context.Context) (string, error) {
	var s state
	if err := s.read(ctx, b.service); err != nil {
		return "", err
	}
	b.directory = s.directory()
	rules, err := b.service.Constitution(ctx)
	if err != nil {
		return "", err
	}
	overview := new(preview.Overview)
	err = b.service.GetJSON(ctx, "/gov/service/overview"+apiVersion, overview)
	if client.NotThere(err) {
		overview = nil
	} else if err != nil {
		return "", err
	}
	p := new(page)
	p.line("The service is %s.", s.info.Status)
	p.members(&s)
	p.nodes(&s, b.directory)
	p.line("Constitution: %s", constitution.Identify(rules))
	if overview == nil {
		p.withoutOverview(&s, b.directory)
	} else {
		p.decided(overview)
	}
	return p.String(), nil
}

func (p *page) members(s *state) {
	p.line("Members:")
	for _, m := range s.members {
		status := "active"
		if m.Status != string(tables.MemberActive) {
			status = "not active yet"
		}
		p.line("  %s (id %s): %s, recovery role %s%s", action.Label(client.NameIn(m.Cert)), m.ID,
			status, m.Role, withData(m.Data))
	}
	p.line("Recovery threshold: %d", s.info.Configuration.RecoveryThreshold)
}

func withData(data json.RawMessage) string {
	var b bytes.Buffer
	if json.Compact(&b, data) != nil || b.String() == "null" {
		return ""
	}
	return ", data " + b.String()
}

func (p *page) nodes(s *state, d *action.Directory) {
	opening := s.info.Status == string(tables.ServiceOpening)
	if opening {
		p.line("Nodes (until the service is open, one that joins is trusted without a vote):")
	} else {
		p.line("Nodes:")
	}
	for _, n := range s.nodes.Value {
		// Before the opening, one that was retired meanwhile has had the first ledger secret.
		if opening || n.Status != string(tables.NodeRetired) {
			p.line("  %s%s: %s%s", n.ID, d.About(n.ID), n.Status, withData(n.Data))
		}
	}
}

func (p *page) decided(o *preview.Overview) {
	if len(o.Decided) == 0 {
		p.line("Decided since the founding: nothing besides the above.")
	} else {
		p.line("Decided since the founding (`concordat ledger show --governance` has every vote):")
	}
	for _, t := range o.Decided {
		p.line("  %s", t.Table)
		for _, row := range t.Rows {
			if row.Key != "" {
				row.Key += ": "
			}
			p.line("    %s%s (at seqno %d)", row.Key, row.Value, row.Seqno)
		}
		if t.More > 0 {
			p.line("    and %d more rows, which are not shown", t.More)
		}
		if t.Removed {
			p.line("    rows were removed")
		}
	}
	for _, w := range o.Warnings {
		p.line("WARNING %s: %s", w.Code, w.Text)
	}
}

// withoutOverview adds what nodes of earlier releases and of CCF can tell.
func (p *page) withoutOverview(s *state, d *action.Directory) {
	for _, u := range s.users {
		p.line("User %s%s", action.Named(d.Users[u.ID], u.ID), withData(u.Data))
	}
	if d.Kept != "" {
		p.line("WARNING %s: This is a recovery. It keeps the transactions up to %s.",
			preview.Recovery, d.Kept)
	}
	p.line("WARNING: this node cannot list what else was decided: see `concordat ledger show --governance`.")
}
