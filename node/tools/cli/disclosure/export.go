// export.go is what fetch and verify both do with pages: progress, the file, and the verdict.

package disclosure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/disclosure"
	"concordat/ledger/txtime"
	"concordat/node/tools/audit/disclosed"
	"concordat/node/tools/cli/cmdutil"
)

const progressInterval = 2 * time.Second

// tableExport has the flags about the file with the rows, and the columns that it will need.
type tableExport struct {
	file      string
	allowGaps bool
	columns   disclosed.Columns
}

func (e *tableExport) addFlags(c *cobra.Command) {
	c.Flags().StringVar(&e.file, "out", "",
		"write the rows to this file, whose name ends in .csv or .jsonl")
	c.Flags().BoolVar(&e.allowGaps, "allow-gaps", false,
		"go on where a part of the ledger is missing, and name the gap; one in the period is still exit code 4")
}

func (e *tableExport) hasExtension(extension string) bool {
	return strings.EqualFold(filepath.Ext(e.file), extension)
}

func (e *tableExport) validate() error {
	if e.file != "" && !e.hasExtension(".csv") && !e.hasExtension(".jsonl") {
		return cmdutil.Usagef("--out %s: want a name that ends in .csv or .jsonl", e.file)
	}
	return nil
}

// writeFile catches signals, which would otherwise leave private rows in a temporary file.
func (e *tableExport) writeFile(folder disclosed.Folder, chain *disclosed.Chain) error {
	format := disclosed.JSONLines
	if e.hasExtension(".csv") {
		format = e.columns.CSV
	}
	ctx, stop := cmdutil.CancelOnSignal(context.Background())
	defer stop()
	if err := folder.Export(ctx, chain, e.file, format); err != nil {
		return fmt.Errorf("%s was not written: %w", e.file, err)
	}
	return nil
}

// newPageVisitor returns the function that collects the columns of pages, and prints progress.
func (a app) newPageVisitor(e *tableExport) func(*disclosed.Page) error {
	var printedAt time.Time
	rows := 0
	return func(p *disclosed.Page) error {
		if e.hasExtension(".csv") {
			e.columns.Observe(p)
		}
		rows += len(p.Rows)
		if h := p.Header; !h.IsLast() && time.Since(printedAt) >= progressInterval {
			printedAt = time.Now()
			fmt.Fprintf(a.Err, "verified %s, at seqno %d of %d\n",
				escape.Plural(rows, "row", "rows"), h.Next.Seqno, h.Committed)
		}
		return nil
	}
}

// Values of chainReport.Verdict.
const (
	verdictComplete    = "complete"
	verdictSoFar       = "complete-so-far"
	verdictGapsOutside = "gaps-outside-period"
	verdictIncomplete  = "incomplete"
)

// chainReport is the result of fetch, and of verify for a folder.
type chainReport struct {
	Verdict string `json:"verdict"`
	disclosure.Scope
	PeriodEnded bool `json:"period_ended"`
	// Through is the last signature of the ledger that the verdict is about.
	Through disclosure.Signature `json:"through"`
	Pages   int                  `json:"pages"`
	Rows    uint64               `json:"rows"`
	Gaps    []disclosed.Gap      `json:"gaps"`
	Steps   []txtime.Step        `json:"steps,omitempty"`
	// LacksSteps is set if a stored page was made by a node of 0.5.0.
	LacksSteps bool   `json:"steps_unknown,omitempty"`
	File       string `json:"file,omitempty"`
}

func newChainReport(chain *disclosed.Chain) *chainReport {
	r := &chainReport{
		Verdict: verdictComplete, Scope: chain.Last.Scope, PeriodEnded: chain.PeriodEnded(),
		Through: chain.Last.Signature, Pages: chain.Pages, Rows: chain.Rows,
		Gaps: chain.AllGaps(), Steps: chain.Steps, LacksSteps: chain.LacksSteps,
	}
	switch {
	case len(chain.GapsInPeriod()) > 0:
		r.Verdict = verdictIncomplete
	case len(chain.Gaps) > 0:
		r.Verdict = verdictGapsOutside
	case !r.PeriodEnded: // the pages of a later fetch may have been dropped
		r.Verdict = verdictSoFar
	}
	return r
}

func (a app) exportAndReport(e *tableExport, folder disclosed.Folder, c *disclosed.Chain) error {
	if err := c.CheckEnd(); err != nil {
		return fmt.Errorf("%s: %w", folder.Dir, err)
	}
	r := newChainReport(c)
	if e.file != "" && (r.Verdict != verdictIncomplete || e.allowGaps) {
		fmt.Fprintf(a.Err, "writing %s\n", escape.Line(e.file))
		if err := e.writeFile(folder, c); err != nil {
			return err
		}
		r.File = e.file
	}
	if e.columns.Overflowed {
		a.Warn("the values have too many fields, or too long names: some are only in the column value")
	}
	if r.Rows == 0 {
		a.Warn("there are no rows, as for a table that does not exist: check how the app spells its name")
	}
	if err := a.Print(r, r.writeText); err != nil || r.Verdict != verdictIncomplete {
		return err
	}
	if r.File != e.file {
		return cmdutil.Refused(errors.New("the period has gaps, so no file was written: --allow-gaps writes the other rows"))
	}
	return cmdutil.Refused(errors.New("the period has gaps: fetch into a new folder once an operator has restored the ledger files or, for a wrong clock, members have granted a period that has the whole step"))
}

func (r *chainReport) writeText(w io.Writer) {
	format := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	rows := escape.Plural(r.Rows, "row", "rows") + " of " + escape.Exact(r.Table)
	switch {
	case r.Verdict == verdictIncomplete:
		fmt.Fprintf(w, "INCOMPLETE: %s, and others may be missing\n", rows)
	case r.Verdict == verdictGapsOutside:
		fmt.Fprintf(w, "verified: %s; the gaps are outside the period, unless a clock was set back\n", rows)
	case len(r.Steps) > 0 || r.LacksSteps:
		fmt.Fprintf(w, "verified: %s, which are all that the ledger dates in the period\n", rows)
	case r.PeriodEnded:
		fmt.Fprintf(w, "verified: %s, and none is missing\n", rows)
	default:
		fmt.Fprintf(w, "verified: %s, and none is missing so far\n", rows)
	}
	fmt.Fprintf(w, "  grant    %s\n", escape.Exact(r.Grant))
	fmt.Fprintf(w, "  period   from %s to just before %s\n", format(r.From), format(r.To))
	if !r.PeriodEnded {
		fmt.Fprintln(w, "           It had NOT ended at the last page: fetch again for later rows.")
	}
	fmt.Fprintf(w, "  ledger   up to seqno %d, signed at %s, in %s\n", r.Through.Seqno,
		format(r.Through.SignedAt), escape.Plural(r.Pages, "page", "pages"))
	fmt.Fprintf(w, "  root     %s\n", escape.Line(r.Through.Root))
	for _, gap := range r.Gaps {
		fmt.Fprintf(w, "  GAP      %s\n", gap)
	}
	for _, step := range r.Steps {
		fmt.Fprintf(w, "  STEP     %s, so rows may be misdated by as much\n", step)
	}
	if r.LacksSteps {
		fmt.Fprintln(w, "  clock    A node of 0.5.0 made pages, and names no wrong clock: fetch them anew.")
	}
	if r.File != "" {
		fmt.Fprintf(w, "  written  %s\n", escape.Line(r.File))
	}
}
