package gov

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/review"
)

// extractReport is the output of `gov show --extract`.
type extractReport struct {
	Warnings []client.Warning `json:"warnings"`
	Verified bool             `json:"verified"`
	Files    []review.File    `json:"files"`
}

// extractFiles writes the files of a proposal.
func (a app) extractFiles(dossier *client.Dossier, dir string) error {
	files, err := review.Extract(dir, dossier.Text)
	if err != nil {
		return err
	}
	warnings := review.AddUnverifiedWarning(review.ParseCode(dossier.Text).Warnings(), dossier)
	x := extractReport{warnings, dossier.Unverified == "", files}
	return a.PrintWrapped(x, func(w io.Writer) {
		review.WriteWarnings(w, x.Warnings)
		for _, f := range files {
			fmt.Fprint(w, escape.Line(filepath.Join(dir, f.Path)))
			if f.Module != nil {
				fmt.Fprintf(w, " is the module %s", escape.Exact(*f.Module))
			}
			fmt.Fprintln(w)
		}
	})
}

// comparisonReport is the output of `gov diff --against`.
type comparisonReport struct {
	Warnings []client.Warning `json:"warnings"`
	Verified bool             `json:"verified"`
	*review.Comparison
}

// codeOtherActions is the code of the warning that a proposal does more than set the compared code.
const codeOtherActions = "OtherActions"

// compareWithBuild compares the code of a proposal with a build, and fails unless they are equal.
func (a app) compareWithBuild(dossier *client.Dossier, build string) error {
	comparison, err := review.Compare(dossier.Text, build)
	if err != nil {
		return err
	}
	a.Warn(comparison.BuildWarnings...)
	c := comparisonReport{
		review.AddUnverifiedWarning([]client.Warning{}, dossier),
		dossier.Unverified == "", comparison,
	}
	if len(c.OtherActions) > 0 && len(c.Compared) > 0 {
		names := slices.Compact(slices.Sorted(slices.Values(c.OtherActions)))
		c.Warnings = append(c.Warnings, client.Warning{Code: codeOtherActions,
			Text: "The proposal also has " + strings.Join(names, ", ") +
				", which a build says nothing about: read `concordat gov diff` without --against."})
	}
	if err := a.PrintWrapped(c, func(w io.Writer) { c.writeText(w, build) }); err != nil {
		return err
	}
	switch {
	case !c.Equal:
		return cmdutil.Refused(errors.New("the proposal's code is not that of your build"))
	case !c.Verified:
		return cmdutil.NotReady(errors.New("the code that this node shows is that of your build, but it could not be verified: ask another node"))
	}
	return nil
}

func (c *comparisonReport) writeText(w io.Writer, build string) {
	review.WriteWarnings(w, c.Warnings)
	if c.Equal {
		fmt.Fprintf(w, "Identical to your build in %s: the %s.\n", escape.Line(build),
			strings.Join(c.Compared, " and the "))
		return
	}
	fmt.Fprintf(w, "The proposal differs from your build in %s:\n", escape.Line(build))
	for _, problem := range c.Problems {
		fmt.Fprintf(w, "  %s\n", escape.Line(problem))
	}
	for _, d := range c.Differences {
		fmt.Fprintf(w, "  %s %s is %s\n", d.What, escape.Exact(d.Name), d.Change)
	}
	for _, d := range c.Differences {
		fmt.Fprintf(w, "\n%s %s, from your build to the proposal\n", d.What, escape.Exact(d.Name))
		writeDiffLines(w, d.Lines)
	}
}
