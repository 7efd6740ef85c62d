// report.go prints the three checks of ledger verify, and writes its report.

package cli

import (
	"errors"
	"fmt"
	"io"

	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/node/tools/audit/auditreport"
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

// addReport judges the checks, and writes the report if the flags ask for it.
func (r *auditResult) addReport(in *auditreport.Input, f *verifyFlags) error {
	report, err := auditreport.New(in)
	if err != nil {
		return err
	}
	r.Valid, r.Certificate = !report.HasFailure(), f.serviceCert
	r.Checks, r.Reservations = report.Checks, report.Reservations
	if f.report == "" {
		return nil
	}
	r.Report = &reportSummary{
		Passed: report.Passed, Verdict: report.Verdict, Checks: report.Checks,
		Reservations: report.Reservations, Grants: report.Grants,
	}
	r.Report.Page, r.Report.JSON = auditreport.Paths(f.report)
	return report.Write(f.report)
}

func (r *auditResult) writeChecks(w io.Writer) {
	var grants []*auditreport.Grant
	if s := r.Report; s != nil {
		fmt.Fprintf(w, "the audit %s: wrote %s and %s\n", s.Verdict, s.Page, s.JSON)
		grants = s.Grants
	} else if !r.isSound {
		return // the findings say it all
	}
	for _, c := range r.Checks {
		fmt.Fprintf(w, "  %s %s: %s\n", c.Name, c.Result, c.Summary)
		if c.Name != auditreport.LedgerCheck && len(c.Findings) > 0 {
			fmt.Fprintf(w, "    first finding: %s\n", escape.Line(c.Findings[0]))
		}
	}
	for _, g := range grants {
		fmt.Fprintf(w, "  grant %s: %q for %q\n", g.Name, g.Tables, g.ReaderName)
	}
	for _, text := range r.Reservations {
		fmt.Fprintf(w, "  reservation: %s\n", escape.Line(text))
	}
}
