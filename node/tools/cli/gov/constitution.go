package gov

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"concordat/governance/constitution"
	"concordat/js-apps/runtime"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/constitutions"
	"concordat/node/tools/govern/upgrade"
)

func (a app) constitutionCmd() *cobra.Command {
	var f cmdutil.ServiceFlags
	var renew bool
	c := &cobra.Command{
		Use:   "constitution [FILE]...",
		Short: "Print the default constitution, or your own with Concordat's actions",
		Long: "The default constitution accepts a proposal when more than half of the active members voted for it. Until the service is open, all founders count.\n" +
			"With files, or a folder with CCF's four, it prints them completed, exactly as `concordat init service` founds with them.\n" +
			"--upgrade prints the constitution of the service at --url, or those files, with today's text for each file of a release, and with the\n" +
			"actions that it lacks. Edited files stay, and the fixes that they lack are listed on standard error.",
		Example: "  concordat gov constitution > constitution.js\n" +
			"  concordat gov constitution governance/constitution | sha256sum\n" +
			"  concordat gov constitution --upgrade > constitution.js && concordat gov new set_constitution --file constitution.js > upgrade.json",
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) (err error) {
			text, end := constitution.Default(), "\n"
			switch {
			case len(args) > 0:
				text, err = a.completeFiles(args,
					constitutions.Options{Founding: true, Renew: renew})
				end = "" // so that the output has the digest of an invitation
			case renew:
				text, err = a.fetchUpgradedConstitution(c.Context(), &f)
			}
			if err != nil {
				return err
			}
			return a.PrintData(map[string]string{"constitution": text}, func(w io.Writer) {
				fmt.Fprint(w, text, end)
			})
		},
	}
	f.AddFlags(c, a.Env)
	f.AddExpiredFlag(c)
	c.Flags().BoolVar(&renew, "upgrade", false,
		"print the service's own constitution, or the named files, brought up to date")
	return c
}

// completeFiles returns the constitution that words of the command line name, completed.
func (a app) completeFiles(words []string, o constitutions.Options) (string, error) {
	files, err := a.ReadConstitution(words...)
	if err != nil {
		return "", err
	}
	defer runtime.Restrict(nil)() // they are the member's own files
	whole, err := a.CompleteConstitution(files, o)
	if err != nil {
		return "", err
	}
	return whole.Text, nil
}

// readAmendment returns the text that set_constitution proposes.
func (a app) readAmendment(f *proposeFlags, words []string) (string, error) {
	if f.unchecked {
		files, err := a.ReadConstitution(words...)
		return constitution.Join(files), err
	}
	text, err := a.completeFiles(words, constitutions.Options{})
	if constitutions.IsFault(err) {
		err = f.refusedIfFault(fmt.Errorf("%w (--unchecked sends it anyway)", err))
	}
	return text, err
}

// refusedIfFault gives a dry run of a constitution that does not load the exit code of a refusal.
func (f *proposeFlags) refusedIfFault(err error) error {
	if f.dryRun && constitutions.IsFault(err) {
		return cmdutil.Refused(err)
	}
	return err
}

// fetchUpgradedConstitution returns a service's constitution, brought up to date.
func (a app) fetchUpgradedConstitution(ctx context.Context,
	f *cmdutil.ServiceFlags) (string, error) {
	service, err := f.Connect()
	if err != nil {
		return "", err
	}
	text, err := service.Constitution(ctx)
	if err != nil {
		return "", err
	}
	policy, err := service.JoinPolicy(ctx)
	if err != nil {
		return "", err
	}
	next, err := constitutions.Upgrade(text, len(policy.Virtual.HostData) > 0)
	if errors.Is(err, runtime.ErrForeign) {
		return "", fmt.Errorf("%w: use a program with a confined engine, or name your own files of the constitution", err)
	} else if err != nil {
		return "", fmt.Errorf("%w: correct the text that `concordat call /gov/service/constitution` prints, and propose it with `concordat gov new set_constitution`", err)
	}
	a.printNotes(upgrade.DescribeConstitution(text, next))
	return next.Text, nil
}
