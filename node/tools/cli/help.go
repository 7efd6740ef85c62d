// help.go writes the help of every command, for the width of the terminal.

package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"concordat/node/tools/cli/cmdutil"
)

// Widths of help, in columns.
const (
	pipedHelpWidth = 80 // if the output is no terminal
	minHelpWidth   = 40
	maxHelpWidth   = 100 // longer rows are hard to read
)

// helpWidth returns the width of help that goes to w.
func helpWidth(w io.Writer) int {
	return min(max(cmp.Or(cmdutil.TerminalColumns(w), pipedHelpWidth), minHelpWidth), maxHelpWidth)
}

// printHelp is the help function of all commands. Main reports a write that failed.
func printHelp(c *cobra.Command, _ []string) {
	fmt.Fprint(c.OutOrStdout(), renderHelp(c, helpWidth(c.OutOrStdout())))
}

func renderHelp(c *cobra.Command, width int) string {
	var page strings.Builder
	page.WriteString(cmdutil.WrapText(cmp.Or(c.Long, c.Short), width))
	page.WriteString("\nUsage:\n")
	for _, line := range usageLines(c) {
		page.WriteString(cmdutil.WrapWords(line, "  ", "      ", width))
	}
	if c.Example != "" {
		page.WriteString("\nExamples:\n")
		for line := range strings.SplitSeq(c.Example, "\n") {
			page.WriteString(cmdutil.WrapCommand(line, width))
		}
	}
	page.WriteString(renderLists(listCommands(c), width))
	page.WriteString(renderLists(listFlags(c), width))
	if c.HasAvailableSubCommands() {
		page.WriteString("\n" + cmdutil.WrapText(
			"`"+c.CommandPath()+" COMMAND --help` explains a command.", width))
	}
	return page.String()
}

func usageLines(c *cobra.Command) []string {
	own := c.CommandPath() + strings.TrimPrefix(c.Use, c.Name()) + " [flags]"
	below := c.CommandPath() + " COMMAND"
	switch {
	case !c.HasAvailableSubCommands():
		return []string{own}
	case c.Use == c.Name(): // it only has other commands
		return []string{below}
	}
	return []string{own, below}
}

// helpList is a titled list of commands or flags.
type helpList struct {
	title string
	items []helpItem
}

type helpItem struct{ name, text string }

func listCommands(c *cobra.Command) (lists []helpList) {
	others := &cobra.Group{Title: "Available Commands:"}
	if len(c.Groups()) > 0 {
		others.Title = "Additional Commands:"
	}
	for _, group := range append(slices.Clone(c.Groups()), others) {
		list := helpList{title: group.Title}
		for _, sub := range c.Commands() {
			if sub.GroupID == group.ID && !sub.Hidden {
				list.items = append(list.items, helpItem{sub.Name(), sub.Short})
			}
		}
		lists = append(lists, list)
	}
	return lists
}

func listFlags(c *cobra.Command) (lists []helpList) {
	c.InitDefaultHelpFlag()
	for _, group := range GroupFlags(c.LocalFlags(), c.InheritedFlags()) {
		list := helpList{title: group.Title + ":"}
		for _, f := range group.Flags {
			list.items = append(list.items, helpItem{FlagSyntax(f), FlagText(f)})
		}
		lists = append(lists, list)
	}
	return lists
}

// renderLists writes the texts of all lists in one column, which begins in the first two fifths of
// a row. A name that reaches into it gets a row of its own.
func renderLists(lists []helpList, width int) string {
	const margin, gap, minColumn = "  ", 2, 6
	column := minColumn
	for _, list := range lists {
		for _, item := range list.items {
			if end := len([]rune(margin+item.name)) + gap; end <= width*2/5 {
				column = max(column, end)
			}
		}
	}
	indent := strings.Repeat(" ", column)
	var rows strings.Builder
	for _, list := range lists {
		if len(list.items) > 0 {
			rows.WriteString("\n" + cmdutil.WrapWords(list.title, "", "", width))
		}
		for _, item := range list.items {
			first := fmt.Sprintf("%-*s", column, margin+item.name)
			if len([]rune(margin+item.name))+gap > column {
				rows.WriteString(margin + item.name + "\n")
				first = indent
			}
			rows.WriteString(cmdutil.WrapWords(item.text, first, indent, width))
		}
	}
	return rows.String()
}

// FlagSyntax returns a flag as help shows it: its names, and the placeholder of its value.
func FlagSyntax(f *pflag.Flag) string {
	syntax := strings.TrimSpace("--" + f.Name + " " + placeholderOf(f))
	if f.Value.Type() == "stringSlice" {
		syntax += ",…"
	}
	if f.Shorthand != "" {
		return "-" + f.Shorthand + ", " + syntax
	}
	return syntax
}

// FlagText returns what help says of a flag, with its default unless that stands for none.
func FlagText(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "false", "0", "0s", "-1", "-1ns", "[]":
		return f.Usage
	}
	return f.Usage + " (default: " + strings.Trim(f.DefValue, "[]") + ")"
}
