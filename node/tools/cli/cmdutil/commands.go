package cmdutil

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"concordat/ledger/base/escape"
)

// Group returns a command that only has other commands. The caller fills in the long text and the
// example of its help.
func Group(head cobra.Command, commands ...*cobra.Command) *cobra.Command {
	c := &head
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			return UnknownCommand(c, args[0])
		}
		return nil
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	c.AddCommand(commands...)
	return c
}

// UnknownCommand returns the error for a command that c does not have, with similar ones that it
// has.
func UnknownCommand(c *cobra.Command, name string) error {
	text := fmt.Sprintf("%s has no command %q", c.CommandPath(), name)
	suggestions := suggestCommands(c, name)
	if len(suggestions) == 0 { // people leave out the group: verify for ledger verify
		for _, group := range c.Commands() {
			for _, found := range suggestCommands(group, name) {
				suggestions = append(suggestions, group.Name()+" "+found)
			}
		}
	}
	if len(suggestions) > 0 {
		text += fmt.Sprintf(" (did you mean %s?)", strings.Join(suggestions, " or "))
	}
	return errors.New(text)
}

func suggestCommands(c *cobra.Command, name string) []string {
	c.SuggestionsMinimumDistance = 2
	return c.SuggestionsFor(name)
}

// argumentAnnotation marks the flags of MarkActionArgument.
const argumentAnnotation = "action-argument"

// MarkActionArgument says that a flag gives an argument of a governance action. The action decides
// what its name means, so help lists it among the command's own flags, with its type as the
// placeholder.
func MarkActionArgument(f *pflag.Flag) {
	f.Annotations = map[string][]string{argumentAnnotation: nil}
}

// IsActionArgument reports whether MarkActionArgument has marked a flag.
func IsActionArgument(f *pflag.Flag) bool {
	_, marked := f.Annotations[argumentAnnotation]
	return marked
}

// shellSafe matches texts without special characters for a shell.
var shellSafe = regexp.MustCompile(`^[\pL\pN_@%+=:,./-]+$`)

// ShellQuote returns a text in a form that a shell reads as one word, for command lines that people
// copy.
func ShellQuote(text string) string {
	if shellSafe.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// ExactArgs is cobra.ExactArgs with an error that names what is wanted.
func ExactArgs(n int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) != n {
			return fmt.Errorf("want %s, not %s", what,
				escape.Plural(len(args), "argument", "arguments"))
		}
		return nil
	}
}

// AtLeastOne demands one argument or more.
func AtLeastOne(what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return fmt.Errorf("want %s", what)
		}
		return nil
	}
}

// AtMostOne demands one argument or none.
func AtMostOne(what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > 1 {
			return fmt.Errorf("want at most %s, not %d arguments", what, len(args))
		}
		return nil
	}
}
