package governance_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func recordedBallots(f *testing.F) map[string]bool {
	f.Helper()
	out := map[string]bool{}
	for _, path := range fixture.Optional(f, "ccf-services/*/ledger") {
		d := fixture.Must(chunk.OpenDir(path))(f)
		fixture.Check(f, d.Entries(func(_ ledger.Seqno, raw []byte) error {
			e, err := ledger.ParseEntry(raw)
			if err != nil {
				return err
			}
			for _, m := range e.Public.Writes {
				if m.Name == tables.ProposalsInfoTable {
					addBallots(out, m.Writes)
				}
			}
			return nil
		}))
	}
	return out
}

func addBallots(out map[string]bool, writes []ledger.Write) {
	for _, w := range writes {
		var info tables.ProposalInfo
		if json.Unmarshal(w.Value, &info) == nil {
			for _, text := range info.Ballots {
				out[text] = true
			}
		}
	}
}

// soon is the time limit of a fuzzed ballot, much less than a real one has.
const soon = 100 * time.Millisecond

// FuzzBallot: for any ballot, the answer is one of the few that members know, and only the tables
// of the vote change.
func FuzzBallot(f *testing.F) {
	for text := range recordedBallots(f) {
		f.Add(text)
	}
	for _, text := range []string{
		yes, no, "", "export const vote = () => { throw { toString() { throw 1 } } }",
		"export const vote = 1", "throw 1",
		"export function vote(p, id) { return ccf.kv['public:ccf.gov.members.info'].has(ccf.strToBuf(id)) && JSON.parse(p).actions.length === 0 }",
		"export function vote() { ccf.kv['public:ccf.gov.x'].set(new ArrayBuffer(1), new ArrayBuffer(1)) }", "export function vote() { ccf.kv['ccf.x'] }",
		"for (;;) ; export const vote = 1", "export function vote() { for (;;) ; }",
		"export async function* vote() { yield /(a+)+$/.exec('aaaaaaaaaaaaaaaaaaaaaaaaaaab') }",
	} {
		f.Add(text)
	}
	store := kv.NewMemory()
	f.Cleanup(func() { _ = store.Close() })
	me, id := strings.Repeat("a", 64), strings.Repeat("1", 64)
	prepareOpenProposal(f, store, me, id)
	scripts := api.NewScripts()
	f.Cleanup(scripts.Close)
	e := &governance.Engine{Scripts: scripts}
	f.Fuzz(func(t *testing.T, ballot string) {
		if !utf8.ValidString(ballot) {
			return
		}
		payload := field(t, "ballot", ballot)
		ctx, cancel := context.WithTimeout(context.Background(), soon)
		defer cancel()
		tx := store.Begin()
		defer tx.Release()
		p, err := e.Vote(ctx, tx, &auth.Request{MemberID: me, Payload: payload}, id, nil)
		if err != nil {
			if !errors.Is(err, context.DeadlineExceeded) &&
				codeOf(err) != governance.Internal {
				t.Fatalf("%v (%T)", err, err)
			}
			return
		}
		if p.Info.State != tables.Open || p.Info.Ballots[me] != ballot {
			t.Fatalf("%+v", p)
		}
		for _, m := range tx.WriteSet() {
			if m.Name != tables.ProposalsInfoTable && m.Name != tables.CoseHistoryTable {
				t.Fatalf("a ballot wrote %s", m.Name)
			}
		}
	})
}

// prepareOpenProposal makes an open proposal that one vote does not decide.
func prepareOpenProposal(f *testing.F, store *kv.Store, me, id string) {
	f.Helper()
	tx := store.Begin()
	defer tx.Release()
	err := tables.ConstitutionText.Put(tx, constitution.Default())
	for _, member := range []string{me, strings.Repeat("b", 64), strings.Repeat("c", 64)} {
		err = errors.Join(err, tables.Members.Put(tx, member,
			tables.MemberInfo{Status: tables.MemberActive}))
	}
	tables.Proposals.Put(tx, id, []byte(`{"actions":[]}`))
	err = errors.Join(err, tables.ProposalsInfo.Put(tx, id,
		tables.ProposalInfo{Ballots: map[string]string{}, ProposerID: me, State: tables.Open}))
	fixture.Check(f, err)
	store.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
}
