package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"concordat/js-apps/runtime/region"
	"concordat/tests/fixture"
)

// runCLI runs one command line in process.
func runCLI(t *testing.T, args ...string) fixture.CommandResult {
	return runCLIWithEnv(t, nil, args...)
}

// runCLIWithEnv does so with an environment.
func runCLIWithEnv(t *testing.T, env map[string]string, args ...string) fixture.CommandResult {
	return fixture.Command(t, args, func(out, errs io.Writer) int {
		return Main(args, Stdio{In: strings.NewReader(""), Out: out, Err: errs},
			func(name string) string { return env[name] })
	})
}

// visitCommands visits all commands that --help shows.
func visitCommands(c *cobra.Command, f func(*cobra.Command)) {
	f(c)
	for _, sub := range c.Commands() {
		if !sub.Hidden {
			visitCommands(sub, f)
		}
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	n := 0
	visitCommands(Commands(), func(c *cobra.Command) {
		n++
		path := strings.Fields(c.CommandPath())[1:]
		got := runCLI(t, append(path, "--help")...).Exits(exitOK).Prints("Usage:", "--output")
		if c.Short == "" || !strings.Contains(got.Out, "Examples:\n  ") {
			t.Errorf("%s: no example in its help", c.CommandPath())
		}
		for _, line := range strings.Split(c.Example, "\n") {
			if !strings.Contains(line, "concordat ") {
				t.Errorf("%s: example %q does not call the binary", c.CommandPath(), line)
			}
		}
	})
	if n < 17 {
		t.Errorf("only %d commands", n)
	}
}

// TestExamplesParse parses the flags of all examples, because an example must not have a flag that
// does not exist.
func TestExamplesParse(t *testing.T) {
	a := newApp(Stdio{}, noEnv)
	visitCommands(a.rootCmd(), func(c *cobra.Command) {
		for _, line := range strings.Split(c.Example, "\n") {
			for _, part := range strings.Split(line, "|") {
				part, _, _ = strings.Cut(part, ">")
				_, part, ok := strings.Cut(part, "concordat ")
				if !ok {
					continue
				}
				args := asNodeCommand(strings.Fields(part))
				root := newApp(Stdio{}, noEnv).rootCmd()
				found, rest, err := root.Find(args)
				if err == nil {
					err = found.ParseFlags(rest)
				}
				if err == nil {
					err = found.ValidateArgs(found.Flags().Args())
				}
				fixture.NoError(t, err, c.CommandPath(), "example", part)
			}
		}
	})
}

// A fault in the command line itself gives exit code 2, with the reason and the place of the help.
func TestUsageErrors(t *testing.T) {
	for _, tt := range []struct {
		args string
		want []string
	}{
		{"nosuch", []string{`has no command "nosuch"`, "`concordat --help`"}},
		{"ledgr", []string{"did you mean ledger?"}},
		{"verfiy", []string{"did you mean ", "ledger verify", "receipt verify"}},
		{"ledger bogus", []string{`concordat ledger has no command "bogus"`, "`concordat ledger --help`"}},
		{"gov prpose x", []string{"did you mean propose?"}},
		{"help nosuch", []string{`no command "nosuch"`}},
		{"help gov nosuch", []string{`concordat gov has no command "nosuch"`}},
		{"--nosuch", []string{"unknown flag: --nosuch"}},
		{"gov show --nosuch", []string{"unknown flag: --nosuch", "`concordat gov show --help`"}},
		{"gov show a b", []string{"want at most one proposal's id, not 2 arguments"}},
		{"gov vote", []string{"want the proposal's id, not 0 arguments"}},
		{"gov vote a b", []string{"not 2 arguments"}},
		{"gov propose", []string{"want the proposal's file, or -"}},
		{"gov members x", []string{"want no arguments, not 1 argument"}},
		{"gov activate", []string{"--member-cert and --member-key are missing"}},
		{"gov activate --member-cert a --member-key b --timeout 0s", []string{"--timeout 0s: want more than 0"}},
		{"gov activate --timeout soon", []string{`invalid argument "soon"`}},
		{"gov vote id --no --ballot b --member-cert a --member-key b", []string{"--no and --ballot exclude each other"}},
		{"gov diff", []string{"want the proposal's id, not 0 arguments"}},
		{"gov propose x --dry-run --vote", []string{"--dry-run submits nothing"}},
		{"gov propose x --dry-run --prepare r", []string{"--dry-run submits nothing"}},
		{"gov vote id --prepare r", []string{"--member-cert is missing"}},
		{"gov vote id --prepare r --member-cert c --member-key k", []string{"--member-key and --prepare exclude each other"}},
		{"gov vote --finish r", []string{"--signature is missing"}},
		{"gov vote id --finish r --signature s", []string{"want no arguments with --finish"}},
		{"gov withdraw --finish r --prepare p --signature s", []string{"--prepare and --finish exclude each other"}},
		{"ledger verify", []string{"want the ledger's directories"}},
		{"ledger show", []string{"want the ledger's directories"}},
		{"ledger show x --from one", []string{`invalid argument "one"`}},
		{"ledger show x --from 5 --to 3", []string{"--from 5 is after --to 3"}},
		{"receipt verify", []string{"want the receipt's file, or -"}},
		{"receipt verify x --claims-digest 00", []string{"want 64 hex digits"}},
		{"receipt verify x --transaction 2", []string{`--transaction "2"`}},
		{"app proposal", []string{"want the app's folder"}},
		{"dev a b", []string{"want at most the app's folder, not 2 arguments"}},
		{"dev --nodes 8", []string{"want 1 to 7"}},
		{"dev --nodes 3 --http-port 65534", []string{"want 0 to 65533"}},
		{"dev join --replaces -2", []string{"--replaces"}},
		{"dev join --http-port 65536", []string{"--http-port"}},
		{"dev --members 0", []string{"at least one member"}},
		{"dev --users -1", []string{"--users -1"}},
		{"dev --http-port 70000", []string{"want 0 to 65535"}},
		{"dev --no-app dir", []string{"--no-app and APP_DIR exclude each other"}},
		{"keygen", []string{"--name is needed"}},
		{"keygen --name a/b", []string{"plain name"}},
		{"keygen --name ..", []string{"plain name"}},
		{"keygen --name a --curve ed25519", []string{`--curve "ed25519": want secp256r1, secp384r1 or secp521r1`}},
		{"node", []string{"--config is missing"}},
		{"node x --config c", []string{"want no arguments"}},
		{"node --config c --log-level loud", []string{`--log-level "loud"`}},
		{"node --config c --set nothing", []string{`--set "nothing": want KEY=VALUE`}},
		{"node --config c --config-timeout 1m", []string{"--config-timeout"}},
		{"--check", []string{"--config is missing"}},
		{"gov constitution --output xml", []string{`--output "xml": want text, json or id`}},
	} {
		got := runCLI(t, strings.Fields(tt.args)...).Exits(exitUsage).PrintsOnly("")
		got.PrintsStderr(tt.want...).PrintsStderr("concordat: ", "--help`")
		fixture.Equal(t, strings.Count(got.Errs, "\n"), 1, tt.args, "lines")
	}
}

// TestErrorsAsJSON: with --output json an error is one JSON object, wherever the flag is.
func TestErrorsAsJSON(t *testing.T) {
	for args, want := range map[string]int{
		"--output json nosuch":                                    2,
		"ledger bogus --output=json":                              2,
		"--nosuch --output json":                                  2,
		"gov vote --output json":                                  2,
		"gov show --nosuch --output=json":                         2,
		"keygen --output json":                                    2,
		"node --output json":                                      2,
		"dev --nodes 0 --output json":                             2,
		"node --config nosuch.json --output json":                 1,
		"--config nosuch.json --output json":                      1,
		"ledger verify nosuch --untrusted --output json":          1,
		"ledger show nosuch --output json":                        1,
		"receipt verify nosuch --output json":                     1,
		"app proposal nosuch --output json":                       1,
		"gov show --output json":                                  1,
		"gov propose nosuch --output json":                        1,
		"gov vote x --member-cert a --member-key b --output json": 1,
	} {
		got := runCLI(t, strings.Fields(args)...).Exits(want)
		var said struct {
			Error    string `json:"error"`
			ExitCode int    `json:"exit_code"`
		}
		fixture.Decode(t, []byte(got.Errs), &said)
		if said.ExitCode != want || said.Error == "" || got.Out != "" &&
			!json.Valid([]byte(got.Out)) {
			t.Errorf("concordat %s: %+v", args, got)
		}
	}
}

// fullDisk is a disk without free space.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// TestFullDisk: a command fails if its redirected result could not be written.
func TestFullDisk(t *testing.T) {
	for _, args := range []string{
		"gov constitution", "--version", "--version --output json",
		"app proposal ../../../js-apps/banking", "help",
	} {
		var errs bytes.Buffer
		code := Main(strings.Fields(args), Stdio{
			In: strings.NewReader(""), Out: fullDisk{}, Err: &errs,
		}, noEnv)
		if code != exitError || !strings.Contains(errs.String(), "no space left") {
			t.Errorf("concordat %s: exit code %d, stderr %q", args, code, &errs)
		}
	}
}

func TestVersion(t *testing.T) {
	for _, flag := range []string{"--version", "-v"} {
		runCLI(t, flag).Exits(exitOK).PrintsOnly("concordat " + Version + "\n")
	}
	runCLI(t, "--version", "--output", "json").Exits(exitOK).
		PrintsOnly("{\n  \"version\": \"" + Version + "\"\n}\n")
	engine := map[region.Form]string{
		region.Plain: "plain, unconfined", region.Wide: "rewritten, confined (wide)",
		region.Masked: "rewritten, confined (masked)",
	}[region.LinkedForm()]
	got := runCLI(t, "version").Exits(exitOK).Prints("built with go",
		"JavaScript engine: "+engine, "explorer: ", "built-in apps: none")
	if !strings.HasPrefix(got.Out, "concordat "+Version+"\n") {
		t.Errorf("version: %+v", got)
	}
}

// TestAppProposal: an endpoint without its function is refused. An async function gives a warning,
// because nothing awaits it.
func TestAppProposal(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		source, says string
		code         int
	}{
		{"export function put() {}", "", exitOK},
		{"export async function put() {}", `concordat: warning: app.json: endpoint PUT "/a": js_function "put" of a.js is async`, exitOK},
		{"export function putt() {}", `concordat: app.json: endpoint PUT "/a": a.js does not export js_function "put": its exports are putt`, exitError},
	} {
		fixture.Tree(t, dir, map[string]string{
			"app.json": `{"endpoints":{"/a":{"put":{"js_module":"a.js","js_function":"put","mode":"readwrite","forwarding_required":"always","authn_policies":[]}}}}`,
			"src/a.js": c.source,
		})
		if c.code == exitOK {
			runCLI(t, "app", "proposal", dir).Exits(exitOK).PrintsNoStderr()
		}
		got := runCLI(t, "app", "proposal", dir, "--ccf").Exits(c.code)
		if !strings.HasPrefix(got.Errs, c.says) || (c.says == "") != (got.Errs == "") {
			t.Errorf("%s: %q", c.source, got.Errs)
		}
		runCLI(t, "app", "proposal", dir, "--unchecked").Exits(exitOK).PrintsNoStderr().
			Prints("set_js_app")
		if got.Code != exitOK {
			continue
		}
		got = runCLI(t, "gov", "propose", fixture.Save(t, "proposal.json", got.Out))
		if !strings.HasPrefix(got.Errs, c.says) {
			t.Errorf("gov propose of %s: %q", c.source, got.Errs)
		}
	}
}

// TestHelpOfGroups: a group called alone lists its commands.
func TestHelpOfGroups(t *testing.T) {
	for _, args := range []string{"gov", "ledger", "receipt", "app", "help gov"} {
		runCLI(t, strings.Fields(args)...).Exits(exitOK).PrintsNoStderr().
			Prints("Available Commands:")
	}
}

func TestTheTopLevelHelpIsOrderedByRole(t *testing.T) {
	for _, args := range [][]string{nil, {"help"}} {
		runCLI(t, args...).Exits(exitOK).PrintsNoStderr().Prints("For developers:", "For auditors:")
	}
	for _, c := range Commands().Commands() {
		if c.GroupID == "" && c.Name() != "version" {
			t.Errorf("%s is for nobody: add it to helpGroups", c.Name())
		}
	}
}

// noEnv is an environment without variables.
func noEnv(string) string { return "" }
