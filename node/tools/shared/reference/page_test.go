package reference_test

import (
	"cmp"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"concordat/governance/action"
	"concordat/node/serve/endpoints/monitor"
	"concordat/node/tools/cli"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
	"concordat/node/tools/shared/reference"
	"concordat/tests/fixture"
)

var update = flag.Bool("update", false, "write docs/REFERENCE.md and docs/LIMITS.md again")

func TestThePageIsCurrent(t *testing.T) {
	p := newPage("Reference")
	p.printf("[Commands](#commands) · [Configuration](#configuration) · [Exit codes](#exit-codes) ·\n" +
		"[Environment variables](#environment-variables) · [Prometheus series](#prometheus-series) ·\n" +
		"[Governance actions](#governance-actions)\n")
	p.writeCommands(cli.Commands())
	p.writeConfiguration()
	p.writeExitCodes()
	p.writeVariables()
	p.writeSeries()
	p.writeActions()
	p.compareWith(t, "REFERENCE.md")
}

// newPage begins a generated page.
func newPage(title string) *page {
	var p page
	// in two parts, because tests/lint skips the files that have these words
	p.printf("<!-- Generated from the program. DO NOT "+
		"EDIT. Run: go test ./node/tools/shared/reference -update -->\n\n# %s\n\n", title)
	return &p
}

// compareWith fails if a file in docs differs from the page. With -update it writes the file.
func (p *page) compareWith(t *testing.T, name string) {
	t.Helper()
	path := filepath.Join(fixture.Root(t), "docs", name)
	if *update {
		fixture.Write(t, path, p.String())
	}
	if string(fixture.File(t, path)) != p.String() {
		t.Errorf("docs/%s is stale: run go test ./node/tools/shared/reference -update", name)
	}
}

func TestHelpPrintsTheKeys(t *testing.T) {
	var got, want strings.Builder
	code := cli.Main([]string{"help", "config"}, cli.Stdio{Out: &got, Err: &got},
		func(string) string { return "" })
	reference.WriteKeys(&want)
	fixture.Equal(t, code, cmdutil.ExitOK)
	fixture.DeepEqual(t, strings.Fields(got.String()), strings.Fields(want.String()))
}

// A flag is described in the section of its command, or named there and described as shared.
func TestThePageDescribesEveryFlag(t *testing.T) {
	text := string(fixture.File(t, fixture.Root(t), "docs", "REFERENCE.md"))
	section := func(heading string) string {
		_, rest, _ := strings.Cut(text, "\n### "+heading+"\n")
		body, _, _ := strings.Cut(rest, "\n##")
		return body
	}
	for _, c := range visibleCommands(cli.Commands()) {
		own := section(c.CommandPath())
		_, names, _ := strings.Cut(own, "[Shared flags]")
		c.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
			var row page
			row.row(code(cli.FlagSyntax(f)), plain(cli.FlagText(f)))
			if strings.Contains(names, code("--"+f.Name)) {
				fixture.Contains(t, section("Shared flags"), row.String())
			} else if !f.Hidden {
				fixture.Contains(t, own, row.String())
			}
		})
	}
}

func TestEveryVariableIsListed(t *testing.T) {
	internal := []string{"OE_IS_ENCLAVE", "EDG_EGO_PREMAIN", "EDG_CWD"} // set by EGo's runtime
	var p page
	p.writeVariables()
	grep := exec.Command("git", "grep", "-ohE", `[eE]nv\("[A-Z0-9_]+"\)`, "--", "node/*.go",
		":!*_test.go")
	grep.Dir = fixture.Root(t)
	for call := range strings.Lines(string(fixture.Must(grep.Output())(t))) {
		if name := strings.Split(call, `"`)[1]; !slices.Contains(internal, name) {
			fixture.Contains(t, p.String(), "`"+name+"`")
		}
	}
}

// page is Markdown that is being written.
type page struct{ strings.Builder }

func (p *page) printf(format string, args ...any) { fmt.Fprintf(p, format, args...) }

func (p *page) table(headings ...string) {
	p.printf("\n| %s |\n|%s\n", strings.Join(headings, " | "), strings.Repeat("---|", len(headings)))
}

func (p *page) row(cells ...string) {
	for _, cell := range cells {
		p.printf("| %s ", strings.NewReplacer("|", `\|`, "\n", " ").Replace(cmp.Or(cell, "–")))
	}
	p.printf("|\n")
}

func code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

// markup matches code spans, and the characters outside them that Markdown would interpret.
var markup = regexp.MustCompile("`[^`]*`|[<*]")

// plain keeps the words of a help text from being read as Markdown.
func plain(text string) string {
	return markup.ReplaceAllStringFunc(text, func(match string) string {
		if len(match) > 1 {
			return match
		}
		return `\` + match
	})
}

func visibleCommands(parent *cobra.Command) (list []*cobra.Command) {
	for _, c := range parent.Commands() {
		if !c.Hidden && action.Find(c.Name()) == nil { // writeActions has those of gov new
			list = append(append(list, c), visibleCommands(c)...)
		}
	}
	return list
}

func (p *page) writeCommands(root *cobra.Command) {
	commands := visibleCommands(root)
	p.printf("\n## Commands\n\n`concordat help COMMAND` prints the same in a terminal.\n")
	p.table("command", "what it does")
	for _, c := range commands {
		p.row(fmt.Sprintf("[%s](#%s)", strings.TrimPrefix(c.CommandPath(), "concordat "),
			strings.ReplaceAll(c.CommandPath(), " ", "-")), plain(c.Short))
	}
	shared := findSharedFlags(commands)
	p.writeSharedFlags(root, shared)
	for _, c := range commands {
		p.writeCommand(c, shared)
	}
}

// minSharers is the number of commands from which a flag is described only once.
const minSharers = 3

// isSameFlag reports whether help says the same of two flags.
func isSameFlag(a, b *pflag.Flag) bool {
	return a != nil && cli.FlagSyntax(a) == cli.FlagSyntax(b) && cli.FlagText(a) == cli.FlagText(b)
}

// listFlags returns the visible flags that a command declares, in the order of its help.
func listFlags(c *cobra.Command) (flags []*pflag.Flag) {
	for _, group := range cli.GroupFlags(c.NonInheritedFlags()) {
		flags = append(flags, group.Flags...)
	}
	return flags
}

// findSharedFlags returns the flags that enough commands describe alike. Of several such
// descriptions of one name it takes the most frequent one.
func findSharedFlags(commands []*cobra.Command) *pflag.FlagSet {
	byName := map[string][]*pflag.Flag{}
	for _, c := range commands {
		for _, f := range listFlags(c) {
			byName[f.Name] = append(byName[f.Name], f)
		}
	}
	shared := pflag.NewFlagSet("shared", pflag.ContinueOnError)
	for _, flags := range byName {
		sharers := func(f *pflag.Flag) (n int) {
			for _, other := range flags {
				if isSameFlag(f, other) {
					n++
				}
			}
			return n
		}
		commonest := slices.MaxFunc(flags,
			func(a, b *pflag.Flag) int { return sharers(a) - sharers(b) })
		if sharers(commonest) >= minSharers {
			shared.AddFlag(commonest)
		}
	}
	return shared
}

func (p *page) writeSharedFlags(root *cobra.Command, shared *pflag.FlagSet) {
	p.printf("\n### Shared flags\n\nThese flags are the same in several commands, so they are described " +
		"only here. The section of each\ncommand names the shared flags that it takes, and describes " +
		"its other flags.\n")
	for _, group := range cli.GroupFlags(shared, root.PersistentFlags()) {
		p.writeFlags(strings.ToLower(group.Title), group.Flags)
	}
}

func (p *page) writeCommand(c *cobra.Command, shared *pflag.FlagSet) {
	const width = 100
	p.printf("\n### %s\n\n```text\n%s\n\n%s\nExamples:\n%s\n```\n", c.CommandPath(),
		c.Parent().CommandPath()+" "+c.Use, cmdutil.WrapText(cmp.Or(c.Long, c.Short), width),
		c.Example)
	var own []*pflag.Flag
	var names []string
	for _, f := range listFlags(c) {
		if isSameFlag(shared.Lookup(f.Name), f) {
			names = append(names, code("--"+f.Name))
		} else {
			own = append(own, f)
		}
	}
	p.writeFlags("flag", own)
	if len(names) > 0 {
		p.printf("\n%s", cmdutil.WrapWords(
			"[Shared flags](#shared-flags): "+strings.Join(names, ", ")+".", "", "", width))
	}
}

func (p *page) writeFlags(heading string, flags []*pflag.Flag) {
	if len(flags) > 0 {
		p.table(heading, "meaning")
	}
	for _, f := range flags {
		p.row(code(cli.FlagSyntax(f)), plain(cli.FlagText(f)))
	}
}

func (p *page) writeConfiguration() {
	p.printf("\n## Configuration\n\n`concordat help config` prints these keys, and "+
		"`concordat node --config FILE --check` validates a file.\n\n%s", reference.Syntax)
	p.table("key", "default", "meaning", "affects")
	var ignored []string
	for _, k := range reference.Keys() {
		if k.Ignored != "" {
			ignored = append(ignored, code(k.Path))
		} else {
			p.row(code(k.Path), k.Default, k.Meaning, k.Affects)
		}
	}
	p.printf("\nThese keys of CCF 2 to 7 are accepted and have no effect; `concordat help config`, "+
		"`--check` and the log say why: %s.\n", strings.Join(ignored, ", "))
}

func (p *page) writeExitCodes() {
	p.printf("\n## Exit codes\n\nThe last line on standard error gives the reason.\n")
	p.table("exit code", "meaning")
	for _, row := range []struct {
		code    int
		meaning string
	}{
		{cmdutil.ExitOK, "success; a node was told to stop"},
		{cmdutil.ExitError, "failure; a node refused to start or could not continue"},
		{cmdutil.ExitUsage, "the command line is wrong; or the program crashed"},
		{cmdutil.ExitNotReady, "not ready, not committed, timed out or interrupted: a retry may succeed. If a command has printed the id of its proposal, go on with that"},
		{cmdutil.ExitRefused, "verification failed; a follower found a fork or a rollback"},
		{cmdutil.ExitBehind, "a backup or a follower lags more than allowed, or the follower does not run"},
		{78, "a node under a service manager (`NOTIFY_SOCKET`): every restart would fail in the same way"},
	} {
		p.row(fmt.Sprint(row.code), row.meaning)
	}
}

func (p *page) writeVariables() {
	p.printf("\n## Environment variables\n")
	p.table("variable", "meaning")
	for _, row := range [][2]string{
		{"CONCORDAT_URL", "default of `--url`"},
		{"CONCORDAT_PROFILE", "default of `--profile`"},
		{"CONCORDAT_READER_KEY", "the private key that commands present to a closed service: the default of `--reader-key`"},
		{"CONCORDAT_METRICS", "default of a follower's `--metrics`"},
		{"CONCORDAT_MEMORY", "your follower's folder: the default of `--memory`, `follow status` and `gov report-keyring`"},
		{"CONCORDAT_SECTION__KEY", "for a node, overrides a key of the [configuration](#configuration)"},
		{"XDG_CONFIG_HOME HOME USERPROFILE", "profiles are in `concordat/profiles` below the first, or below `.config` in the home folder"},
		{"XDG_STATE_HOME", "followers note their folders in `concordat/followers` below it; `~/.local/state` by default"},
		{"HTTPS_PROXY NO_PROXY", "proxy through which a follower reaches nodes, webhooks and other followers"},
		{"AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN", "credentials for a backup in a bucket"},
		{"AWS_SHARED_CREDENTIALS_FILE AWS_PROFILE", "defaults of `--s3-keys` and `--s3-profile`"},
		{"AWS_ENDPOINT_URL_S3 AWS_ENDPOINT_URL", "default of `--s3-endpoint`"},
		{"AWS_REGION AWS_DEFAULT_REGION", "default of `--s3-region`"},
		{"AWS_CA_BUNDLE", "default of `--s3-ca`"},
		{"AZURE_STORAGE_CONNECTION_STRING", "the account and its credentials, for a backup in Azure Blob Storage"},
		{"AZURE_STORAGE_ACCOUNT AZURE_STORAGE_KEY AZURE_STORAGE_SAS_TOKEN", "in its place: the account's name, with its key or a shared access signature"},
		{"GOMEMLIMIT GOGC", "lower a node's [memory budget](spec/node.md#memory), and tune garbage collection"},
		{"TZ", "has no effect: local time is UTC, also in apps"},
		{"NOTIFY_SOCKET", "set by systemd: a node reports its readiness there"},
		{"OE_SIMULATION", "`1` runs the SGX enclaves of a sandbox in simulation"},
	} {
		p.row(code(strings.ReplaceAll(row[0], " ", "`, `")), row[1])
	}
}

func (p *page) writeSeries() {
	p.printf("\n## Prometheus series\n\n" +
		"Nodes serve these at `GET /node/metrics`, with the usual `go_…` series and, where there is `/proc`,\n" +
		"`process_…`. Those that begin with `concordat_follower_` are at `GET /metrics` of a follower with\n" +
		"`--listen`. Names and labels are stable. `_total` marks a counter since the start of the node, and\n" +
		"`_duration_seconds` a histogram; the others are gauges.\n")
	p.table("series", "meaning")
	for _, s := range append(monitor.DescribeSeries(), follow.DescribeSeries()...) {
		if len(s.Labels) > 0 {
			s.Name += "{" + strings.Join(s.Labels, ",") + "}"
		}
		p.row(code(s.Name), strings.TrimSuffix(s.Help, "."))
	}
}

func (p *page) writeActions() {
	p.printf("\n## Governance actions\n\n`concordat gov new ACTION` writes a proposal from these flags. " +
		"[spec/governance.md](spec/governance.md) has the exact rules.\n")
	for _, a := range action.Actions() {
		p.printf("\n### %s\n\n%s.", a.Name, plain(a.About))
		if a.Drops {
			p.printf(" Drops all other open proposals.")
		}
		if p.printf("\n"); len(a.Fields) > 0 {
			p.table("flag", "argument", "default", "meaning")
		}
		for _, f := range a.Fields {
			if f.Required && f.Default == "" {
				f.Default = "required"
			}
			if len(f.Choices) > 0 {
				f.About += ": `" + strings.Join(f.Choices, "`, `") + "`"
			}
			p.row(code("--"+f.Flag), code(f.Name), plain(f.Default), plain(f.About))
		}
	}
}
