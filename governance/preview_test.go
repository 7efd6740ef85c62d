package governance_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

var noon = validity.NotBefore.Add(12 * time.Hour)

// preview previews a proposal, and checks that this leaves no trace.
func (w *world) preview(s preview.Subject, nodes preview.Nodes) (*preview.Result, error) {
	w.t.Helper()
	before, links := w.dump(), len(w.chain.Links())
	tx := w.store.Begin()
	defer tx.Release()
	if nodes.Now.IsZero() {
		nodes.Now = noon
	}
	r, err := preview.Run(context.Background(), w.engine, tx, s, nodes)
	if w.dump() != before || len(w.chain.Links()) != links || w.flags != (flags{}) {
		w.t.Error("the preview left a trace")
	}
	for _, m := range tx.WriteSet() {
		for _, row := range m.Writes {
			if _, staged := w.engine.Node.Rekeys.Announced(ledger.TxID{View: 2, Seqno: 99},
				ledger.WriteSet{m}); staged {
				w.t.Errorf("a secret is staged for %s", row.Key)
			}
		}
	}
	return r, err
}

// dump returns the whole state, and the length of the ledger.
func (w *world) dump() string {
	tx := w.store.Begin()
	defer tx.Release()
	var s strings.Builder
	fmt.Fprintln(&s, len(w.ledger), w.tree.Root().Hex())
	for _, m := range tx.Maps() {
		tx.Map(m.Name).ForEach(func(k, v []byte) bool {
			fmt.Fprintf(&s, "%s %x %x\n", m.Name, k, v)
			return true
		})
	}
	return s.String()
}

func (w *world) previewText(text string, nodes preview.Nodes) *preview.Result {
	w.t.Helper()
	return fixture.Must(w.preview(preview.Subject{Text: text, ProposerID: w.id("alice")},
		nodes))(w.t)
}

// threeActive is a service, not open yet, with three active members who all have shares.
func threeActive(t testing.TB, threshold uint64) *world {
	return newWorld(t).foundService(threshold, []string{"alice", "bob", "carol"})
}

func openThree(t testing.TB, threshold uint64) *world {
	t.Helper()
	w := threeActive(t, threshold)
	w.acceptActions(w.opening())
	w.flags = flags{}
	return w
}

func (w *world) acceptActions(actions ...string) {
	w.t.Helper()
	p, err := w.proposeAndVote(proposalJSON(actions...), "alice", "bob")
	if err != nil || p.Info.State != tables.Accepted {
		w.t.Fatalf("%+v, %v", p, err)
	}
}

func actionJSON(name string, args any) string {
	b, err := json.Marshal(map[string]any{"name": name, "args": args})
	if err != nil {
		panic(err)
	}
	return string(b)
}

func proposalJSON(actions ...string) string {
	return `{"actions":[` + strings.Join(actions, ",") + `]}`
}

func warningCodes(r *preview.Result) (list []string) {
	for _, w := range r.Warnings {
		list = append(list, w.Code)
	}
	return list
}

// put writes rows as an earlier transaction would have.
func (w *world) put(f func(tx *kv.Tx)) {
	w.t.Helper()
	fixture.Check(w.t, w.commit(func(tx *kv.Tx) error { f(tx); return nil }))
}

func (w *world) id(name string) string { return w.person(name).id }

// TestPreviewWarnings: each check gives its warning, and none for a harmless proposal.
func TestPreviewWarnings(t *testing.T) {
	lone := strings.Repeat("a", 64) // the node of genesis
	removeLone := func(*world) string {
		return proposalJSON(actionJSON("remove_node", map[string]any{"node_id": lone}))
	}
	constitutionOf := func(resolve string) func(*world) string {
		return func(*world) string {
			text := "export function validate(i) { return {valid: true} }\nexport function apply(p, id) {}\nexport function resolve(p, i, votes) { " + resolve + " }"
			return proposalJSON(actionJSON("set_constitution", map[string]any{
				"constitution": text,
			}))
		}
	}
	users := func(w *world) {
		w.put(func(tx *kv.Tx) {
			tables.UserCerts.Put(tx, strings.Repeat("1", 64), w.person("alice").cert)
			tx.Map(tables.EndpointsTable).Put([]byte("GET /a"), []byte(`{"mode":"readonly"}`))
		})
	}
	service := func(from string, days int) func(*world) string {
		return func(*world) string {
			return proposalJSON(actionJSON("set_service_certificate_validity",
				map[string]any{"valid_from": from, "validity_period_days": days}))
		}
	}
	shared := openThree(t, 2)
	for name, c := range map[string]struct {
		world  func(t *testing.T) *world
		before func(*world)
		text   func(*world) string
		nodes  preview.Nodes
		want   []string
	}{
		"harmless": {text: func(w *world) string {
			return proposalJSON(actionJSON("set_user", map[string]any{
				"cert": string(w.person("alice").cert), "user_data": map[string]any{"a": 1},
			}))
		}},
		"no member left": {before: func(w *world) {
			w.put(func(tx *kv.Tx) {
				for _, name := range []string{"alice", "bob", "carol"} {
					tables.MemberKeys.Delete(tx, w.id(name))
				}
			})
		}, text: func(w *world) string {
			var all []string
			for _, name := range []string{"alice", "bob", "carol"} {
				all = append(all, actionJSON("remove_member", map[string]any{
					"member_id": w.id(name),
				}))
			}
			return proposalJSON(all...)
		}, want: []string{
			preview.NoActiveMember, preview.ThresholdAboveMembers, preview.TooFewParticipants,
		}},
		"demotes": {text: func(w *world) string {
			return proposalJSON(w.setMember("bob", nil))
		}, want: []string{preview.MemberDemoted}},
		"demotes below the threshold": {world: func(t *testing.T) *world {
			return openThree(t, 3)
		}, text: func(w *world) string {
			return proposalJSON(w.setMember("bob", nil))
		}, want: []string{
			preview.MemberDemoted, preview.ThresholdAboveMembers, preview.TooFewParticipants,
		}},
		"threshold above members": {world: func(t *testing.T) *world {
			return threeActive(t, 1)
		}, text: func(w *world) string {
			// While the service opens, the constitution itself does not check this.
			return proposalJSON(actionJSON("set_service_configuration",
				map[string]any{"recent_cose_proposals_window_size": 50}),
				actionJSON("remove_member", map[string]any{"member_id": w.id("bob")}))
		}, before: func(w *world) {
			w.put(func(tx *kv.Tx) {
				tables.MemberKeys.Delete(tx, w.id("bob"))
				_ = tables.Config.Put(tx, tables.ServiceConfig{RecoveryThreshold: 3})
			})
		}, want: []string{preview.ThresholdAboveMembers, preview.TooFewParticipants}},
		"last endpoint": {before: users, text: func(*world) string { return proposalJSON(actionJSON("remove_js_app", nil)) }, want: []string{preview.NoEndpointLeft}},
		"last user": {before: users, text: func(*world) string {
			return proposalJSON(actionJSON("remove_user", map[string]any{
				"user_id": strings.Repeat("1", 64),
			}))
		}, want: []string{preview.NoUserLeft}},
		"last node and primary": {text: removeLone, nodes: preview.Nodes{Primary: lone}, want: []string{preview.NoTrustedNodeLeft, preview.PrimaryRemoved}},
		"quorum": {before: func(w *world) {
			w.put(func(tx *kv.Tx) {
				for _, id := range []string{"b", "c"} {
					row, _, _ := tables.Nodes.Get(tx, lone)
					_ = tables.Nodes.Put(tx, strings.Repeat(id, 64), row)
				}
			})
		}, text: removeLone, nodes: preview.Nodes{Live: map[string]bool{
			lone: true, strings.Repeat("b", 64): true,
		}}, want: []string{preview.QuorumLost}},
		"service certificate ends": {text: service("2026-01-01T00:00:00Z", 1), want: []string{preview.CertificateEnds}},
		"service certificate, future": {
			text: service("2026-06-01T00:00:00Z", 100),
			want: []string{preview.CertificateNotYetValid},
		},
		"service certificate, good": {text: service("2026-01-01T00:00:00Z", 100)},
		"last measurement": {text: func(*world) string {
			return proposalJSON(actionJSON("remove_virtual_measurement",
				map[string]any{"measurement": tables.VirtualMeasurement}))
		}, want: []string{preview.LastMeasurementRemoved}},
		"resolve throws":   {text: constitutionOf("throw new Error('never')"), want: []string{preview.ConstitutionChanged, preview.ConstitutionRejects}},
		"resolve is stuck": {text: constitutionOf("return 'Open'"), want: []string{preview.ConstitutionChanged, preview.ConstitutionRejects}},
		"apply is broken": {text: func(*world) string {
			return proposalJSON(actionJSON("set_constitution",
				map[string]any{"constitution": "export function validate(i) { return { valid: true } } export function resolve(p, id, votes) { return votes.length > 1 ? 'Accepted' : 'Open' } export function apply(p, id) { p.actions.map() }"}))
		}, want: []string{preview.ConstitutionChanged, preview.ConstitutionRejects}},
		"resolve is fine": {text: constitutionOf("return votes.length > 2 ? 'Accepted' : 'Open'"), want: []string{preview.ConstitutionChanged}},
	} {
		t.Run(name, func(t *testing.T) {
			w := shared // previews leave no trace
			switch {
			case c.world != nil:
				w = c.world(t)
			case c.before != nil:
				w = openThree(t, 2)
			}
			if c.before != nil {
				c.before(w)
			}
			r := w.previewText(c.text(w), c.nodes)
			if !r.Valid || !r.Applies {
				t.Fatalf("%s %s", r.Refusal, r.Failure)
			}
			got := warningCodes(r)
			slices.Sort(got)
			slices.Sort(c.want)
			if !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v: %+v", got, c.want, r.Warnings)
			}
		})
	}
}

// TestPreviewOfStored: an open proposal, its votes, the proposals that it drops, and a verdict that
// changed meanwhile.
func TestPreviewOfStored(t *testing.T) {
	w := openThree(t, 2)
	other := fixture.Must(w.proposeNext("bob",
		proposalJSON(actionJSON("trigger_ledger_chunk", nil))))(t)
	p, err := w.proposeNext("alice", proposalJSON(actionJSON("set_constitution",
		map[string]any{"constitution": constitution.Default()})))
	fixture.Check(t, err)
	p = fixture.Must(w.vote("alice", p.ID, yes))(t)
	text := proposalJSON(actionJSON("set_constitution",
		map[string]any{"constitution": constitution.Default()}))
	r := fixture.Must(w.preview(preview.Subject{Text: text, Stored: p}, preview.Nodes{}))(t)
	if !slices.Equal(r.Drops, []string{other.ID}) || r.ProposalID != p.ID ||
		r.ProposerID != w.id("alice") {
		t.Errorf("drops %v of %s by %s", r.Drops, r.ProposalID, r.ProposerID)
	}
	if r.Resolution.Now.State != tables.Open || len(r.Resolution.AfterYesOf) != 2 ||
		!r.Resolution.Votes[w.id("alice")] {
		t.Errorf("%+v", r.Resolution)
	}
	for _, after := range r.Resolution.AfterYesOf {
		if after.State != tables.Accepted || after.MemberID == w.id("alice") {
			t.Errorf("%+v", after)
		}
	}
	if len(r.Changes) != 1 || r.Changes[0].Table != tables.Constitution ||
		r.Changes[0].Rows[0].New.Kind != "text" {
		t.Fatalf("%+v", r.Changes)
	}
	if lines := strings.Join(r.Changes[0].Rows[0].Lines, "\n"); !strings.Contains(lines, "\n-") ||
		strings.Contains(lines, "\n+") || !strings.HasPrefix(lines, "@@ line ") {
		t.Errorf("%s", lines)
	}
}

// The node's actions are reported, not done. No share or secret is shown.
func TestPreviewEffects(t *testing.T) {
	w := openThree(t, 2)
	r := w.previewText(proposalJSON(actionJSON("trigger_ledger_rekey", nil),
		actionJSON("trigger_recovery_shares_refresh", nil),
		actionJSON("trigger_ledger_chunk", nil), actionJSON("trigger_snapshot", nil), w.opening()),
		preview.Nodes{})
	var names []string
	for _, e := range r.Effects {
		names = append(names, e.Name)
	}
	want := []string{
		"triggerLedgerRekey", "triggerRecoverySharesRefresh", "triggerLedgerChunk",
		"triggerSnapshot", "transitionServiceToOpen",
	}
	if !r.Applies || !slices.Equal(names, want) || len(r.Changes) != 0 {
		t.Errorf("%v %s %+v", names, r.Failure, r.Changes)
	}
	text, err := json.Marshal(r)
	if err != nil || strings.Contains(string(text), "encrypted") ||
		!strings.Contains(string(text), "3 members would get new recovery shares") {
		t.Errorf("%s %v", text, err)
	}
	before := threeActive(t, 2)
	r = before.previewText(proposalJSON(before.opening()), preview.Nodes{})
	if !r.Applies || len(r.Effects) != 2 ||
		!strings.Contains(r.Effects[1].Text, "would open to users") {
		t.Errorf("%+v", r.Effects)
	}
	if len(r.Changes) != 1 || r.Changes[0].Table != tables.ServiceInfoTable ||
		!slices.Contains(r.Changes[0].Rows[0].Lines, `+  "status": "Open"`) {
		t.Errorf("%+v", r.Changes)
	}
}

// Members see when the service would make a new secret by itself, and a key for which no share can
// be sealed.
func TestPreviewReportsSecretRenewal(t *testing.T) {
	w := openThree(t, 2)
	bob := w.person("bob")
	set := func(key string) string {
		return actionJSON("set_member", map[string]any{
			"cert": string(bob.cert), "encryption_pub_key": key,
		})
	}
	for text, want := range map[string]string{
		proposalJSON(actionJSON("remove_node", map[string]any{"node_id": strings.Repeat("a",
			64)})): "because node " + strings.Repeat("a", 64) + " knows the present secret",
		proposalJSON(set(bob.encryptionKey(t))): "because member " + bob.id +
			" holds a share of the present secret",
		proposalJSON(setThreshold(3)): "new ledger secret would follow by itself",
		proposalJSON(set(bob.encryptionKey(t)), actionJSON("trigger_ledger_rekey",
			nil)): "",
		proposalJSON(actionJSON("remove_member",
			map[string]any{"member_id": bob.id})): "",
		proposalJSON(actionJSON("set_member_data", map[string]any{
			"member_id": bob.id, "member_data": map[string]any{},
		})): "",
	} {
		r := w.previewText(text, preview.Nodes{})
		var told string
		for _, e := range r.Effects {
			told += e.Text + "\n"
		}
		if !r.Applies || want == "" && strings.Contains(told, "by itself") ||
			!strings.Contains(told, want) {
			t.Errorf("%.100s: %s%s, want %q", text, told, r.Failure, want)
		}
	}
	const noKey = "-----BEGIN RSA PUBLIC KEY-----\nAAAA\n-----END RSA PUBLIC KEY-----\n"
	r := w.previewText(proposalJSON(set(noKey)), preview.Nodes{})
	if !slices.Contains(warningCodes(r), preview.EncryptionKeyUnusable) {
		t.Errorf("a text that is no key: %+v", r.Warnings)
	}
}

// A certificate in a preview is not signed by the service.
func TestPreviewDoesNotSignWithServiceKey(t *testing.T) {
	w := openThree(t, 2)
	r := w.previewText(proposalJSON(actionJSON("set_service_certificate_validity",
		map[string]any{"valid_from": "2026-02-01T00:00:00Z", "validity_period_days": 10})),
		preview.Nodes{})
	text, err := json.Marshal(r)
	if err != nil || strings.Contains(string(text), "BEGIN CERT") {
		t.Fatalf("%s %v", text, err)
	}
	fixture.Contains(t, string(text), "valid from 2026-02-01T00:00:00Z to 2026-02-10T23:59:59Z",
		"key unchanged")
}

// Proposals that would not be stored, and those that could not be carried out.
func TestPreviewRefusals(t *testing.T) {
	w := openThree(t, 3)
	for text, want := range map[string]string{
		"{ not json":                            "Failed to execute validation: SyntaxError",
		proposalJSON(actionJSON("nosuch", nil)): "nosuch: no such action",
		proposalJSON(actionJSON("remove_user",
			map[string]any{"user_id": "ab"})): "must contain exactly 64 characters",
	} {
		if r := w.previewText(text, preview.Nodes{}); r.Valid || r.Applies ||
			!strings.Contains(r.Refusal, want) || r.Resolution != nil {
			t.Errorf("%s: %+v", text, r)
		}
	}
	r := w.previewText(proposalJSON(actionJSON("trigger_snapshot", nil),
		actionJSON("remove_member", map[string]any{"member_id": w.id("bob")})), preview.Nodes{})
	if !r.Valid || r.Applies || !strings.Contains(r.Failure,
		"would be less than recovery threshold") || len(r.Changes)+len(r.Effects) != 0 {
		t.Errorf("%+v", r)
	}
}

// Each kind of value, and the limits.
func TestPreviewRendering(t *testing.T) {
	w := openThree(t, 2)
	long := strings.Repeat("x();\n", 5000)
	modules := []map[string]any{
		{"name": "a.js", "module": long}, {"name": "b.js", "module": "export function f() {}\n"},
	}
	app := actionJSON("set_js_app",
		map[string]any{"bundle": map[string]any{
			"metadata": map[string]any{"endpoints": map[string]any{}}, "modules": modules,
		}})
	w.addPerson("dave", true)
	member := w.setMember("dave", map[string]any{"member_data": map[string]any{"n": 1}})
	r := w.previewText(proposalJSON(app, member), preview.Nodes{})
	rows := map[string]preview.Row{}
	for _, table := range r.Changes {
		for _, row := range table.Rows {
			rows[table.Table+" "+row.Key] = row
		}
	}
	a := rows[tables.ModulesTable+" /a.js"]
	if a.New == nil || a.New.Kind != "text" || a.New.Size != len(long) ||
		len(a.Lines) != 5000 || r.Truncated || a.Change != preview.Added {
		t.Errorf("%+v", a)
	}
	if b := rows[tables.ModulesTable+" /b.js"]; !slices.Equal(b.Lines,
		[]string{"+export function f() {}"}) {
		t.Errorf("%+v", b)
	}
	cert := rows[tables.MembersCerts+" "+w.id("dave")]
	if cert.New == nil || cert.New.Kind != "certificate" ||
		cert.New.Certificates[0].ID != w.id("dave") || cert.Lines[0] != "+certificate of CN=dave" {
		t.Errorf("%+v", cert)
	}
	if info := rows[tables.MembersInfo+" "+w.id("dave")]; info.New.Kind != "json" ||
		!slices.Contains(info.Lines, `+  "status": "Accepted"`) {
		t.Errorf("%+v", info)
	}
	var many []string
	for i := range preview.MaxRows + 1 {
		many = append(many, actionJSON("set_user_data",
			map[string]any{
				"user_id": fmt.Sprintf("%064x", i), "user_data": map[string]any{"i": i},
			}))
	}
	if r := w.previewText(proposalJSON(many...), preview.Nodes{}); !r.Omitted.Warnings ||
		!r.Truncated ||
		r.Warnings[0].Code != "Incomplete" || len(r.Changes[0].Rows) != len(many) {
		t.Errorf("%v, %d rows", r.Truncated, len(r.Changes[0].Rows))
	}
}

// TestPreviewOfDeepData: lines are indented by their level, so the lines of a small document could
// take many gigabytes.
func TestPreviewOfDeepData(t *testing.T) {
	w := openThree(t, 2)
	data := func(last string) json.RawMessage {
		return json.RawMessage(strings.Repeat("[", 500) + strings.Repeat("1,", 10_000) + last +
			strings.Repeat("]", 500))
	}
	set := func(last string) string {
		return actionJSON("set_user_data", map[string]any{
			"user_id": fmt.Sprintf("%064x", 1), "user_data": data(last),
		})
	}
	w.acceptActions(set("1"))
	lines := w.previewText(proposalJSON(set("2")), preview.Nodes{}).Changes[0].Rows[0].Lines
	if text := strings.Join(lines, "\n"); len(text) > 50_000 ||
		strings.Count(text, "1,1]") != 1 || strings.Count(text, "1,2]") != 1 {
		t.Errorf("%.2000s", text)
	}
}

// endlessRunner is an engine whose scripts end only when their time is over.
type endlessRunner struct{}

func (endlessRunner) Run(ctx context.Context, _ api.Script, _ []any, _ *api.Host,
	_ api.Limits) (api.Value, error) {
	return api.Value{}, context.DeadlineExceeded
}

// A large application in the same proposal leaves it in the preview.
func TestNothingHidesANewMember(t *testing.T) {
	w := openThree(t, 2)
	op := map[string]any{
		"js_module": "m.js", "js_function": "f", "forwarding_required": "never",
		"authn_policies": []any{"no_auth"}, "mode": "readonly", "openapi": map[string]any{},
	}
	paths := map[string]any{}
	for i := range 2000 {
		paths[fmt.Sprintf("/e%d", i)] = map[string]any{"get": op}
	}
	app := map[string]any{"modules": []any{map[string]any{
		"name": "m.js", "module": "export function f() {}",
	}}, "metadata": map[string]any{"endpoints": paths}}
	w.addPerson("mallory", false)
	r := w.previewText(proposalJSON(actionJSON("set_js_app", map[string]any{"bundle": app}),
		actionJSON("set_member", map[string]any{"cert": string(w.person("mallory").cert)})),
		preview.Nodes{})
	seen := map[string]int{}
	for _, c := range r.Changes {
		seen[c.Table] = len(c.Rows)
	}
	if seen["public:ccf.gov.members.certs"] != 1 ||
		seen["public:ccf.gov.members.info"] != 1 || !r.Truncated {
		t.Errorf("%t %v %s", r.Truncated, seen, r.Failure)
	}
}

func TestPreviewThatTakesTooLong(t *testing.T) {
	w := openThree(t, 2)
	w.engine.Scripts = endlessRunner{}
	fixture.Fails(t, fixture.Err(w.preview(preview.Subject{Text: "{}", ProposerID: w.id("alice")},
		preview.Nodes{})), preview.ErrTimeout)
}

// A preview of any text leaves no trace, and fails only with a message for members.
func FuzzPreview(f *testing.F) {
	for _, seed := range []string{
		"", "{}", `{"actions":[]}`, `{"actions":null}`, `{"actions":[{}]}`, `[1]`, `"x"`,
		`{"actions":[{"name":"remove_member","args":{"member_id":"` +
			strings.Repeat("0", 64) + `"}}]}`,
		`{"actions":[{"name":"set_constitution","args":{"constitution":"export function validate(i){} export function resolve(a,b,c){} export function apply(a,b){}"}}]}`,
		`{"actions":[{"name":"set_ca_cert_bundle","args":{"name":"\u0000","cert_bundle":"-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----"}}]}`,
		`{"actions":[{"name":"set_user_data","args":{"user_id":"` + strings.Repeat("0", 64) +
			`","user_data":{"a":"\ud800"}}}]}`, "\xff\xfe",
		`{"actions":[{"name":"trigger_ledger_rekey"},{"name":"trigger_snapshot","args":null}]}`,
		`{"actions":[{"name":"set_js_runtime_options","args":{"max_heap_bytes":1,"max_stack_bytes":1,"max_execution_time_ms":1}}]}`,
	} {
		f.Add(seed)
	}
	w := openThree(f, 2)
	f.Fuzz(func(t *testing.T, text string) {
		w.t = t
		r, err := w.preview(preview.Subject{Text: text, ProposerID: w.id("alice")}, preview.Nodes{})
		if err != nil && !errors.Is(err, preview.ErrTimeout) {
			t.Fatal(err)
		}
		if err == nil {
			fixture.Must(jsondoc.Marshal(r))(t)
		}
	})
}

// TestAHiddenEndpointIsWarnedOf when a proposal newly hides it, not when one was hidden before.
func TestAHiddenEndpointIsWarnedOf(t *testing.T) {
	endpoint := map[string]any{"get": map[string]any{
		"js_module": "m.js", "js_function": "f", "forwarding_required": "sometimes",
		"authn_policies": []string{"no_auth"}, "mode": "readonly", "openapi": map[string]any{},
	}}
	text := proposalJSON(actionJSON("set_js_app", map[string]any{"bundle": map[string]any{
		"metadata": map[string]any{"endpoints": map[string]any{
			"/mine": endpoint, "/other": endpoint,
		}},
		"modules": []any{map[string]any{
			"name": "m.js", "module": "export function f() { return {} }",
		}},
	}}))
	w := openThree(t, 2)
	for name, c := range map[string]struct {
		hiddenBy func(application []string) []string
		want     string
	}{
		"nothing is compiled in": {nil, ""},
		"hidden": {func(application []string) []string {
			return slices.DeleteFunc([]string{"GET /mine", "GET /left"}, func(e string) bool {
				return !slices.Contains(application, e)
			})
		}, "compiled into the nodes: GET /mine."},
		"as before": {func([]string) []string { return []string{"GET /mine"} }, ""},
	} {
		r := w.previewText(text, preview.Nodes{HiddenBy: c.hiddenBy})
		i := slices.IndexFunc(r.Warnings, func(w preview.Warning) bool {
			return w.Code == preview.EndpointHidden
		})
		if !r.Applies || (i >= 0) != (c.want != "") ||
			i >= 0 && !strings.HasSuffix(r.Warnings[i].Text, c.want) {
			t.Errorf("%s: %s %+v", name, r.Failure, r.Warnings)
		}
	}
}
