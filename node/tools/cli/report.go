// report.go runs the further checks of ledger verify --report.

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/node/tools/audit/auditreport"
	"concordat/node/tools/cli/attest"
	"concordat/node/tools/cli/cmdutil"
)

// reportSummary is what ledger verify prints of the report that it wrote.
type reportSummary struct {
	Passed       bool                 `json:"passed"`
	Verdict      string               `json:"verdict"`
	Checks       []auditreport.Check  `json:"checks"`
	Reservations []string             `json:"reservations"`
	Grants       []*auditreport.Grant `json:"grants,omitempty"`
	Page         string               `json:"page"`
	JSON         string               `json:"json"`
}

// prepareReport finds wrong flags before a long audit, and returns the floor if there is one.
func (f *verifyFlags) prepareReport() (*audit.Floor, error) {
	if f.report != "" {
		if err := f.policy.Validate(); err != nil {
			return nil, err
		}
		if err := auditreport.CheckTarget(f.report, f.floor); err != nil {
			return nil, fmt.Errorf("--report: %w", err)
		}
	}
	if f.floor == "" {
		return nil, nil
	}
	floor, err := auditreport.ReadFloor(f.floor)
	if errors.Is(err, auditreport.ErrNoFloor) {
		err = cmdutil.UsageError(err)
	}
	return floor, err
}

// writeReport writes the report of an audit. Governance and nodes are checked only in a ledger that
// verifies, since another one could say anything about them.
func (a *app) writeReport(ctx context.Context, f *verifyFlags, dirs []string, o audit.Options,
	r *audit.Report) (*reportSummary, error) {
	build := a.describeBuild()
	in := auditreport.Input{
		Program: auditreport.Program{Version: build.Version, Commit: build.Commit},
		Now:     time.Now(), Options: o, Audit: r, AllowUnproven: f.allowUnproven,
		Exceptions: f.policy.Exceptions(),
	}
	if r.OK() {
		replayer := newReplayer()
		defer replayer.Close()
		in.History = auditreport.NewHistory(replayer)
		nodes := attest.LedgerNodes{}
		if err := a.walkSigned(dirs, o, r, func(e *ledger.Entry) error {
			return errors.Join(in.History.AddEntry(ctx, e), nodes.AddEntry(e))
		}); err != nil {
			return nil, err
		}
		verdicts, err := nodes.Verify(&f.policy)
		if err != nil {
			return nil, err
		}
		for _, v := range verdicts {
			in.Nodes = append(in.Nodes, newReportedNode(v))
		}
	}
	report, err := auditreport.New(&in)
	if err != nil {
		return nil, err
	}
	s := &reportSummary{
		Passed: report.Passed, Verdict: report.Verdict, Checks: report.Checks,
		Reservations: report.Reservations, Grants: report.Grants,
	}
	s.Page, s.JSON = auditreport.Paths(f.report)
	return s, report.Write(f.report)
}

func newReportedNode(v attest.NodeVerdict) auditreport.Node {
	n := auditreport.Node{ID: v.ID, Since: v.TxID, Status: string(v.Status), Fault: v.Reason}
	if c := v.Claims; c != nil {
		n.Platform, n.Measurement, n.HostData = string(c.Format), c.Measurement, c.HostData
		n.Weaknesses = c.Weaknesses()
	}
	return n
}

func (s *reportSummary) writeText(w io.Writer) {
	fmt.Fprintf(w, "the audit %s: wrote %s and %s\n", s.Verdict, s.Page, s.JSON)
	for _, c := range s.Checks {
		fmt.Fprintf(w, "  %s %s: %s\n", c.Name, c.Result, c.Summary)
		if c.Name != auditreport.LedgerCheck && len(c.Findings) > 0 {
			fmt.Fprintf(w, "    first finding: %s\n", escape.Line(c.Findings[0]))
		}
	}
	for _, g := range s.Grants {
		fmt.Fprintf(w, "  grant %s: %q for %q\n", g.Name, g.Tables, g.ReaderName)
	}
	for _, text := range s.Reservations {
		fmt.Fprintf(w, "  reservation: %s\n", escape.Line(text))
	}
}
