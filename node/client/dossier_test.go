package client

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// cannedGovHandler answers each path under /gov/ with a text. Others are unknown, as in a service
// of CCF that has no previews.
func cannedGovHandler(texts map[string]string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		text, ok := texts[strings.TrimPrefix(r.URL.Path, "/gov/")]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
			text = `{"error":{"code":"NotFound","message":"unknown"}}`
		}
		if text == "broken" {
			w.WriteHeader(http.StatusInternalServerError)
			text = `{"error":{"code":"InternalError","message":"broken"}}`
		}
		fmt.Fprint(w, text)
	}
}

const members = `{"value":[{"memberId":"a","status":"Active"},{"memberId":"b","status":"Accepted"},
	{"memberId":"c","status":"Active"},{"memberId":"d","status":"Active"}]}`

// proposalResponses has what a service tells about proposal p, in a state.
func proposalResponses(state, more string) map[string]string {
	return map[string]string{
		"members/proposals/p": fmt.Sprintf(
			`{"proposalId":"p","proposalState":%q,"proposerId":"a","ballotCount":4%s}`,
			state, more),
		"members/proposals/p/actions":   `{"actions":[]}`,
		"service/members":               members,
		"members/proposals/p/ballots/a": BallotYes,
		"members/proposals/p/ballots/b": BallotNo,
		"members/proposals/p/ballots/c": "export function vote(p) { return p.length < 9; }",
	}
}

func TestDossierOfAnOpenProposal(t *testing.T) {
	s := newTestService(t)
	node, _ := s.node(cannedGovHandler(proposalResponses("Open", "")))
	d := fixture.Must(s.client(0, node).Dossier(t.Context(), "p"))(t)
	want := []Ballot{
		{MemberID: "a", Vote: VoteYes}, {MemberID: "b", Vote: VoteNo, Void: true},
		{MemberID: "c", Vote: VoteScript, Source: "export function vote(p) { return p.length < 9; }"},
	}
	if !reflect.DeepEqual(d.Ballots, want) || d.Gone != 1 || string(d.Text) != `{"actions":[]}` {
		t.Errorf("%+v, %d gone, %s", d.Ballots, d.Gone, d.Text)
	}
	if d.Preview != nil || d.Untried != nil || len(d.History) != 0 {
		t.Errorf("a service of CCF told %+v %v %v", d.Preview, d.Untried, d.History)
	}
}

// TestCountedVotesWin: what the service counted stands above the text of a ballot.
func TestCountedVotesWin(t *testing.T) {
	s := newTestService(t)
	node, _ := s.node(cannedGovHandler(proposalResponses("Accepted",
		`,"finalVotes":{"b":true,"c":true},"voteFailures":{"a":{"reason":"too slow"}}`)))
	d := fixture.Must(s.client(0, node).Dossier(t.Context(), "p"))(t)
	var got []string
	for _, b := range d.Ballots {
		got = append(got, b.MemberID+" "+b.Vote+b.Failure)
	}
	if want := []string{"a failedtoo slow", "b yes", "c yes"}; !reflect.DeepEqual(got, want) ||
		d.Gone != 0 || d.Ballots[1].Void {
		t.Errorf("%q, want %q; %d gone", got, want, d.Gone)
	}
}

func TestDossierOfAServiceWithPreviews(t *testing.T) {
	s, texts := newTestService(t), proposalResponses("Open", "")
	texts["members/proposals/p/preview"] =
		`{"transactionId":"2.7","valid":true,"failure":"it breaks"}`
	texts["members/proposals/p/history"] = `{"events":[{"what":"proposed","transactionId":"2.5"}]}`
	node, _ := s.node(cannedGovHandler(texts))
	d, err := s.client(0, node).Dossier(t.Context(), "p")
	if err != nil || d.Preview == nil || d.Preview.Failure != "it breaks" || len(d.History) != 1 {
		t.Fatalf("%+v %v", d, err)
	}
	texts["members/proposals/p/preview"] = "broken"
	if d, err = s.client(0, node).Dossier(t.Context(), "p"); err != nil || d.Preview != nil ||
		d.Untried == nil {
		t.Errorf("a preview that broke: %+v %v", d, err)
	}
	texts["members/proposals/p/ballots/b"] = "broken"
	if d, err = s.client(0, node).Dossier(t.Context(), "p"); err == nil {
		t.Errorf("a ballot that cannot be read was left out: %+v", d.Ballots)
	}
}

func TestReadBallot(t *testing.T) {
	for source, want := range map[string]string{
		"": "", BallotYes: VoteYes, BallotNo: VoteNo,
		"export function vote (p,\n q) {\n return true\n}\n":          VoteYes,
		"export function vote(p) { return true; } // and more":        VoteScript,
		"export function vote(p) { return true && p; }":               VoteScript,
		"export function vote(p = steal()) { return true; }":          VoteScript,
		"export function vote(p) { return\ntrue; }":                   VoteScript,
		"export function vote(p = x.y) { return true; }":              VoteScript,
		"let x; export function vote(proposal, id) { return false; }": VoteScript,
	} {
		fixture.Equal(t, ReadBallot(source), want, source)
	}
}
