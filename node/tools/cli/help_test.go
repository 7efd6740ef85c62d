package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// checkWidth reports each row that is too wide, unless it has one word or one quoted text alone.
func checkWidth(t *testing.T, what, text string, width int) {
	t.Helper()
	for row := range strings.SplitSeq(text, "\n") {
		words := strings.TrimSpace(strings.TrimSuffix(row, ` \`))
		if len([]rune(row)) > width && strings.Contains(words, " ") && words[0] != '\'' {
			t.Errorf("%s: a row is wider than %d columns: %q", what, width, row)
		}
	}
}

func TestHelpFitsEachWidthAndLosesNoWord(t *testing.T) {
	visitCommands(Commands(), func(c *cobra.Command) {
		for _, width := range []int{minHelpWidth, pipedHelpWidth, maxHelpWidth} {
			page := renderHelp(c, width)
			checkWidth(t, c.CommandPath(), page, width)
			words := strings.Join(strings.Fields(page), " ")
			texts := []string{c.Long}
			c.Flags().VisitAll(func(f *pflag.Flag) {
				if !f.Hidden {
					texts = append(texts, FlagSyntax(f)+" "+f.Usage)
				}
			})
			for _, sub := range c.Commands() {
				if !sub.Hidden {
					texts = append(texts, sub.Name()+" "+sub.Short)
				}
			}
			for _, text := range texts {
				fixture.Contains(t, words, strings.Join(strings.Fields(text), " "))
			}
			// A shell drops each backslash with its newline, and then reads the example itself.
			fixture.Contains(t, strings.ReplaceAll(page, "\\\n      ", ""), c.Example+"\n")
		}
	})
}

func TestHelpWithoutATerminalHas80Columns(t *testing.T) {
	for _, args := range []string{"", "help gov vote", "gov vote -h", "help config", "help help"} {
		got := runCLI(t, strings.Fields(args)...).Exits(exitOK).PrintsNoStderr()
		checkWidth(t, args, got.Out, 80)
	}
}

// flagsByTitle returns the titles of the lists of flags in a page of help, and the flags of each.
func flagsByTitle(page string) (titles []string, flags map[string][]string) {
	flags = map[string][]string{}
	title := ""
	for row := range strings.SplitSeq(page, "\n") {
		if !strings.HasPrefix(row, " ") {
			title = row
		} else if strings.HasPrefix(row, "  -") {
			if flags[title] == nil {
				titles = append(titles, title)
			}
			flags[title] = append(flags[title], strings.Fields(row[strings.Index(row, "--"):])[0])
		}
	}
	return titles, flags
}

func TestHelpListsOwnFlagsThenConnectionThenOverrides(t *testing.T) {
	order := []string{
		"Flags:", "Connection and credentials:", "Overrides for disasters:", "Flags of every command:",
	}
	visitCommands(Commands(), func(c *cobra.Command) {
		titles, flags := flagsByTitle(renderHelp(c, pipedHelpWidth))
		fixture.DeepEqual(t, titles, slices.DeleteFunc(slices.Clone(order),
			func(title string) bool { return flags[title] == nil }), c.CommandPath())
	})
	_, vote := flagsByTitle(runCLI(t, "gov", "vote", "--help").Out)
	fixture.DeepEqual(t, vote[order[0]],
		strings.Fields("--accept --ballot --no --timeout --unchecked --wait --yes"))
	fixture.Equal(t, slices.Contains(vote[order[1]], "--url"), true)
	fixture.DeepEqual(t, vote[order[2]], strings.Fields(
		"--accept-discrepancy --accept-fork --accept-keyring-loss --accept-loss --expired"))
	// Here --cert is the argument of the action, and no credential.
	_, setUser := flagsByTitle(runCLI(t, "gov", "new", "set_user", "--help").Out)
	fixture.Equal(t, setUser[order[0]][0], "--cert")
}

func TestTheFirstPageShowsTheWayToARealService(t *testing.T) {
	page := runCLI(t).Prints("  concordat init member ", "  concordat init service ",
		"  concordat join ", "  concordat up\n").Out
	fixture.Equal(t, strings.Contains(page, "--config"), false)
}

// A flag that takes another kind of value than others of its name has another meaning, and needs
// another name.
func TestAFlagNameTakesOneKindOfValue(t *testing.T) {
	kinds := map[string]string{}
	visitCommands(Commands(), func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Hidden || cmdutil.IsActionArgument(f) {
				return
			}
			kind := placeholderOf(f)
			if c.CommandPath() == "concordat dev join" && f.Name == "replaces" {
				kind = "NAME" // the nodes of a sandbox have numbers as their names
			}
			if kind == unknownPlaceholder {
				t.Errorf("%s: add --%s to placeholders", c.CommandPath(), f.Name)
			}
			if other, seen := kinds[f.Name]; seen && other != kind {
				t.Errorf("%s: --%s takes %q, and elsewhere %q", c.CommandPath(), f.Name, kind, other)
			}
			kinds[f.Name] = kind
		})
	})
	for placeholder, names := range placeholders {
		for name := range strings.FieldsSeq(names) {
			fixture.Equal(t, kinds[name], placeholder, "the placeholder of", name)
		}
	}
	grouped := map[string]bool{}
	for _, group := range flagGroups {
		for name := range strings.FieldsSeq(group.names) {
			if _, exists := kinds[name]; grouped[name] || !exists && name != "help" {
				t.Errorf("--%s is in two groups, or no command has it", name)
			}
			grouped[name] = true
		}
	}
}
