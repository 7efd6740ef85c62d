package governance_test

import (
	"crypto/rand"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// store is an action that writes any row, as actions of other constitutions may.
const store = `
actions.set("store", new Action(() => {}, ({ table, key, row }) => {
  ccf.kv[table].set(key === undefined ? getSingletonKvKey() : ccf.strToBuf(key), ccf.strToBuf(row));
}));
`

func rowWritingProposal(table, key, row string) string {
	args := map[string]any{"table": table, "row": row}
	if key != "" {
		args["key"] = key
	}
	return actionJSON("store", args)
}

// anyRow is a service whose members can write any row.
func anyRow(t testing.TB) *world {
	t.Helper()
	return openThree(t, 1).ruledBy(constitution.Development() + store)
}

// tryAll makes a proposal, and all members vote for it while it is open.
func (w *world) tryAll(actions ...string) error { return w.decideAll(proposalJSON(actions...)) }

// unreadable are rows that the service cannot read, with the error for each.
var unreadable = []struct{ table, key, row, want string }{
	{tables.JSRuntimeOptions, "", `{"max_heap_bytes":-1}`, "max_heap_bytes is negative"},
	{tables.JSRuntimeOptions, "", `{"max_stack_bytes":"90"}`, "max_stack_bytes has a value of the wrong kind or size (string)"},
	{tables.ServiceConfigTable, "", `{"recovery_threshold":1,"recent_cose_proposals_window_size":-5}`, "recent_cose_proposals_window_size has a value of the wrong kind or size (number -5)"},
	{tables.MembersInfo, strings.Repeat("1", 64), `{"status":"Active","recovery_role":5}`, "recovery_role has a value of the wrong kind or size (number"},
	{tables.ProposalsInfoTable, strings.Repeat("2", 64), `{"ballots":{},"proposer_id":1,"state":"Accepted"}`, "proposer_id has a value of the wrong kind or size (number"},
	{tables.NodesInfo, strings.Repeat("3", 64), `{"status":[]}`, "status has a value of the wrong kind or size (array)"},
	{tables.NodesSNPTCB, "00a00f11", `{"tee":300,"snp":"x"}`, "has a value of the wrong kind or size"},
	{tables.JWTIssuersTable, "https://x", `{"auto_refresh":"yes"}`, "auto_refresh has a value of the wrong kind or size (string)"},
	{tables.MembersCerts, strings.Repeat("1", 64), "no certificate", "no CERTIFICATE found"},
}

// TestNobodyVotesInARowThatCannotBeRead: such rows are refused, whatever the constitution accepts.
func TestNobodyVotesInARowThatCannotBeRead(t *testing.T) {
	w := anyRow(t)
	for _, x := range unreadable {
		err := w.tryAll(actionJSON("trigger_snapshot", nil),
			rowWritingProposal(x.table, x.key, x.row))
		if codeOf(err) != governance.Internal ||
			!strings.Contains(err.Error(), "Failed to apply(): ") ||
			!strings.Contains(err.Error(), x.table) || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v, want %s", x.table, err, x.want)
		}
	}
	err := w.tryAll(rowWritingProposal(tables.JSRuntimeOptions, "", `{"max_heap_bytes":-1}`))
	if err == nil || !strings.HasPrefix(err.Error(), "Failed to apply(): store: ") {
		t.Errorf("%v names no action", err)
	}
	w.acceptActions(actionJSON("trigger_snapshot", nil))
}

// The error names the right one of several actions, by its argument.
func TestTheActionIsNamed(t *testing.T) {
	w := anyRow(t)
	w.ruledBy(constitution.Development() + `actions.set("set_js_runtime_options", new Action(() => {}, (args) => ccf.kv["public:ccf.gov.js_runtime_options"].set(getSingletonKvKey(), ccf.jsonCompatibleToBuf(args))));`)
	err := w.tryAll(actionJSON("trigger_snapshot", nil),
		actionJSON("set_js_runtime_options", map[string]any{"max_heap_bytes": -1}))
	if want := "set_js_runtime_options: the service could not use what this proposal leaves in public:ccf.gov.js_runtime_options: max_heap_bytes is negative"; !fixture.ErrorContains(err, want) {
		t.Errorf("%v, want %s", err, want)
	}
}

// An earlier release accepted such rows. Members can still decide, the log has one line about it,
// and a vote corrects the row.
func TestGovernedWithRowsThatCannotBeRead(t *testing.T) {
	for _, x := range unreadable {
		w := anyRow(t)
		w.put(func(tx *kv.Tx) {
			key := x.key
			if key == "" {
				key = string(tables.Z8)
			}
			tables.Bytes{Name: x.table}.Put(tx, key, []byte(x.row))
		})
		w.console.Reset()
		for range 2 {
			fixture.NoError(t, w.tryAll(actionJSON("trigger_snapshot", nil)), x.table)
		}
		said := strings.Count(w.console.String(), x.table)
		asked := x.table == tables.JSRuntimeOptions || x.table == tables.ServiceConfigTable ||
			x.table == tables.ProposalsInfoTable
		if asked && said != 1 || said > 1 {
			t.Errorf("%s: the log says %q", x.table, w.console.String())
		}
		right := rowWritingProposal(x.table, x.key, `{}`)
		switch x.table {
		case tables.MembersCerts:
			right = rowWritingProposal(x.table, x.key, string(w.person("bob").cert))
		case tables.JSRuntimeOptions:
			right = actionJSON("set_js_runtime_options",
				map[string]any{
					"max_heap_bytes": 0, "max_stack_bytes": 0, "max_execution_time_ms": 0,
				})
		case tables.ServiceConfigTable:
			right = actionJSON("set_service_configuration",
				map[string]any{"recent_cose_proposals_window_size": 50})
		}
		w.flags = flags{}
		for _, text := range []string{
			proposalJSON(right), proposalJSON(actionJSON("set_constitution",
				map[string]any{"constitution": constitution.Default()})),
		} {
			r, err := w.preview(preview.Subject{Text: text, ProposerID: w.id("alice")},
				preview.Nodes{})
			if err != nil || !r.Applies {
				t.Errorf("%s: nobody can look before the vote: %v, %+v", x.table, err, r)
			}
		}
		fixture.NoError(t, w.tryAll(right), x.table)
		fixture.Fails(t, w.tryAll(rowWritingProposal(x.table, x.key, x.row)), "", x.table,
			"is wrong again")
	}
}

// TestAVoterWhoseRowCannotBeRead: this voter does not keep the others from deciding.
func TestAVoterWhoseRowCannotBeRead(t *testing.T) {
	w := openThree(t, 1)
	p := fixture.Must(w.proposeAndVote(proposalJSON(actionJSON("trigger_snapshot", nil)), "bob"))(t)
	w.put(func(tx *kv.Tx) {
		tables.Bytes{Name: tables.MembersInfo}.Put(tx, w.id("bob"),
			[]byte(`{"status":"Active","recovery_role":5}`))
	})
	for _, name := range []string{"alice", "carol"} {
		p = fixture.Must(w.vote(name, p.ID, yes))(t)
	}
	if p.Info.State != tables.Accepted || len(p.Info.FinalVotes) != 2 {
		t.Errorf("%+v", p.Info)
	}
}

// TestExpiredOrFutureCertificateIsRefused: the service and its nodes do not get such a certificate,
// because members could not connect to vote for another one.
func TestExpiredOrFutureCertificateIsRefused(t *testing.T) {
	w := openThree(t, 1)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, w.person("alice").key, "CN=node", nil))(t)
	w.put(func(tx *kv.Tx) {
		node := strings.Repeat("a", 64)
		row, _, err := tables.Nodes.Get(tx, node)
		if row.CertificateSigningRequest = string(csr); err != nil ||
			tables.Nodes.Put(tx, node, row) != nil {
			t.Fatal(err)
		}
	})
	for _, name := range []string{
		"set_service_certificate_validity", "set_all_nodes_certificate_validity",
	} {
		over := actionJSON(name, map[string]any{
			"valid_from": "2020-01-01T00:00:00Z", "validity_period_days": 90,
		})
		want := "Failed to apply(): " + name + ": "
		if err := w.tryAll(over); !fixture.ErrorContains(err, want) ||
			!strings.Contains(err.Error(), "expired at 2020-03-30T23:59:59Z") {
			t.Errorf("%s: %v", name, err)
		}
		if r := w.previewText(proposalJSON(over), preview.Nodes{}); r.Applies ||
			!strings.Contains(r.Failure, want) {
			t.Errorf("%s: the preview says %+v", name, r)
		}
		typo := actionJSON(name, map[string]any{"valid_from": "2062-01-01T00:00:00Z"})
		if err := w.tryAll(typo); !fixture.ErrorContains(err, want) ||
			!strings.Contains(err.Error(), "not valid before 2062") {
			t.Errorf("%s: %v", name, err)
		}
		fixture.NoError(t, w.tryAll(actionJSON(name, map[string]any{
			"valid_from": "2025-12-31T00:00:00Z", "validity_period_days": 90,
		})), name)
	}
}
