package governance_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

type object = map[string]any

// checkWarnings checks the codes of warnings, and that their texts contain the parts.
func checkWarnings(t *testing.T, got []preview.Warning, want string, parts ...string) {
	t.Helper()
	var found []string
	text := ""
	for _, w := range got {
		found, text = append(found, w.Code), text+w.Text+"\n"
	}
	slices.Sort(found)
	fixture.Equal(t, strings.Join(found, " "), want, text)
	for _, part := range parts {
		fixture.Contains(t, text, part)
	}
}

func certNamed(t *testing.T, name string) string {
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), name, validity)
	fixture.Check(t, err)
	return string(cert)
}

// deploy returns the action for an application with these policies, by path.
func deploy(policies map[string][]any) string {
	endpoints := object{}
	for path, list := range policies {
		endpoints[path] = object{"get": object{
			"js_module": "a.js", "js_function": "f", "mode": "readonly",
			"forwarding_required": "never", "authn_policies": list,
		}}
	}
	return actionJSON("set_js_app", object{"bundle": object{
		"metadata": object{"endpoints": endpoints},
		"modules":  []any{object{"name": "a.js", "module": "export function f() {}"}},
	}})
}

// withResolve returns the development constitution with one more rule, and an action that writes
// any row.
func withResolve(rule string) string {
	const head = "export function resolve(proposal, proposerId, votes, proposalId) {"
	return strings.Replace(constitution.Development(), head, head+rule, 1) + `
actions.set("write", new Action(() => {}, ({ table, key, row }) =>
  ccf.kv[table].set(ccf.strToBuf(key), ccf.jsonCompatibleToBuf(row))));`
}

const operatorRule = `
  const row = ccf.kv["public:ccf.gov.members.info"].get(ccf.strToBuf(proposerId));
  if (ccf.bufToJsonCompatible(row).member_data?.is_operator &&
      JSON.parse(proposal).actions.every(({ name }) => name.includes("node"))) return "Accepted";`

func TestWarningsWhenFewerCanReadOrDecideMore(t *testing.T) {
	w := openThree(t, 2)
	w.addPerson("zed", true)
	both := object{"all_of": []string{"user_cert", "jwt"}}
	sealing := strings.Repeat("5", 64)
	w.acceptActions(deploy(map[string][]any{"/user": {"user_cert"}, "/both": {both}, "/open": {}}),
		actionJSON("set_user", object{"cert": certNamed(t, "Jürgen")}),
		actionJSON("set_constitution", object{"constitution": withResolve(operatorRule)}))
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, tables.Nodes.Put(tx, sealing, tables.NodeInfo{
			Status: tables.NodePending, WillLocallySealLedgerSecrets: true,
			QuoteInfo: tables.QuoteInfo{Format: tables.QuoteSNP},
		}))
	})
	bobsKey := fixture.Must(keys.ParseEncryptionPublicPEM(
		[]byte(w.person("bob").encryptionKey(t))))(t)
	otherEncoding := string(pem.EncodeToMemory(&pem.Block{
		Type: "RSA PUBLIC KEY", Bytes: x509.MarshalPKCS1PublicKey(bobsKey),
	}))
	options := func(flag string) string {
		return actionJSON("set_js_runtime_options", object{
			"max_heap_bytes": 1 << 27, "max_stack_bytes": 1 << 20, "max_execution_time_ms": 1000,
			flag: true,
		})
	}
	named := func(kind, name string) string {
		return actionJSON("set_"+kind, object{"cert": certNamed(t, name)})
	}
	remove := func(name string) string {
		return actionJSON("remove_member", object{"member_id": w.id(name)})
	}
	model := func(more string, value any) string {
		return actionJSON("set_model", object{
			"name": "m", "digest": sealing, "size": 9, "licence": "MIT", "record": "tensors",
			more: value,
		})
	}
	for name, c := range map[string]struct{ actions, want, text string }{
		"a participant": {w.setMember("zed", nil), "", ""},
		"an owner": {w.setMember("zed", object{"recovery_role": "Owner"}), "RecoveryOwner",
			"zed (" + w.id("zed")[:8] + "…) alone could decrypt the whole ledger"},
		"an owner by an action of the constitution's own": {actionJSON("write", object{
			"table": tables.MembersInfo, "key": w.id("bob"),
			"row": object{"status": "Active", "recovery_role": "Owner"},
		}), "RecoveryOwner", "bob ("},
		"a higher threshold": {setThreshold(3), "", ""},
		"a lower threshold":  {setThreshold(1), "DecryptsAlone ThresholdLowered", "from 2 to 1"},
		"a shared key": {w.setMember("zed", object{"encryption_pub_key": otherEncoding}),
			"DecryptsAlone EncryptionKeyShared", "the same encryption key"},
		"a node that seals": {actionJSON("transition_node_to_trusted",
			object{"node_id": sealing, "valid_from": "2026-01-01"}), "NodeSeals", "55555555…"},
		"unattended recovery": {actionJSON("set_service_configuration",
			object{"unattended_recovery": true}), "UnattendedRecovery", ""},
		"replacement": {actionJSON("set_node_replacement", object{}), "NodesWithoutVote", ""},
		"followers": {
			actionJSON("set_recovery_approval", nil), "FollowersRecover", "on nodes that seal",
		},
		"virtual code": {actionJSON("add_virtual_host_data", object{"host_data": "ab"}),
			"WeakPlatform", "virtual"},
		"a new processor with old firmware": {actionJSON("set_snp_minimum_tcb_version_hex",
			object{"cpuid": "00a10f11", "tcb_version": "541700000000000a"}),
			"WeakPlatform", "AMD-SB-3020"},
		"a new processor at the floor": {actionJSON("set_snp_minimum_tcb_version_hex",
			object{"cpuid": "00a10f11", "tcb_version": "561b000000000000"}),
			"WeakPlatform", "fixes of AMD-SB-3059, AMD-SB-3061,"},
		"a new processor with all fixes": {actionJSON("set_snp_minimum_tcb_version_hex",
			object{"cpuid": "00a10f11", "tcb_version": "5b1e000000000000"}), "", ""},
		"vulnerable processors": {actionJSON("set_intel_tcb_status",
			object{"status": "OutOfDate", "advisories": []string{"INTEL-SA-00615"}}),
			"WeakPlatform", "OutOfDate"},
		"the same callers or fewer": {deploy(map[string][]any{
			"/user": {both}, "/both": {both}, "/open": {"no_auth"}, "/new": {"jwt"},
		}), "", ""},
		"no_auth": {deploy(map[string][]any{"/user": {"user_cert", "no_auth"}}),
			"EndpointOpened", "need authentication today: GET /user."},
		"any_cert": {deploy(map[string][]any{"/user": {object{"all_of": []string{"any_cert"}}}}),
			"EndpointOpened", "GET /user."},
		"new open endpoints": {deploy(map[string][]any{"/a": {}, "/b\n": {"any_cert"}}),
			"EndpointOpened", `without authentication: GET /a, GET /b\n.`},
		"more callers":        {deploy(map[string][]any{"/both": {"jwt"}}), "EndpointWidened", "/both"},
		"an open model":       {model("anyone", true), "ModelOpened", "Anybody"},
		"an auditor":          {model("auditors", []string{w.id("bob")}), "ModelOpened", "by bob ("},
		"returned exceptions": {options("return_exception_details"), "ExceptionDetails", "callers"},
		"logged exceptions":   {options("log_exception_details"), "ExceptionDetails", "operators"},
		"another name":        {named("member", "bobby"), "", ""},
		"the same name":       {named("member", "bob"), "NameTaken", "member bob (" + w.id("bob")[:8]},
		"case and blanks":     {named("member", " B ob"), "NameTaken", `" B ob"`},
		"invisible":           {named("user", "bo\u200bb"), "NameTaken", `bo\u200bb`},
		"Cyrillic":            {named("member", "c\u0430rol"), "NameTaken", "member carol"},
		"a user's name":       {named("member", "Ju\u0308rgen"), "NameTaken", "user Jürgen"},
		"two new ones":        {named("user", "x") + "," + named("user", "X"), "NameTaken", ""},
		"in place of":         {remove("bob") + "," + named("member", "bob"), "KeysReplaced", "act as bob"},
		"nearly in place of":  {remove("bob") + "," + named("member", "b0b"), "NameTaken", ""},
		"twice in place of": {remove("bob") + "," + named("member", "bob") + "," + named("member", "bob"),
			"KeysReplaced NameTaken", ""},
		"one of three leaves": {remove("carol"), "", ""},
		"one is left": {setThreshold(1) + "," + remove("bob") + "," + remove("carol"),
			"DecidesAlone DecryptsAlone ThresholdLowered", "Member alice ("},
		"plain data": {actionJSON("set_member_data",
			object{"member_id": w.id("bob"), "member_data": object{"a": 1}}), "", ""},
		"an operator": {w.setMember("zed", object{"member_data": object{"is_operator": true}}),
			"DecidesAlone", "would accept transition_node_to_trusted, remove_node."},
		"the default constitution": {actionJSON("set_constitution",
			object{"constitution": constitution.Default()}),
			"ConstitutionChanged", "(this program's default)"},
		"a constitution for one": {actionJSON("set_constitution",
			object{"constitution": withResolve(
				`if (proposerId === "` + w.id("carol") + `") return "Accepted";`)}),
			"ConstitutionChanged DecidesAlone", "Member carol ("},
	} {
		t.Run(name, func(t *testing.T) {
			r := w.previewText(proposalJSON(c.actions), preview.Nodes{})
			if !r.Applies {
				t.Fatal(r.Refusal, r.Failure)
			}
			checkWarnings(t, r.Warnings, c.want, c.text)
		})
	}
	// An action that fails today, and may work at the deciding vote, hides nothing.
	r := w.previewText(proposalJSON(actionJSON("transition_node_to_trusted",
		object{"node_id": strings.Repeat("6", 64), "valid_from": "2026-01-01"}),
		w.setMember("zed", object{"recovery_role": "Owner"}), actionJSON("trigger_snapshot", nil)),
		preview.Nodes{})
	fixture.Contains(t, r.Failure, "No such node")
	fixture.Equal(t, len(r.Effects)+len(r.Changes), 0, r)
	checkWarnings(t, r.Warnings, preview.RecoveryOwner)

	// What a member could do before is no news.
	alone := aliceAlone(t)
	checkWarnings(t, alone.previewText(proposalJSON(named("member", "bob")),
		preview.Nodes{}).Warnings, "")
}

// The name of a path's parameter means nothing to callers.
func TestARenamedParameterHidesNoWiderEndpoint(t *testing.T) {
	w := openThree(t, 2)
	w.acceptActions(deploy(map[string][]any{"/keys/{id}/all": {"member_cert"}}))
	for policy, want := range map[string]struct{ code, text string }{
		"member_cert": {},
		"user_cert":   {preview.EndpointWidened, "GET /keys/{key}/all"},
		"no_auth":     {preview.EndpointOpened, "need authentication today"},
	} {
		r := w.previewText(proposalJSON(deploy(map[string][]any{"/keys/{key}/all": {policy}})),
			preview.Nodes{})
		checkWarnings(t, r.Warnings, want.code, want.text)
	}
}

// JavaScript reads half of a surrogate pair, and the preview cannot split such a text into actions.
func TestAFailingProposalThatCannotBeSplitSaysSo(t *testing.T) {
	w := openThree(t, 2)
	w.addPerson("zed", true)
	r := w.previewText(proposalJSON(w.setMember("zed", object{"recovery_role": "Owner"}),
		actionJSON("transition_node_to_trusted",
			object{"node_id": strings.Repeat("6", 64), "valid_from": "2026-01-01"}),
		`{"name":"trigger_snapshot","note":"\ud800"}`), preview.Nodes{})
	fixture.Contains(t, r.Failure, "No such node")
	checkWarnings(t, r.Warnings, preview.NotChecked)
}

func TestProposalsThatCannotPass(t *testing.T) {
	const later = `export function vote() { return ccf.kv["public:ccf.gov.users.certs"].size > 0 }`
	const throws = "export function vote() { throw 1 }"
	const veto = `if (votes.some((v) => !v.vote)) return "Open";`
	const unanimous = `return votes.filter((v) => v.vote).length === 3 ? "Accepted" : "Open";`
	const anyYes = `if (votes.some((v) => v.vote)) return "Accepted";`
	for name, c := range map[string]struct {
		rule    string
		invited int
		ballots []string // of alice, bob and carol
		want    string
	}{
		"one no":                   {ballots: []string{yes, no}},
		"two no":                   {ballots: []string{yes, no, no}, want: "1 yes, 2 no, 2 needed."},
		"before all have voted":    {ballots: []string{no, throws}, want: "0 yes, 2 no, 2 needed."},
		"a ballot that can change": {ballots: []string{yes, no, later}},
		"one more may come":        {invited: 1, ballots: []string{yes, no, no}, want: "1 yes, 2 no"},
		"two more may come":        {invited: 2, ballots: []string{yes, no, no}},
		"unanimity":                {rule: unanimous, ballots: []string{no}, want: "0 yes, 1 no, 3 needed."},
		"a veto":                   {rule: veto, ballots: []string{yes, no}, want: "1 yes, 1 no."},
		"one yes is enough":        {rule: anyYes, ballots: []string{no, no}},
	} {
		t.Run(name, func(t *testing.T) {
			w := threeActive(t, 2)
			setUp := []string{actionJSON("set_constitution", object{"constitution": withResolve(c.rule)})}
			for i := range c.invited {
				setUp = append(setUp,
					actionJSON("set_member", object{"cert": certNamed(t, fmt.Sprint("guest", i))}))
			}
			w.acceptActions(setUp...)
			text := proposalJSON(actionJSON("trigger_snapshot", nil))
			p := fixture.Must(w.proposeNext("alice", text))(t)
			for i, ballot := range c.ballots {
				p = fixture.Must(w.vote([]string{"alice", "bob", "carol"}[i], p.ID, ballot))(t)
			}
			r := fixture.Must(w.preview(preview.Subject{Text: text, Stored: p}, preview.Nodes{}))(t)
			fixture.Equal(t, len(r.Changes), 0, "pretended activations are shown as changes")
			if c.want == "" {
				checkWarnings(t, r.Warnings, "")
			} else {
				checkWarnings(t, r.Warnings, preview.CannotPass, "cannot pass: "+c.want)
			}
		})
	}
}

func TestFoundersStartEqual(t *testing.T) {
	w := newWorld(t)
	fixture.Check(t, w.genesis(1, []string{"alice", "bob", "carol", "dave", "erin"}, nil))
	w.sign()
	w.activate(t, "alice")
	var guests []string
	for _, name := range []string{"crony", "guest"} {
		guests = append(guests, actionJSON("set_member", object{"cert": certNamed(t, name)}))
	}
	p := fixture.Must(w.proposeAndVote(proposalJSON(guests...), "alice"))(t)
	fixture.Equal(t, p.Info.State, tables.Open, "the first founder decided alone")
	r := fixture.Must(w.preview(preview.Subject{Text: proposalJSON(guests...), Stored: p},
		preview.Nodes{}))(t)
	checkWarnings(t, r.Warnings, "") // it can still pass

	// A founder who has asked for the state digest, and not signed it yet, still counts.
	w.put(func(tx *kv.Tx) {
		for _, name := range []string{"carol", "dave", "erin"} {
			fixture.Check(t,
				tables.MemberAcks.Put(tx, w.id(name), tables.MemberAck{StateDigest: "00"}))
		}
	})
	w.activate(t, "bob")
	w.voteAndExpect("bob", p.ID, tables.Open)
	w.activate(t, "carol")
	w.voteAndExpect("carol", p.ID, tables.Accepted)

	// Members who were added by a vote count only once they are active: three of five, not seven.
	p = fixture.Must(w.proposeAndVote(proposalJSON(w.opening()), "alice", "bob"))(t)
	fixture.Equal(t, p.Info.State, tables.Open)
	w.voteAndExpect("carol", p.ID, tables.Accepted)

	// Founders who never became active do not hold up an open service: two of three.
	w.acceptActions(actionJSON("trigger_snapshot", nil))
}

func (w *world) overview() *preview.Overview {
	tx := w.store.Begin()
	defer tx.Release()
	return fixture.Must(preview.Summarise(tx))(w.t)
}

func TestOverviewHasWhatWasDecided(t *testing.T) {
	w := threeActive(t, 2)
	fixture.Equal(t, len(w.overview().Decided), 0, "activations are no decisions")
	w.acceptActions(actionJSON("set_user", object{
		"cert": certNamed(t, "crony"), "user_data": object{"a": 1},
	}),
		actionJSON("set_service_configuration", object{"unattended_recovery": true}),
		actionJSON("remove_virtual_host_data", object{"host_data": strings.Repeat("1", 64)}))
	o := w.overview()
	checkWarnings(t, o.Warnings, "UnattendedRecovery WeakPlatform")
	fixture.Equal(t, len(o.Decided), 4, o.Decided)
	for _, part := range []string{
		"certificate of crony", `{"user_data":{"a":1}}`, `"unattended_recovery":true`,
		tables.NodesVirtualHostData + " [] 0 true",
	} {
		fixture.Contains(t, fmt.Sprint(o.Decided), part)
	}
}

func TestTheEndOfARecoverySaysWhatIsKept(t *testing.T) {
	for _, source := range []string{"the ledger", "a snapshot alone"} {
		w := openThree(t, 2)
		previous := certNamed(t, "previous")
		var created ledger.TxID
		w.put(func(tx *kv.Tx) {
			created = ledger.TxID{View: 4, Seqno: tx.Snapshot() + 1}
			fixture.Check(t, tables.PreviousIdentity.Put(tx, previous))
			fixture.Check(t, tables.Service.Put(tx, tables.ServiceInfo{
				Cert: w.cert, Status: tables.ServiceRecovering,
				CurrentServiceCreateTxID: created.String(),
			}))
			if source == "a snapshot alone" {
				tx.Map(tables.LostTreeTable).Put(tables.Z8, []byte{1})
			}
		})
		r := w.previewText(proposalJSON(actionJSON("transition_service_to_open", object{
			"previous_service_identity": previous, "next_service_identity": w.cert,
		})), preview.Nodes{})
		checkWarnings(t, r.Warnings, preview.Recovery, "recovery from "+source,
			fmt.Sprintf("up to 2.%d:", created.Seqno-1))
		fixture.Equal(t, w.overview().Warnings[0], r.Warnings[0])
	}
}

func TestWarningWhenAnOlderAppIsDeployedAgain(t *testing.T) {
	w := openThree(t, 2)
	app := deploy(map[string][]any{"/user": {"user_cert"}})
	warns := func(action string) bool {
		r := w.tryActions(action)
		fixture.Equal(t, r.Applies, true, r.Failure)
		return strings.Contains(string(fixture.Encode(t, r.Warnings)), preview.QueryChanges)
	}
	fixture.Equal(t, warns(app), false)
	w.acceptActions(app)
	fixture.Equal(t, warns(app), false)
	w.put(func(tx *kv.Tx) { tx.Map(tables.InterpreterFlush).Delete([]byte("raw_query")) })
	fixture.Equal(t, warns(app), true)
	fixture.Equal(t, warns(strings.Replace(app, `"mode"`, `"decode_query":true,"mode"`, 1)), false)
}

func TestAPreviewWarnsOfANodeOnOldFirmware(t *testing.T) {
	w, id := openThree(t, 2), strings.Repeat("5", 64)
	report, floor := make([]byte, 0x4a0), []byte{6: 0x1b, 7: 0x56}
	copy(report[0x180:], append(floor, 0x19, 0x11, 1)) // a Genoa
	copy(report[0x1f0:], floor)
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, tables.Nodes.Put(tx, id, tables.NodeInfo{
			Status:    tables.NodePending,
			QuoteInfo: tables.QuoteInfo{Format: tables.QuoteSNP, Quote: report},
		}))
	})
	r := w.previewText(proposalJSON(actionJSON("transition_node_to_trusted",
		object{"node_id": id, "valid_from": "2026-01-01"})), preview.Nodes{})
	fixture.Equal(t, r.Applies, true)
	checkWarnings(t, r.Warnings, preview.WeakPlatform, "lacks the fixes of AMD-SB-3059, AMD-SB-3061.")
}
