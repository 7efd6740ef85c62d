package history_test

import (
	"context"
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/history"
	"concordat/governance/history/replay"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// httpRequest is a request as CCF 1 to 3 recorded it.
type httpRequest struct {
	KeyID     string `json:"key_id"`
	Hash      string `json:"md"`
	Lines     []byte `json:"req"`
	Body      []byte `json:"request_body"`
	Signature []byte `json:"sig"`
}

// useLegacyForm makes the next request one of the older form, signed by the member who sends it. It
// returns where to find its proposal's id. spoil changes what is recorded.
func (w *world) useLegacyForm(name string, spoil func(r *httpRequest)) *string {
	w.t.Helper()
	id := new(string)
	w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
		m, _ := ws.Map(tables.CoseHistoryTable)
		var envelope []byte
		if err := jsondoc.Unmarshal(m.Writes[0].Value, &envelope); err != nil {
			w.t.Fatal(err)
		}
		req := fixture.Must(cose.ParseGov(envelope))(w.t)
		path := "/gov/proposals"
		if req.Type == cose.TypeBallot {
			path += "/" + req.ProposalID + "/ballots"
		}
		r, digest := w.signHTTP(name, path, req.Payload)
		if req.Type == cose.TypeProposal {
			root := w.tree.Root()
			*id = ledger.Digest(sha256.Sum256(append(root[:], digest...))).Hex()
			ws = drop(changeProposalID(ws, *id), tables.RecentProposalsTable)
		}
		if spoil != nil {
			spoil(r)
		}
		return set(drop(ws, tables.CoseHistoryTable), tables.HistoryTable, w.people[name].id,
			fixture.Must(jsondoc.Marshal(r))(w.t))
	}
	return id
}

func (w *world) signHTTP(name, path string, body []byte) (r *httpRequest, digest []byte) {
	p, sum := w.people[name], sha256.Sum256(body)
	lines := fmt.Sprintf("(request-target): post %s\ndigest: SHA-256=%s\ncontent-length: %d", path,
		base64.StdEncoding.EncodeToString(sum[:]), len(body))
	h := keys.Hash(p.key.Public().Curve).New()
	h.Write([]byte(lines))
	digest = h.Sum(nil)
	return &httpRequest{
		p.id, "NONE", []byte(lines), body, fixture.Must(p.key.SignDigestDER(nil, digest))(w.t),
	}, digest
}

// TestOlderForm: requests that members signed as HTTP requests are verified too, and count.
func TestOlderForm(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	id := w.useLegacyForm("alice", nil)
	w.propose("alice", w.addUser("dave"))
	w.useLegacyForm("alice", nil)
	w.vote("alice", *id, yes)
	w.useLegacyForm("bob", nil)
	w.vote("bob", *id, yes)
	w.sign()
	r := replay.New()
	defer r.Close()
	events, err := w.history(r)
	if err != nil {
		t.Fatal(err)
	}
	past := slices.DeleteFunc(events, func(ev *history.Event) bool { return ev.Proposal != *id })
	if len(past) != 3 || past[2].State != string(tables.Accepted) {
		t.Fatalf("%d events, want three, the last one Accepted", len(past))
	}
	for _, ev := range past {
		if len(ev.Discrepancies) > 0 || ev.Signature != history.OlderForm || !ev.Replayed {
			t.Errorf("%v: signature %s, replayed %t, %q", ev, ev.Signature,
				ev.Replayed, ev.Discrepancies)
		}
	}
}

// TestForgedOlderForm: a row of the older form in place of a signed request hides no discrepancy,
// neither in a ledger without other requests nor after requests of today's form.
func TestForgedOlderForm(t *testing.T) {
	for name, l := range map[string]struct {
		spoil func(w *world, r *httpRequest)
		want  string
	}{
		"nothing signed": {func(_ *world, r *httpRequest) { *r = httpRequest{} }, "what is signed is not the path"},
		"no signature":   {func(_ *world, r *httpRequest) { r.Signature = nil }, "does not verify: it is not over this request"},
		"by somebody": {func(w *world, r *httpRequest) {
			r.Signature = fixture.Must(w.addPerson("mallory").key.SignDigestDER(nil,
				make([]byte, 32)))(w.t)
		}, "does not verify: it is not over this request"},
		"under his name": {func(w *world, r *httpRequest) { r.KeyID = w.addPerson("mallory").id }, "names member"},
		"another body": {func(_ *world, r *httpRequest) {
			r.Body = []byte(`{"ballot":"export function vote () { return false }"}`)
		}, "another body was signed"},
		"another request": {func(w *world, r *httpRequest) {
			*r = *first(w.signHTTP("alice", "/gov/proposals/"+strings.Repeat("7", 64)+"/ballots",
				r.Body))
		}, "is signed, but not recorded there"},
		"another ballot": {func(w *world, r *httpRequest) {
			*r = *first(w.signHTTP("alice", string(between(r.Lines, "post ", "\n")),
				[]byte(`{"ballot":"no"}`)))
		}, "is not the one that member"},
		"no governance": {func(w *world, r *httpRequest) { *r = *first(w.signHTTP("alice", "/app/log", r.Body)) }, "what is signed is not the path"},
	} {
		w := newWorld(t)
		w.foundService()
		id := w.useLegacyForm("alice", nil)
		w.propose("alice", w.addUser("dave"))
		w.useLegacyForm("alice", func(r *httpRequest) { l.spoil(w, r) })
		w.vote("alice", *id, yes)
		events, err := w.history(nil)
		if err != nil {
			t.Fatal(err)
		}
		if !hasDiscrepancy(events, len(w.entries), l.want) {
			t.Errorf("%s: want %q, got %q", name, l.want, discrepancies(events))
		}
	}
}

func first[A, B any](a A, _ B) A { return a }

func between(b []byte, from, to string) []byte {
	_, rest, _ := strings.Cut(string(b), from)
	in, _, _ := strings.Cut(rest, to)
	return []byte(in)
}

// TestOlderProposalTwice: a forger of a ledger has old signed proposals, but no new ones.
func TestOlderProposalTwice(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	var kept httpRequest
	text := w.addUser("dave")
	w.useLegacyForm("alice", func(r *httpRequest) { kept = *r })
	w.propose("alice", text)
	w.useLegacyForm("alice", func(r *httpRequest) {
		curve := w.people["alice"].key.Public().Curve
		raw := fixture.Must(keys.RawFromDER(curve, kept.Signature))(t)
		r.Signature = fixture.Must(keys.DERFromRaw(curve, twinSignature(curve, raw)))(t)
	})
	w.propose("alice", text)
	events, err := w.history(nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := discrepancies(events); len(got) != 1 ||
		!strings.Contains(got[0], "the same signed proposal was made before") {
		t.Errorf("%q", got)
	}
}

// twinSignature replaces a signature, in place, by the other valid one.
func twinSignature(curve elliptic.Curve, raw []byte) []byte {
	s := new(big.Int).SetBytes(raw[len(raw)/2:])
	s.Sub(curve.Params().N, s).FillBytes(raw[len(raw)/2:])
	return raw
}

// TestProposalWithTwinSignature: CCF's nodes take it as another proposal, which the member never
// made.
func TestProposalWithTwinSignature(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	var first []byte
	text := w.addUser("dave")
	w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
		if err := jsondoc.Unmarshal(envelopeOf(t, ws), &first); err != nil {
			t.Fatal(err)
		}
		return ws
	}
	w.propose("alice", text)
	req := fixture.Must(cose.ParseGov(first))(t)
	twinSignature(w.people["alice"].key.Public().Curve, first[len(first)-len(req.Signature):])
	w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
		digest, root := sha256.Sum256(req.Signature), w.tree.Root()
		id := ledger.Digest(sha256.Sum256(append(root[:], digest[:]...))).Hex()
		ws = drop(changeProposalID(ws, id), tables.RecentProposalsTable)
		ws = set(ws, tables.RecentProposalsTable, fmt.Sprintf("%010d:%x", req.CreatedAt, digest),
			[]byte(`"`+id+`"`))
		return set(ws, tables.CoseHistoryTable, w.people["alice"].id,
			fixture.Must(jsondoc.Marshal(first))(t))
	}
	w.propose("alice", text)
	events, err := w.history(nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := discrepancies(events); len(got) != 1 ||
		!strings.Contains(got[0], "its signature was turned into the other one") {
		t.Errorf("%q", got)
	}
}

// TestOlderAck: a member can also become active by an acknowledgement of the older form.
func TestOlderAck(t *testing.T) {
	for name, want := range map[string]string{
		"signed": "", "not signed": "does not verify", "another digest": "signed the state digest",
	} {
		w := newWorld(t)
		w.genesis()
		w.sign()
		var offered string
		w.commit(func(tx *kv.Tx) (err error) {
			offered, err = governance.UpdateStateDigest(tx,
				w.authenticate(tx, "alice", cose.TypeStateDigest, "", nil))
			return err
		})
		w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
			if name == "another digest" {
				offered = strings.Repeat("0", 64)
			}
			r, _ := w.signHTTP("alice", "/gov/ack", []byte(`{"state_digest": "`+offered+`"}`))
			if name == "not signed" {
				r.Signature = r.Signature[:9]
			}
			ack := tables.MemberAck{
				StateDigest:   w.tree.Root().Hex(),
				LegacyRequest: fixture.Must(jsondoc.Marshal(r))(t),
			}
			return set(ws, tables.MembersAcks, w.people["alice"].id,
				fixture.Must(jsondoc.Marshal(ack))(t))
		}
		w.commit(func(tx *kv.Tx) error {
			payload := fixture.Must(jsondoc.Marshal(map[string]string{"stateDigest": offered}))(t)
			return w.engine.Ack(tx, w.authenticate(tx, "alice", cose.TypeAck, "", payload))
		})
		events, err := w.history(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := discrepancies(events); (len(got) == 0) != (want == "") ||
			want != "" && !hasDiscrepancy(events, len(w.entries), want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

// ofOld is an action that calls a function that the old service has, and the replay here does not.
const ofOld = `
actions.set("of_old", new Action((args) => {}, (args) => {
  snp_attestation.verifySnpAttestation(new ArrayBuffer(1184), new ArrayBuffer(1));
}));`

type acceptAllVerifier struct{}

func (acceptAllVerifier) VerifySNP(_, _, _ []byte, _ *string) (*api.SNPResult, error) {
	return &api.SNPResult{}, nil
}

// TestOlderDecisionNotRunAgain: the decision itself is still compared, and the rest is not called
// proven.
func TestOlderDecisionNotRunAgain(t *testing.T) {
	w := newWorld(t)
	w.open()
	w.engine.SNP = acceptAllVerifier{}
	w.decide(`{"actions":[{"name":"set_constitution","args":{"constitution":` +
		w.quote(constitution.Default()+ofOld) + `}}]}`)
	id := w.useLegacyForm("alice", nil)
	w.propose("alice", `{"actions":[{"name":"of_old","args":{}}]}`)
	for _, name := range []string{"alice", "bob"} {
		w.useLegacyForm(name, nil)
		w.vote(name, *id, yes)
	}
	r := replay.New()
	defer r.Close()
	honest, summary := readHistory(t, w.entries, r)
	if got := discrepancies(honest); len(got) > 0 || summary.Unproven != 1 {
		t.Errorf("%q, %d decisions unproven, want 1", got, summary.Unproven)
	}
	// The same again, but one vote decides.
	id = w.useLegacyForm("alice", nil)
	w.propose("alice", `{"actions":[{"name":"of_old","args":{}},{"name":"trigger_ledger_chunk"}]}`)
	w.useLegacyForm("alice", nil)
	vote := w.tamper
	w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
		return edit(t, vote(ws), "", func(p *tables.ProposalInfo) {
			p.State, p.FinalVotes, p.VoteFailures = tables.Accepted,
				map[string]bool{w.people["alice"].id: true}, map[string]tables.ScriptFailure{}
		})
	}
	w.vote("alice", *id, yes)
	if events, _ := readHistory(t, w.entries, r); !hasDiscrepancy(events, len(w.entries),
		"recorded as Accepted; by the constitution in force it is Open") {
		t.Errorf("%q", discrepancies(events))
	}
}

// readHistory returns a history with its summary.
func readHistory(t testing.TB, entries [][]byte, replay history.Replayer) (events []*history.Event,
	s history.Summary) {
	t.Helper()
	r := history.New(replay)
	for _, raw := range entries {
		if ev := fixture.Must(r.Entry(context.Background(),
			fixture.Must(ledger.ParseEntry(raw))(t)))(t); ev != nil {
			events = append(events, ev)
		}
	}
	return events, r.Summary()
}
