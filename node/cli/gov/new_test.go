package gov_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"concordat/governance/motion"
	"concordat/ledger/cose"
	"concordat/ledger/fixture"
	"concordat/node/cli"
	"concordat/node/cli/shell"
)

// desk is a folder with the files that flags name.
func desk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if _, errs, code := call("keygen", "--name", "erin", "--dir", dir,
		"--enc-key"); code != shell.ExitOK {
		t.Fatal(errs)
	}
	for name, text := range map[string]string{
		"a.js": "a", "b.js": "b", "jwks.json": `{"keys":[]}`,
		"app/src/m.js": "export function f() {}",
		"app/app.json": `{"endpoints":{"/a":{"get":{"js_module":"m.js","js_function":"f","mode":"readonly","forwarding_required":"never","authn_policies":["no_auth"]}}}}`,
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestNewMakesEveryAction: flags alone are enough for a proposal of any action.
func TestNewMakesEveryAction(t *testing.T) {
	dir := desk(t)
	flags := pretendBy(t, people())[:4]
	values := map[motion.Kind]string{
		motion.Text: "https://x.example", motion.Switch: "true", motion.Name: "a-1",
		motion.ID: id("2f1a"), motion.Time: "2026-01-31", motion.List: "a,b",
		motion.Data:        "role=teller",
		motion.Numbers:     "boot_loader=4,tee=0,snp=22,microcode=213",
		motion.Certificate: dir + "/erin_cert.pem", motion.Identity: dir + "/erin_cert.pem",
		motion.Key: dir + "/erin_enc_pubk.pem", motion.Script: "",
		motion.KeySet:      dir + "/jwks.json",
		motion.Application: dir + "/app",
	}
	for _, a := range motion.Actions() {
		line := []string{"gov", "new", a.Name}
		for _, f := range a.Fields {
			value := values[f.Kind]
			switch f.Kind {
			case motion.Number:
				value = strconv.Itoa(max(f.Least, 1))
			case motion.Choice:
				value = f.Choices[0]
			case motion.Hex, motion.HexList:
				value = strings.Repeat("AB", max(f.Digits, 64)/2)[:max(f.Digits, 8)]
			case motion.Script:
				value = dir + "/a.js"
			}
			if f.Name == "security_policy" {
				continue // the digest must be that of the policy
			}
			line = append(line, "--"+f.Flag+"="+value)
		}
		out, errs, code := call(with(line, flags...)...)
		var made struct {
			Actions []struct {
				Name string
				Args map[string]any
			}
		}
		if err := json.Unmarshal([]byte(out), &made); err != nil || code != shell.ExitOK ||
			len(made.Actions) != 1 || made.Actions[0].Name != a.Name ||
			len(made.Actions[0].Args) != len(a.Fields) {
			t.Errorf("%v: exit code %d, %s%s", line, code, out, errs)
		}
	}
}

// TestNewWritesWhatIsMeant: files, short ids, defaults and values that are given more than once.
func TestNewWritesWhatIsMeant(t *testing.T) {
	dir := desk(t)
	flags := pretendBy(t, people())[:4]
	cert := string(fixture.File(t, dir+"/erin_cert.pem"))
	service := string(fixture.File(t, flags[3]))
	for line, want := range map[string]string{
		"set_user --cert DIR/erin_cert.pem --data role=teller --data note=a,b=c": `{"actions":[{"args":{"cert":` + quoted(cert) + `,"user_data":{"note":"a,b=c","role":"teller"}},"name":"set_user"}]}`,
		"set_constitution --file DIR/a.js --file DIR/b.js":                       `{"actions":[{"args":{"constitution":"a\nb"},"name":"set_constitution"}]}`,
		"remove_member --member 2f1a":                                            `{"actions":[{"args":{"member_id":"` + id("2f1a") + `"},"name":"remove_member"}]}`,
		"set_node_data --node 99":                                                `{"actions":[{"args":{"node_id":"` + id("99") + `"},"name":"set_node_data"}]}`,
		"transition_service_to_open":                                             `{"actions":[{"args":{"next_service_identity":` + quoted(service) + `},"name":"transition_service_to_open"}]}`,
		"set_node_replacement":                                                   `{"actions":[{"args":{},"name":"set_node_replacement"}]}`,
		"trigger_snapshot":                                                       `{"actions":[{"name":"trigger_snapshot"}]}`,
	} {
		words := append([]string{"gov", "new"},
			strings.Fields(strings.ReplaceAll(line, "DIR", dir))...)
		out, errs, code := call(with(words, flags...)...)
		var v any
		_ = json.Unmarshal([]byte(out), &v) // a text that is not JSON fails the comparison below
		if got := encoded(v); code != shell.ExitOK || got != want {
			t.Errorf("%s: exit code %d %s\n got %s\nwant %s", line, code, errs, got, want)
		}
	}
	// a member is also known by the certificate
	out, errs, _ := call(with([]string{
		"gov", "new", "remove_user", "--user", dir + "/erin_cert.pem",
	}, flags...)...)
	if steps := motion.Read([]byte(out)); len(steps) != 1 ||
		strings.Contains(steps[0].Sentence, "erin") ||
		len(steps[0].Sentence) < 64 {
		t.Errorf("%s%s", out, errs)
	}
}

// TestNewNamesTheFlag: an error says which flag is wrong, and what to write.
func TestNewNamesTheFlag(t *testing.T) {
	dir := desk(t)
	flags := pretendBy(t, people())[:4]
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
		words := append([]string{"gov", "new"},
			strings.Fields(strings.ReplaceAll(line, "DIR", dir))...)
		out, errs, code := call(with(words, flags...)...)
		if code == shell.ExitOK || out != "" ||
			!strings.Contains(errs, strings.ReplaceAll(want, "DIR", dir)) {
			t.Errorf("%s: exit code %d, %s%s", line, code, out, errs)
		}
	}
}

// TestNewSubmits: with a member's key, what was signed is what would have been written. --vote adds
// a ballot.
func TestNewSubmits(t *testing.T) {
	var signed, asked []string
	real := &pretend{status: "Committed"}
	flags := pretendBy(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
	out, errs, code := call(with([]string{"gov", "new", "trigger_snapshot", "--vote"}, flags...)...)
	if code != shell.ExitOK || !strings.Contains(out, "p1 Accepted") || len(signed) != 2 ||
		signed[0] != `{"actions":[{"name":"trigger_snapshot"}]}` ||
		!strings.HasSuffix(asked[1], ":submit") {
		t.Errorf("exit code %d, %s%s, signed %q for %q", code, out, errs, signed, asked)
	}
	request := filepath.Join(t.TempDir(), "request")
	if out, errs, code := call("gov", "new", "trigger_snapshot", "--prepare", request,
		"--member-cert", flags[5]); code != shell.ExitOK || len(signed) != 2 ||
		!strings.Contains(out, `"value"`) {
		t.Errorf("for a vault: exit code %d, %s%s", code, out, errs)
	}
}

// TestNewGathersActions: a file gets one action after the other, and keeps what else it has.
func TestNewGathersActions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "p.json")
	for i, line := range []string{"trigger_snapshot", "set_recovery_threshold --threshold 2"} {
		words := append([]string{"gov", "new", "--add-to", file}, strings.Fields(line)...)
		out, errs, code := call(words...)
		if code != shell.ExitOK || strings.Count(out, "\n") != i+2 ||
			!strings.Contains(out, "1. Make a snapshot\n") {
			t.Errorf("%s: exit code %d, %s%s", line, code, out, errs)
		}
		if i == 0 {
			text := strings.Replace(string(fixture.File(t, file)), "{", `{"note": "<ours>", `, 1)
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	var piped bytes.Buffer
	cli.Main([]string{"gov", "new", "trigger_ledger_chunk", "--add-to", "-"}, cli.Stdio{
		In: bytes.NewReader(fixture.File(t, file)), Out: &piped, Err: io.Discard,
	}, func(string) string { return "" })
	if steps := motion.Read(piped.Bytes()); len(steps) != 3 ||
		steps[2].Name != "trigger_ledger_chunk" {
		t.Errorf("from standard input: %s", &piped)
	}
	var v any
	fixture.Decode(t, fixture.File(t, file), &v)
	if got, want := encoded(v),
		`{"actions":[{"name":"trigger_snapshot"},{"args":{"recovery_threshold":2},"name":"set_recovery_threshold"}],"note":"<ours>"}`; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

// TestNewCompletes: a shell offers choices, files, and the ids that the service has.
func TestNewCompletes(t *testing.T) {
	f := people()
	f.answers["/gov/members/proposals/"+id("cd")+"/actions"] =
		`{"actions":[{"name":"trigger_snapshot"}]}`
	flags := pretendBy(t, f)[:4]
	for line, want := range map[string]string{
		"vote URL ": id("ab") +
			"\tOpen: Remove member x; Remove user fe000000…\n:4\n",
		"show URL ":                         id("cd") + "\tAccepted: Make a snapshot\n:4\n",
		"show URL ab ":                      ":4\n",
		"new set_us":                        "set_user\tAdd a user",
		"new set_member --recovery-role ":   "Participant\nOwner\n:4\n",
		"new set_js_app --app ":             ":16\n",
		"new set_user --cert ":              ":0\n",
		"new set_jwt_issuer --issuer ":      ":4\n",
		"new remove_node URL --node ":       id("99") + "\tPending\n:4\n",
		"new set_member_data URL --member ": id("2f1b") + "\tAccepted\n:4\n",
	} {
		words := []string{"__complete", "gov"}
		for _, word := range strings.Split(line, " ") {
			if word == "URL" {
				words = append(words, flags...)
			} else {
				words = append(words, word)
			}
		}
		if out, errs, code := call(words...); code != shell.ExitOK || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, %q %s", line, code, out, errs)
		}
	}
}

// TestNewListsFields: programs get the actions with all that a form needs.
func TestNewListsFields(t *testing.T) {
	out, errs, code := call("gov", "new", "--output", "json")
	var list []motion.Action
	if err := json.Unmarshal([]byte(out), &list); err != nil || code != shell.ExitOK ||
		len(list) != len(motion.Actions()) || list[0].Fields[0].Flag == "" {
		t.Errorf("exit code %d, %v, %s%s", code, err, out, errs)
	}
}

// TestFieldsHideNoFlag: the flag of a field is none of those that all commands have.
func TestFieldsHideNoFlag(t *testing.T) {
	c, _, err := cli.Commands().Find([]string{"gov", "new"})
	if err != nil {
		t.Fatal(err)
	}
	shared := map[string]bool{"output": true, "passphrase-file": true, "help": true}
	c.PersistentFlags().VisitAll(func(f *pflag.Flag) { shared[f.Name] = true })
	if len(shared) < 10 {
		t.Errorf("shared are only %v", shared)
	}
	for _, a := range motion.Actions() {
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
