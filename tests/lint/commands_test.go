package lint

import (
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const (
	commandLine    = "node/tools/cli"
	commandHelpers = commandLine + "/cmdutil"
)

// commandLineUsers ship the whole command line as a program, or write its manual pages.
var commandLineUsers = []string{"node/app", "node/deploy/man"}

// checkCommandImport returns why a package may not import another, or "".
func checkCommandImport(from, to string) string {
	from, to = strings.TrimPrefix(from, module), strings.TrimPrefix(to, module)
	switch {
	case from == commandLine || in(from, "tests"):
	case in(from, commandLine):
		if in(to, commandLine) && to != commandHelpers {
			return "only " + commandLine + " assembles commands: move shared flags to cmdutil, and shared logic out of cli"
		}
	case to == commandLine || in(to, "github.com/spf13"):
		if !slices.Contains(commandLineUsers, from) {
			return "only a program's entry uses the command line"
		}
	case in(to, commandLine):
		return "take values and return typed errors: flags and exit codes are for commands"
	}
	return ""
}

func TestCommandsImportNoCommands(t *testing.T) {
	usesHelpers := false
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			usesHelpers = usesHelpers || imp == module+commandHelpers
			if why := checkCommandImport(p.ImportPath, imp); why != "" {
				t.Errorf("%s imports %s: %s", p.ImportPath, imp, why)
			}
		}
	}
	fixture.Equal(t, usesHelpers, true, "this test checks the wrong folder")
}

func TestTheRuleForCommandsRefuses(t *testing.T) {
	const (
		root, helpers = module + commandLine, module + commandHelpers
		up, gov       = root + "/up", root + "/gov"
		logic, app    = module + "node/tools/recover/approve", module + "node/app"
	)
	for edge, isRefused := range map[[2]string]bool{
		{up, gov}: true, {up, root}: true, {helpers, up}: true,
		{logic, helpers}: true, {logic, up}: true, {logic, root}: true, {app, up}: true,
		{logic, "github.com/spf13/cobra"}: true, {logic, "github.com/spf13/pflag"}: true,

		{root, up}: false, {up, helpers}: false, {up, logic}: false, {helpers, logic}: false,
		{app, root}: false, {up, "github.com/spf13/cobra"}: false,
	} {
		fixture.Equal(t, checkCommandImport(edge[0], edge[1]) != "", isRefused, edge)
	}
}
