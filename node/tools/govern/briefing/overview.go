package briefing

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/governance/organisation"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/node/client"
)

// textPage collects lines. No text of the service can break one, or steer a terminal.
type textPage struct{ strings.Builder }

func (p *textPage) writeLine(format string, args ...any) {
	p.WriteString(escape.Line(fmt.Sprintf(format, args...)) + "\n")
}

// Overview returns the lines that a member reads before it becomes active or votes to open the
// service: members, threshold, nodes, constitution, and what was decided so far.
func (b *Briefing) Overview(ctx context.Context) (string, error) {
	var s serviceState
	if err := s.fetchLists(ctx, b.service); err != nil {
		return "", err
	}
	b.directory = s.buildDirectory()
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
	p := new(textPage)
	p.writeLine("The service is %s.", s.info.Status)
	if cert, err := keys.ParseCertPEM([]byte(s.info.Certificate)); err == nil {
		p.writeLine("Service fingerprint: %s", keys.CertKeyID(cert))
	}
	p.writeMembers(&s)
	p.writeNodes(&s, b.directory)
	p.writeLine("Constitution: %s", constitution.Identify(rules))
	if overview == nil {
		p.writeLegacyOverview(&s, b.directory)
	} else {
		p.writeDecisions(overview)
	}
	return p.String(), nil
}

func (p *textPage) writeMembers(s *serviceState) {
	p.writeLine("Members:")
	for _, m := range s.members {
		status := "active"
		if m.Status != string(tables.MemberActive) {
			status = "not active yet"
		}
		p.writeLine("  %s (id %s): %s, recovery role %s%s",
			action.FormatName(client.NameIn(m.Cert)),
			m.ID,
			status, m.Role, formatDataSuffix(organisation.OtherData(m.Data)))
	}
	p.writeLine("Recovery threshold: %d", s.info.Configuration.RecoveryThreshold)
}

func formatDataSuffix(data json.RawMessage) string {
	var b bytes.Buffer
	if json.Compact(&b, data) != nil || b.String() == "null" {
		return ""
	}
	return ", data " + b.String()
}

func (p *textPage) writeNodes(s *serviceState, d *action.Directory) {
	opening := s.info.Status == string(tables.ServiceOpening)
	if opening {
		p.writeLine("Nodes (until the service is open, one that joins is trusted without a vote):")
	} else {
		p.writeLine("Nodes:")
	}
	for _, n := range s.nodes.Value {
		// Before the opening, one that was retired meanwhile has had the first ledger secret.
		if opening || n.Status != string(tables.NodeRetired) {
			p.writeLine("  %s%s: %s%s", n.ID, d.DescribeNode(n.ID), n.Status,
				formatDataSuffix(n.Data))
		}
	}
}

func (p *textPage) writeDecisions(o *preview.Overview) {
	if len(o.Decided) == 0 {
		p.writeLine("Decided since the founding: nothing besides the above.")
	} else {
		p.writeLine(
			"Decided since the founding (`concordat ledger show --governance` has every vote):")
	}
	for _, t := range o.Decided {
		p.writeLine("  %s", t.Table)
		for _, row := range t.Rows {
			if row.Key != "" {
				row.Key += ": "
			}
			p.writeLine("    %s%s (at seqno %d)", row.Key, row.Value, row.Seqno)
		}
		if t.More > 0 {
			p.writeLine("    and %s not shown",
				escape.Plural(t.More, "more row, which is", "more rows, which are"))
		}
		if t.Removed {
			p.writeLine("    rows were removed")
		}
	}
	for _, w := range o.Warnings {
		p.writeLine("WARNING %s: %s", w.Code, w.Text)
	}
}

// writeLegacyOverview adds what CCF's nodes can tell.
func (p *textPage) writeLegacyOverview(s *serviceState, d *action.Directory) {
	for _, u := range s.users {
		p.writeLine("User %s%s", action.NameWithID(d.Users[u.ID], u.ID), formatDataSuffix(u.Data))
	}
	if d.LastRetained != "" {
		p.writeLine("WARNING %s: This is a recovery. It keeps the transactions up to %s.",
			preview.Recovery, d.LastRetained)
	}
	p.writeLine("WARNING: this node cannot list what else was decided: see `concordat ledger show --governance`.")
}
