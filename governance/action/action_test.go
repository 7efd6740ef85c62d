package action_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// Forms and help texts leave nothing empty. A test of the constitution compares the table with its
// actions.
func TestEveryFieldIsDocumented(t *testing.T) {
	for _, a := range action.Actions() {
		if a.About == "" || !slices.Contains(action.Topics(), a.Topic) {
			t.Errorf("%s: topic %q, about %q", a.Name, a.Topic, a.About)
		}
		for _, f := range a.Fields {
			if f.About == "" || f.Example == "" || f.Flag == "" ||
				(f.Kind == action.ID) != (f.Of != "" && f.Kind != action.HexList) {
				t.Errorf("%s: %+v", a.Name, f)
			}
		}
	}
}

// Voters must learn that a proposal removes what is not there.
func TestEachRemovalHasItsSubject(t *testing.T) {
	failIfUnknown := []string{"remove_snp_minimum_tcb_version"}
	for _, a := range action.Actions() {
		namesOne := len(a.Fields) > 0 && a.Fields[0].Required
		if a.Subject.Table != "" && !namesOne {
			t.Errorf("%s: its first field must name its Subject", a.Name)
		}
		if namesOne && strings.HasPrefix(a.Name, "remove_") && a.Subject.Noun == "" &&
			!slices.Contains(failIfUnknown, a.Name) {
			t.Errorf("%s needs a Subject in table.go", a.Name)
		}
	}
}

// TestSentences: testdata/sentences has each action with all its arguments. $NAME stands for a
// certificate. The answer is the title and the sentence, and in a third line the sentence of an
// action that was tried, if that is another one.
func TestSentences(t *testing.T) {
	seen := map[string]bool{}
	datadriven.RunTest(t, "testdata/sentences", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		for _, s := range action.Describe([]byte(`{"actions":[` + withCerts(t, d.Input) + `]}`)) {
			seen[s.Name] = true
			fmt.Fprintf(&out, "%s\n%s\n", s.Title, s.Sentence)
			before := s.Sentence
			if s.MarkEffective(); s.Sentence != before {
				fmt.Fprintln(&out, s.Sentence)
			}
		}
		return out.String()
	})
	for _, a := range action.Actions() {
		if !seen[a.Name] {
			t.Errorf("testdata/sentences has no %s", a.Name)
		}
	}
	for _, text := range []string{"", "{}", `{"actions":3}`, "add Bob"} {
		if got := action.Describe([]byte(text)); got == nil || len(got) > 0 {
			t.Errorf("%q: %v", text, got)
		}
	}
}

// withCerts replaces $NAME by the certificate of that name, as a JSON string.
func withCerts(t *testing.T, text string) string {
	return regexp.MustCompile(`\$(\w+)`).ReplaceAllStringFunc(text, func(name string) string {
		return quoted(cert(t, name[1:]))
	})
}

func cert(t *testing.T, name string) string {
	return string(fixture.File(t, "../constitution/testdata/certs/"+name+".pem"))
}

func quoted(v any) string {
	b, _ := json.Marshal(v)
	return string(b)
}

// proposalValidator asks the default constitution whether a proposal is valid.
type proposalValidator struct {
	scripts *api.Scripts
	store   *kv.Store
}

func newProposalValidator(t *testing.T) *proposalValidator {
	j := &proposalValidator{api.NewScripts(), kv.NewMemory()}
	t.Cleanup(func() { j.scripts.Close(); _ = j.store.Close() })
	tx := j.store.Begin()
	defer tx.Release()
	for table, row := range map[string]string{
		tables.ServiceInfoTable:   `{"cert":` + quoted(cert(t, "service")) + `}`,
		tables.ServiceConfigTable: `{"maximum_node_certificate_validity_days":3650,"maximum_service_certificate_validity_days":3650}`,
	} {
		tx.Map(table).Put(tables.Z8, []byte(row))
	}
	j.store.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	return j
}

func (j *proposalValidator) refuses(t *testing.T, action, args string) string {
	tx := j.store.Begin()
	defer tx.Release()
	v := fixture.Must(j.scripts.Run(context.Background(), api.Script{
		Name: "c", Source: constitution.Development() + constitution.Roles().Text,
		Export: "validate",
		Fields: []string{"valid", "description"},
	}, []any{`{"actions":[{"name":"` + action + `","args":` + args + `}]}`},
		&api.Host{Tx: tx, Access: api.GovRO}, api.DefaultLimits))(t)
	if v.Fields["valid"].Truthy {
		return ""
	}
	return v.Fields["description"].Text
}

// values are a good value of each kind first, and then odd ones.
func values(t *testing.T, f *action.Field, rsa string) []string {
	id := strings.Repeat("ab", 32)
	hex := strings.Repeat("0f", max(f.Digits, 4)/2)
	valid := map[action.Kind]any{
		action.Text: "https://x.example", action.Number: max(f.Min, 1), action.Switch: true,
		action.Name: "a-1", action.Hex: hex, action.ID: id, action.Time: "2026-01-31T00:00:00Z",
		action.List: []string{"a"}, action.HexList: []string{hex}, action.Period: 60,
		action.Data:        map[string]string{"a": "b"},
		action.Numbers:     map[string]int{"boot_loader": 1, "tee": 0, "snp": 2, "microcode": 3},
		action.Certificate: cert(t, "alice"), action.Identity: cert(t, "service"), action.Key: rsa,
		action.Script: "export function validate(a){} export function resolve(a,b,c){} export function apply(a,b){}",
		action.KeySet: map[string]any{"keys": []any{}},
		action.Application: map[string]any{
			"modules": []any{}, "metadata": map[string]any{"endpoints": map[string]any{}},
		},
	}
	list := []string{quoted(valid[f.Kind])}
	if f.Kind == action.Choice {
		list = []string{quoted(f.Choices[len(f.Choices)-1])}
	}
	for _, odd := range []any{
		nil, 0, -1, 1.5, f.Min, f.Min - 1, f.Max, f.Max + 1, 1e30,
		"", "x", "AB", "abc", false, []any{}, []any{1}, []any{"zz"}, map[string]any{},
		map[string]any{"a": 1},
	} {
		list = append(list, quoted(odd))
	}
	return list
}

// For every argument of every action, the constitution accepts the proposals that pass the checks.
// A proposal with good values passes.
func TestWhatPassesIsAccepted(t *testing.T) {
	j := newProposalValidator(t)
	key := fixture.Must(keys.GenerateEncryptionKeyWithSize(rand.Reader, 2048))(t)
	rsa := string(fixture.Must(key.PublicPEM())(t))
	passed := 0
	for _, a := range action.Actions() {
		valid := map[string]string{}
		for i := range a.Fields {
			valid[a.Fields[i].Name] = values(t, &a.Fields[i], rsa)[0]
		}
		try := func(args map[string]string, why string) {
			text := object(args)
			if len(a.Fields) == 0 {
				text = "null"
			}
			fault := a.Check([]byte(text))
			if fault != nil {
				if why == "" {
					t.Errorf("%s %s: %v", a.Name, text, fault)
				}
				return
			}
			if passed++; a.Name == "set_constitution" && why != "" {
				return // the service compiles it
			}
			fixture.Equal(t, j.refuses(t, a.Name, text), "", a.Name, "passes with", why)
		}
		if a.Name == "add_snp_host_data" { // its two arguments belong together
			valid["security_policy"] = `""`
		}
		if a.Name == "set_disclosure" {
			valid["to"] = `"2026-02-01T00:00:00+01:00"`
		}
		if a.Name == "accept_keyring_loss" {
			valid["keyring"] = quoted(strings.Repeat("ab", 16) + "_1")
		}
		if a.Name == action.HybridRecoveryKey {
			hybrid := fixture.Must(keys.GenerateHybridKey())(t)
			valid["encryption_pub_key"] = quoted(string(fixture.Must(hybrid.PublicPEM())(t)))
		}
		if a.Name == "move_node" {
			valid["from"], valid["address"], valid["peer_address"] = `"a:1"`, `"B:1"`, `"[::1]:2"`
		}
		if a.Name == "set_ca_cert_bundle" { // only the constitution asks for roots
			valid["cert_bundle"] = quoted(cert(t, "root"))
		}
		try(valid, "")
		needed := maps.Clone(valid)
		for _, f := range a.Fields {
			if !f.Required {
				delete(needed, f.Name)
			}
		}
		if a.Name == "set_code_upgrade" { // it needs one of two
			try(needed, "no code")
			needed["host_data"] = valid["host_data"]
		}
		try(needed, "")
		for _, odd := range []string{"null", "{}", "[]", "3"} {
			if no := j.refuses(t, a.Name, odd); no != "" && a.Check([]byte(odd)) == nil {
				t.Errorf("%s passes with %s: %s", a.Name, odd, no)
			}
		}
		for i := range a.Fields {
			f := &a.Fields[i]
			for _, odd := range append(values(t, f, rsa)[1:], "") {
				args := maps.Clone(valid)
				if args[f.Name] = odd; odd == "" {
					delete(args, f.Name)
				}
				try(args, f.Name+" "+odd+".")
			}
		}
		args := map[string]string{"nosuch": "1"}
		if fault := a.Check([]byte(object(args))); fault == nil {
			t.Errorf("%s takes an argument that it does not have", a.Name)
		}
	}
	if passed < 2*len(action.Actions()) {
		t.Errorf("only %d proposals passed", passed)
	}
}

func object(args map[string]string) string {
	var list []string
	for name, value := range args {
		list = append(list, quoted(name)+":"+value)
	}
	return "{" + strings.Join(list, ",") + "}"
}

// TestCrossFieldChecks: faults of two values name one of them.
func TestCrossFieldChecks(t *testing.T) {
	for _, c := range []struct{ action, args, field string }{
		{"set_member", `{"cert":$alice,"recovery_role":"Owner"}`, "recovery_role"},
		{"set_jwt_issuer", `{"issuer":"https://a.example","auto_refresh":true}`, "ca_cert_bundle_name"},
		{"set_jwt_issuer", `{"issuer":"http://a.example","auto_refresh":true,"ca_cert_bundle_name":"a"}`, "issuer"},
		{"add_snp_host_data", `{"host_data":"00","security_policy":"x"}`, "host_data"},
	} {
		fault := action.Find(c.action).Check([]byte(withCerts(t, c.args)))
		if fault == nil || fault.Field.Name != c.field {
			t.Errorf("%s %s: %v", c.action, c.args, fault)
		}
	}
}

// TestParse: what people write becomes what proposals have.
func TestParse(t *testing.T) {
	for _, c := range []struct {
		action, field string
		words         []string
		want          string // JSON, or the beginning of an error
	}{
		{"set_user", "user_data", []string{"role=teller", "note=a, b=c"}, `{"note":"a, b=c","role":"teller"}`},
		{"set_user", "user_data", []string{`{"level":3}`}, `{"level":3}`},
		{"set_user", "user_data", []string{`{"level":3`}, `"{\"level\":3" is not JSON`},
		{"set_user", "user_data", []string{"teller"}, `"teller": want names with values`},
		{"set_user", "user_data", []string{"a=1", "a=2"}, `"a=2": want`},
		{"set_erasure", "grace_seconds", []string{"7d"}, "604800"},
		{"set_erasure", "grace_seconds", []string{"90m"}, "5400"},
		{"set_erasure", "grace_seconds", []string{"7"}, "want a period from 1 second to 365 days"},
		{"set_erasure", "grace_seconds", []string{"5ms"}, "want a period"},
		{"set_member", "recovery_role", []string{"owner"}, `"Owner"`},
		{"set_member", "recovery_role", []string{"boss"}, "want one of NonParticipant, Participant, Owner"},
		{"set_recovery_threshold", "recovery_threshold", []string{"2"}, "2"},
		{"set_recovery_threshold", "recovery_threshold", []string{"+007"}, "7"},
		{"set_recovery_threshold", "recovery_threshold", []string{"two"}, "want a whole number from 1 to 254"},
		{"set_recovery_threshold", "recovery_threshold", []string{"2", "3"}, "it is given twice"},
		{"set_jwt_issuer", "auto_refresh", []string{"true"}, "true"},
		{"set_jwt_issuer", "auto_refresh", []string{"soon"}, "want true or false"},
		{"remove_user", "user_id", []string{" AB:CD\n"}, `"abcd"`},
		{"add_snp_measurement", "measurement", []string{"AB CD"}, `"abcd"`},
		{"set_service_certificate_validity", "valid_from", []string{"2026-01-31"}, `"2026-01-31T00:00:00Z"`},
		{"set_service_certificate_validity", "valid_from", []string{"2026-01-31T10:00:00Z"}, `"2026-01-31T10:00:00Z"`},
		{"set_service_certificate_validity", "valid_from", []string{"20260131100000Z"}, `"20260131100000Z"`},
		{"set_service_certificate_validity", "valid_from", []string{"31.1.2026"}, "want a day, as 2026-01-31"},
		{"set_intel_tcb_status", "advisories", []string{"A, B", "C"}, `["A","B","C"]`},
		{"set_node_replacement", "operators", []string{"AB:CD"}, `["abcd"]`},
		{"set_snp_minimum_tcb_version", "tcb_version", []string{"boot_loader=4,tee=0", "snp=22"}, `{"boot_loader":4,"snp":22,"tee":0}`},
		{"set_snp_minimum_tcb_version", "tcb_version", []string{"snp=new"}, `"snp=new": want a whole number for each`},
		{"set_constitution", "constitution", []string{"a", "b"}, `"a\nb"`},
	} {
		got := ""
		v, err := action.Find(c.action).Field(c.field).Parse(c.words...)
		if err != nil {
			got = err.Error()
		} else {
			got = quoted(v)
		}
		if err == nil && got != c.want || err != nil && !strings.HasPrefix(got, c.want) {
			t.Errorf("%s %q: %s, want %s", c.field, c.words, got, c.want)
		}
	}
}

// Programs get the fields as JSON, with all that a form needs.
func TestForms(t *testing.T) {
	got := quoted(action.Find("set_member"))
	for _, want := range []string{
		`{"name":"set_member","topic":"Members and users","about":"Add a member`,
		`"name":"cert","flag":"cert","kind":"certificate","about":"the member's certificate","example":"dave_cert.pem","needed":true}`,
		`"kind":"choice"`, `"choices":["NonParticipant","Participant","Owner"]`,
	} {
		if !strings.Contains(strings.ReplaceAll(got, `\u0027`, "'"), want) {
			t.Errorf("%s\nis not in %s", want, got)
		}
	}
}

// FuzzProposals: whatever a proposal says, it gets a description of bounded length and a verdict.
// What people write becomes JSON, or an error.
func FuzzProposals(f *testing.F) {
	for _, a := range action.Actions() {
		f.Add(`{"actions":[{"name":"`+a.Name+`","args":{"cert":"x","valid_from":1,"jwks":{"keys":[]}}}]}`, "a=b,1")
	}
	f.Fuzz(func(t *testing.T, text, word string) {
		var p struct {
			Actions []struct{ Args json.RawMessage }
		}
		_ = json.Unmarshal([]byte(text), &p) // some texts only Read takes
		for n, s := range action.Describe([]byte(text)) {
			a := action.Find(s.Name)
			if a == nil {
				continue
			}
			if len(s.Title) > 200 || len(s.Sentence) > 2000 {
				t.Errorf("%s: %d and %d bytes", s.Name, len(s.Title), len(s.Sentence))
			}
			if n < len(p.Actions) {
				a.Check(p.Actions[n].Args)
			}
			for i := range a.Fields {
				v, err := a.Fields[i].Parse(word)
				if _, bad := json.Marshal(v); err == nil && bad != nil &&
					a.Fields[i].Kind != action.KeySet &&
					a.Fields[i].Kind != action.Application { // files were read as JSON before
					t.Errorf("%s %q: %v", a.Fields[i].Name, word, bad)
				}
			}
		}
	})
}

// A service trusts all certificates of a bundle.
func TestFurtherCertificatesAreCounted(t *testing.T) {
	one := cert(t, "alice")
	steps := action.Describe(
		[]byte(`{"actions":[{"name":"set_ca_cert_bundle","args":{"cert_bundle":` +
			quoted(one+one) + `}}]}`))
	fixture.Contains(t, steps[0].Sentence, "the first of 2 in the text")
}
