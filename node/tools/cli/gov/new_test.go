package gov_test

import (
	"bytes"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/ledger/cose"
	"concordat/node/tools/cli"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// inputDir is a folder with the files that flags name.
func inputDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	runCLI(t, "keygen", "--name", "erin", "--dir", dir, "--enc-key").Exits(cmdutil.ExitOK)
	return fixture.Tree(t, dir, map[string]string{
		"a.js": "a", "b.js": "b", "whole.js": constitution.Default(),
		"jwks.json":    `{"keys":[]}`,
		"app/src/m.js": "export function f() {}",
		"app/app.json": `{"endpoints":{"/a":{"get":{"js_module":"m.js","js_function":"f","mode":"readonly","forwarding_required":"never","authn_policies":["no_auth"]}}}}`,
	})
}

// TestNewMakesEveryAction: flags alone are enough for a proposal of any action.
func TestNewMakesEveryAction(t *testing.T) {
	dir := inputDir(t)
	flags := startService(t, serviceWithParticipants())[:4]
	values := map[action.Kind]string{
		action.Text: "https://x.example", action.Switch: "true", action.Name: "a-1",
		action.ID: paddedID("2f1a"), action.Time: "2026-01-31", action.List: "a,b",
		action.Data:        "role=teller",
		action.Period:      "7d",
		action.Numbers:     "boot_loader=4,tee=0,snp=22,microcode=213",
		action.Certificate: dir + "/erin_cert.pem", action.Identity: dir + "/erin_cert.pem",
		action.Key: dir + "/erin_enc_pubk.pem", action.Script: "",
		action.KeySet:      dir + "/jwks.json",
		action.Application: dir + "/app",
	}
	for _, a := range action.Actions() {
		line := []string{"new", a.Name}
		for _, f := range a.Fields {
			value := values[f.Kind]
			switch f.Kind {
			case action.Number:
				value = strconv.Itoa(max(f.Min, 1))
			case action.Choice:
				value = f.Choices[0]
			case action.Hex, action.HexList:
				value = strings.Repeat("AB", max(f.Digits, 64)/2)[:max(f.Digits, 8)]
			case action.Script:
				value = dir + "/whole.js"
			}
			if a.Name == "move_node" && f.Kind == action.Text {
				value = f.Example
			}
			if a.Name == "accept_keyring_loss" {
				value = strings.Repeat("5f", 16) + "_1"
			}
			if a.Name == "set_code_upgrade" && f.Kind == action.Choice {
				value = "snp" // only its code has both parts
			}
			if f.Name == "security_policy" {
				continue // the digest must be that of the policy
			}
			line = append(line, "--"+f.Flag+"="+value)
		}
		var draft struct {
			Actions []struct {
				Name string
				Args map[string]any
			}
		}
		flags.gov(t, line...).Exits(cmdutil.ExitOK).Decode(&draft)
		if len(draft.Actions) != 1 || draft.Actions[0].Name != a.Name ||
			len(draft.Actions[0].Args) != len(a.Fields) {
			t.Errorf("%+v", line)
		}
	}
}

// TestNewResolvesFieldValues: files, short ids, defaults and values that are given more than once.
func TestNewResolvesFieldValues(t *testing.T) {
	dir := inputDir(t)
	flags := startService(t, serviceWithParticipants())[:4]
	cert := string(fixture.File(t, dir+"/erin_cert.pem"))
	service := string(fixture.File(t, flags[3]))
	for line, want := range map[string]string{
		"set_user --cert DIR/erin_cert.pem --data role=teller --data note=a,b=c": `{"actions":[{"args":{"cert":` + encodeJSON(cert) + `,"user_data":{"note":"a,b=c","role":"teller"}},"name":"set_user"}]}`,
		"set_constitution --file DIR/a.js --file DIR/b.js --unchecked":           `{"actions":[{"args":{"constitution":"a\nb"},"name":"set_constitution"}]}`,
		"remove_member --member 2f1a":                                            `{"actions":[{"args":{"member_id":"` + paddedID("2f1a") + `"},"name":"remove_member"}]}`,
		"set_node_data --node 99":                                                `{"actions":[{"args":{"node_id":"` + paddedID("99") + `"},"name":"set_node_data"}]}`,
		"transition_service_to_open":                                             `{"actions":[{"args":{"next_service_identity":` + encodeJSON(service) + `},"name":"transition_service_to_open"}]}`,
		"set_node_replacement":                                                   `{"actions":[{"args":{},"name":"set_node_replacement"}]}`,
		"trigger_snapshot":                                                       `{"actions":[{"name":"trigger_snapshot"}]}`,
	} {
		words := append([]string{"new"},
			strings.Fields(strings.ReplaceAll(line, "DIR", dir))...)
		var v any
		flags.gov(t, words...).Exits(cmdutil.ExitOK).Decode(&v)
		fixture.Equal(t, encodeJSON(v), want, line)
	}
	// a member is also known by the certificate
	got := flags.gov(t, "new", "remove_user", "--user", dir+"/erin_cert.pem")
	if steps := action.Describe([]byte(got.Out)); len(steps) != 1 ||
		strings.Contains(steps[0].Sentence, "erin") ||
		len(steps[0].Sentence) < 64 {
		t.Errorf("%s%s", got.Out, got.Errs)
	}
}

// An error says which flag is wrong, and what to write.
func TestNewNamesTheFlag(t *testing.T) {
	dir := inputDir(t)
	flags := startService(t, serviceWithParticipants())[:4]
	for line, want := range map[string]string{
		"set_user":                                                  "--cert is missing: the user's certificate",
		"set_user --cert DIR/nosuch.pem":                            "--cert: open ",
		"set_user --cert DIR/erin_privk.pem":                        "it holds a private key, not a certificate",
		"set_user --cert DIR/erin_cert.pem --data teller":           `--data: "teller": want names with values`,
		"set_user DIR/erin_cert.pem":                                "belongs to no flag: write `concordat gov new set_user --cert carol_cert.pem`",
		"set_member --cert DIR/erin_cert.pem --recovery-role owner": "--recovery-role: only a member with an encryption key",
		"set_recovery_threshold --threshold 255":                    "--threshold: want a whole number from 1 to 254",
		"set_service_certificate_validity --from soon":              "--from: want a day, as 2026-01-31",
		"remove_member --member 2f1":                                "--member: the ids of 2 members begin with 2f1",
		"remove_node --node erin":                                   `--node: "erin" is no id`,
		"set_js_app --app DIR/src":                                  "--app: ",
		"set_node_replacement --operator 2f1a":                      "--operator: 2f1a… is only the beginning of an id",
		"set_user --cert DIR/erin_cert.pem --vote":                  "--member-cert and --member-key are missing",
		"trigger_snapshot --output id":                              "--member-cert and --member-key are missing",
		"trigger_snapshot --add-to DIR/p.json --vote":               "--add-to submits nothing",
		"trigger_snapshot --add-to DIR/jwks.json":                   "--add-to: DIR/jwks.json: it has no list",
	} {
		words := append([]string{"new"},
			strings.Fields(strings.ReplaceAll(line, "DIR", dir))...)
		flags.gov(t, words...).Fails().PrintsOnly("").
			PrintsStderr(strings.ReplaceAll(want, "DIR", dir))
	}
}

// With a member's key, what was signed is what would have been written. --vote adds a ballot.
func TestNewSubmits(t *testing.T) {
	var signed, asked []string
	real := &fakeService{status: "Committed"}
	flags := startService(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if m, err := cose.ParseGov(body); err == nil {
			signed, asked = append(signed, string(m.Payload)), append(asked, r.URL.Path)
		}
		if strings.HasSuffix(r.URL.Path, ":create") {
			w.Header().Set("x-ms-ccf-transaction-id", "2.8")
			_, _ = io.WriteString(w,
				`{"ballotCount":0,"proposalId":"p1","proposalState":"Open","proposerId":"m"}`)
			return
		}
		real.ServeHTTP(w, r)
	}))
	flags.gov(t, "new", "trigger_snapshot", "--vote").Exits(cmdutil.ExitOK).Prints("p1 Accepted")
	if len(signed) != 3 || signed[1] != `{"actions":[{"name":"trigger_snapshot"}]}` ||
		!strings.HasSuffix(asked[0], ":preview") || !strings.HasSuffix(asked[2], ":submit") {
		t.Errorf("%+v %+v", signed, asked)
	}
	request := filepath.Join(t.TempDir(), "request")
	got := runCLI(t, "gov", "new", "trigger_snapshot", "--prepare", request, "--member-cert",
		flags[5]).Exits(cmdutil.ExitOK).Prints(`"value"`)
	fixture.Equal(t, len(signed), 3, "for a vault", got)
}

// TestNewAppendsActions: a file gets one action after the other, and keeps what else it has.
func TestNewAppendsActions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "p.json")
	for i, line := range []string{"trigger_snapshot", "set_recovery_threshold --threshold 2"} {
		words := append([]string{"gov", "new", "--add-to", file}, strings.Fields(line)...)
		got := runCLI(t, words...).Exits(cmdutil.ExitOK).Prints("1. Make a snapshot\n")
		fixture.Equal(t, strings.Count(got.Out, "\n"), i+2, line, got)
		if i == 0 {
			text := strings.Replace(string(fixture.File(t, file)), "{", `{"note": "<ours>", `, 1)
			fixture.Write(t, file, text)
		}
	}
	var piped bytes.Buffer
	cli.Main([]string{"gov", "new", "trigger_ledger_chunk", "--add-to", "-"}, cli.Stdio{
		In: bytes.NewReader(fixture.File(t, file)), Out: &piped, Err: io.Discard,
	}, func(string) string { return "" })
	if steps := action.Describe(piped.Bytes()); len(steps) != 3 ||
		steps[2].Name != "trigger_ledger_chunk" {
		t.Errorf("from standard input: %s", &piped)
	}
	var v any
	fixture.Decode(t, fixture.File(t, file), &v)
	fixture.Equal(t, encodeJSON(v),
		`{"actions":[{"name":"trigger_snapshot"},{"args":{"recovery_threshold":2},"name":"set_recovery_threshold"}],"note":"<ours>"}`)
}

// A shell offers choices, files, and the ids that the service has.
func TestNewCompletes(t *testing.T) {
	f := serviceWithParticipants()
	f.answers["/gov/members/proposals/"+paddedID("cd")+"/actions"] =
		`{"actions":[{"name":"trigger_snapshot"}]}`
	flags := startService(t, f)[:4]
	for line, want := range map[string]string{
		"vote URL ": paddedID("ab") +
			"\tOpen: Remove member x; Remove user fe000000…\n:4\n",
		"show URL ":                         paddedID("cd") + "\tAccepted: Make a snapshot\n:4\n",
		"show URL ab ":                      ":4\n",
		"new set_us":                        "set_user\tAdd a user",
		"new set_member --recovery-role ":   "Participant\nOwner\n:4\n",
		"new set_js_app --app ":             ":16\n",
		"new set_user --cert ":              ":0\n",
		"new set_jwt_issuer --issuer ":      ":4\n",
		"new remove_node URL --node ":       paddedID("99") + "\tPending\n:4\n",
		"new set_member_data URL --member ": paddedID("2f1b") + "\tAccepted\n:4\n",
	} {
		words := []string{"__complete", "gov"}
		for _, word := range strings.Split(line, " ") {
			if word == "URL" {
				words = append(words, flags...)
			} else {
				words = append(words, word)
			}
		}
		runCLI(t, words...).Exits(cmdutil.ExitOK).Prints(want)
	}
}

// TestNewListsFields: programs get the actions with all that a form needs.
func TestNewListsFields(t *testing.T) {
	var list []action.Action
	runCLI(t, "gov", "new", "--output", "json").Exits(cmdutil.ExitOK).Decode(&list)
	if len(list) != len(action.Actions()) || list[0].Fields[0].Flag == "" {
		t.Errorf("%+v", list)
	}
}

// The flag of a field is none of those that all commands have.
func TestFieldsHideNoFlag(t *testing.T) {
	c, _, err := cli.Commands().Find([]string{"gov", "new"})
	fixture.Check(t, err)
	shared := map[string]bool{"output": true, "passphrase-file": true, "help": true}
	c.PersistentFlags().VisitAll(func(f *pflag.Flag) { shared[f.Name] = true })
	if len(shared) < 10 {
		t.Errorf("shared are only %v", shared)
	}
	for _, a := range action.Actions() {
		if found, _, _ := c.Find([]string{a.Name}); found == (*cobra.Command)(nil) ||
			found.Name() != a.Name {
			t.Errorf("there is no command %s", a.Name)
		}
		for _, f := range a.Fields {
			if shared[f.Flag] {
				t.Errorf("%s: --%s is a flag of all commands", a.Name, f.Flag)
			}
		}
	}
}

// Scripts for earlier releases remove an operator or a machine by naming those that stay.
func TestAGivenListReplacesThatOfTheRule(t *testing.T) {
	expand := strings.NewReplacer("A", paddedID("a"), "B", paddedID("b"), "C", paddedID("c")).Replace
	flags := startService(t, &cannedService{answers: map[string]string{
		"/gov/service/rules": expand(`{"set_node_replacement":{"operators":["A","B"],"machines":["AA","BB"],"uses":9}}`),
	}})[:4]
	for _, c := range []struct{ line, operators, machines, says string }{
		{"--operator A", "A", "AA BB", "takes B out"},
		{"--operator C", "C", "AA BB", "takes A out"},
		{"--machine AA", "A B", "AA", "takes BB out"},
		{"--with C,A", "C A B", "AA BB", "operators, uses"},
		{"--with C --without A,B", "C", "AA BB", "operators, uses"},
	} {
		var p struct {
			Actions [1]struct {
				Args struct{ Operators, Machines []string }
			}
		}
		flags.gov(t, strings.Fields("new set_node_replacement "+expand(c.line))...).
			Exits(cmdutil.ExitOK).PrintsStderr(expand(c.says)).Decode(&p)
		fixture.Equal(t, strings.Join(p.Actions[0].Args.Operators, " "), expand(c.operators), c.line)
		fixture.Equal(t, strings.Join(p.Actions[0].Args.Machines, " "), expand(c.machines), c.line)
	}
	flags.gov(t, "new", "set_node_replacement", "--reset", "--with", paddedID("c")).
		Exits(cmdutil.ExitUsage)
}
