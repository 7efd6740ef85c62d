package cli

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"concordat/js-apps/bundle"
	"concordat/ledger/base/escape"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/appcheck"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/testrun"
)

type appTestFlags struct {
	run     string
	noBuild bool
}

func (a *app) appTestCmd() *cobra.Command {
	var f appTestFlags
	c := &cobra.Command{
		Use:   "test [DIR]",
		Short: "Run the tests of an app on the node's own engine and store",
		Long: "Runs `npm run build` if DIR/package.json has that script, and then the files *.test.js below DIR/test. DIR is this folder by default.\n" +
			"Each test gets the app on an empty ledger in memory, and chooses the callers and the time.\n" +
			"For an app that uses the library, it first writes app.json and schema.json.\n" +
			"For a confidential app, it names the smallest sizes that give each route of the tests one size.",
		Example: "  concordat app test\n  concordat app test notes --run author",
		Args:    cmdutil.AtMostOne("the app's folder"),
		RunE: func(c *cobra.Command, args []string) error {
			dir := "."
			if len(args) > 0 {
				dir = args[0]
			}
			return a.runAppTest(c.Context(), f, dir)
		},
	}
	c.Flags().StringVar(&f.run, "run", "", "run only the tests whose names match this regular expression")
	a.AddCCFFlag(c)
	c.Flags().BoolVar(&f.noBuild, "no-build", false, "test the modules as they are, and run no script")
	return c
}

// appTestReport is the result of the command.
type appTestReport struct {
	Passed int              `json:"passed"`
	Failed int              `json:"failed"`
	Tests  []testrun.Result `json:"tests"`
	Sizes  *appTestSizes    `json:"sizes,omitempty"`
}

func (r *appTestReport) add(test testrun.Result) {
	r.Tests = append(r.Tests, test)
	if test.Passed {
		r.Passed++
	} else {
		r.Failed++
	}
}

func (a *app) runAppTest(ctx context.Context, f appTestFlags, dir string) error {
	filter, err := regexp.Compile(f.run)
	if err != nil {
		return cmdutil.UsageError(fmt.Errorf("--run: %w", err))
	}
	suite, b, err := a.loadAppTests(ctx, f, dir)
	if err != nil {
		return err
	}
	var report appTestReport
	err = suite.Run(ctx, filter, func(test testrun.Result) {
		report.add(test)
		if !a.JSON() {
			// Main reports a failed write.
			_ = a.print(nil, func(w io.Writer) { printAppTest(w, test) })
		}
	})
	if err != nil {
		return err
	}
	if len(report.Tests) == 0 {
		return fmt.Errorf("no test's name matches %q: leave out --run to see them all", f.run)
	}
	isWhole := f.run == "" && report.Failed == 0
	if report.Sizes, err = fitAppSizes(ctx, dir, b, suite.Sizes, isWhole); err != nil {
		return err
	}
	err = a.print(report, func(w io.Writer) {
		report.Sizes.print(w)
		fmt.Fprintf(w, "%d passed, %d failed\n", report.Passed, report.Failed)
	})
	if err == nil && report.Failed > 0 {
		err = fmt.Errorf("%s failed", escape.Plural(report.Failed, "test", "tests"))
	}
	return err
}

func (a *app) loadAppTests(ctx context.Context, f appTestFlags,
	dir string) (*testrun.Suite, *bundle.Bundle, error) {
	b, err := a.DeveloperReader(appdefaults.ByContent, f.noBuild).Read(ctx, dir)
	if err != nil {
		return nil, nil, err
	}
	warnings, err := appcheck.ForDevelopment(ctx, b)
	a.Warn(warnings...)
	if err != nil {
		return nil, nil, err
	}
	suite, err := testrun.Load(ctx, dir, b)
	return suite, b, err
}

func printAppTest(w io.Writer, test testrun.Result) {
	verdict := "ok  "
	if !test.Passed {
		verdict = "FAIL"
	}
	fmt.Fprintf(w, "%s %s: %s\n", verdict, escape.Line(test.File), escape.Line(test.Name))
	for _, text := range append(test.Output, test.Failure) {
		for line := range strings.Lines(text) {
			fmt.Fprintf(w, "     %s\n", strings.TrimSuffix(line, "\n"))
		}
	}
}
