package run

import (
	"io"
	"testing"

	"concordat/tests/fixture"
)

func TestSpellingsOfFlags(t *testing.T) {
	want := commandLine{Flags: Flags{
		Config: "c.json", Set: []string{"a=1", "b=--2"}, LogLevel: "debug", ConfigTimeout: "3s",
		Check: true,
	}}
	rest := []string{"--set", "a=1", "--set=b=--2", "--log-level", "debug", "--config-timeout=3s"}
	for _, first := range [][]string{
		{"node", "--config", "c.json", "--check"}, {"--check=true", "--config=c.json"},
		{"-c", "c.json", "--check"}, {"-cc.json", "--check"}, {"--check", "-c=c.json"},
	} {
		fixture.DeepEqual(t, fixture.Must(parseArgs(append(first, rest...)))(t), want, first)
	}
	fixture.DeepEqual(t, fixture.Must(parseArgs([]string{"--check=false"}))(t),
		commandLine{Flags: DefaultFlags()})
}

func runMain(t *testing.T, managerSocket string, args ...string) fixture.CommandResult {
	t.Helper()
	return fixture.Command(t, args, func(out, errs io.Writer) int {
		getenv := func(string) string { return managerSocket }
		return (&Process{Name: "notes", Stdout: out, Stderr: errs, Getenv: getenv}).Main(args)
	})
}

func TestExitCodesAndMessages(t *testing.T) {
	file := fixture.Save(t, "config.json", `{"tick_interval": "1ms",
		"network": {"node_to_node_interface": {"bind_address": "127.0.0.1:0"},
			"rpc_interfaces": {"main": {"bind_address": "127.0.0.1:0"}}},
		"command": {"type": "Join", "join": {"target_rpc_address": "127.0.0.1:1"}}}`)
	runMain(t, "", "--version").Exits(0).PrintsOnly("concordat " + Version + "\n")
	fixture.Contains(t, runMain(t, "", "node", "-h").Exits(0).Out, "notes [node] --config FILE")
	valid := runMain(t, "", "--config", file, "--check").Exits(0)
	fixture.Equal(t, valid.Out, file+" is valid\n")
	fixture.Contains(t, valid.Errs, "warning: tick_interval has no effect")

	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{nil, 2, "--config is missing: name the configuration file; see `notes --help`"},
		{[]string{"dev", "node", "--events", "3"}, 2, `has no command "dev"`},
		{[]string{"node", "replace"}, 2, `has no command "replace"`},
		{[]string{"-c", file, "--events", "3"}, 2, "unknown flag: --events"},
		{[]string{"--config"}, 2, "flag needs an argument: --config"},
		{[]string{"-c", file, "--check=perhaps"}, 2, "want true or false"},
		{[]string{"-c", file, "--log-level", "loud"}, 2, "want trace, debug, info, fail or fatal"},
		{[]string{"-c", file, "--set", "ledger"}, 2, "want KEY=VALUE"},
		{[]string{"-c", file, "--config-timeout", "soon"}, 2, "--config-timeout"},
		{[]string{"-c", file + ".missing"}, 1, "no such file"},
		{[]string{"-c", file, "--set", "ledger.chunk_sise=1"}, 1, "unknown key"},
	} {
		t.Run(c.want, func(t *testing.T) {
			runMain(t, "", c.args...).Exits(c.code).PrintsStderr(c.want)
		})
	}
	runMain(t, "manager", "-c", file, "--set", "ledger.chunk_sise=1").Exits(78)
}
