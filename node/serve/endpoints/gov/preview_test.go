package gov_test

import (
	"strings"
	"testing"

	"concordat/ledger/cose"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

type previewed struct {
	ProposalID string
	Valid      bool
	Applies    bool
	Changes    []struct {
		Table string
		Rows  []struct{ Lines []string }
	}
	Resolution struct{ Now struct{ State string } }
}

const setUserData = `{"actions":[{"name":"set_user_data","args":{"user_id":"0000000000000000000000000000000000000000000000000000000000000000","user_data":{"role":"auditor"}}}]}`

// A preview needs a signature of its own type, writes nothing, and shows the effects of the
// proposal.
func TestPreviewEndpoints(t *testing.T) {
	s := newService(t, "member0")
	before := s.last
	resp := s.preview(setUserData)
	var p previewed
	s.decode(resp, &p)
	if !p.Valid ||
		!p.Applies || p.ProposalID != "" || len(p.Changes) != 1 {
		t.Fatalf("%s", resp.Body)
	}
	if s.last != before {
		t.Error("a preview is in the ledger")
	}
	for _, wrong := range []string{cose.TypeProposal, cose.TypeBallot} {
		s.expect(s.signed("/gov/members/proposals:preview", "member0", wrong, "", setUserData), 401,
			"expected ccf.gov.msg.type to be preview")
	}
	s.expect(s.signed("/gov/members/proposals:create", "member0", cose.TypePreview, "",
		setUserData), 401) // a preview became a proposal
	s.expect(s.preview("{ nonsense"), 200, `"valid":false`)
}

// TestPreviewOfStoredProposal: any caller gets it by id, as long as the proposal is open, and its
// history as far as it is known.
func TestPreviewOfStoredProposal(t *testing.T) {
	s := newService(t, "member0")
	resp := s.signed("/gov/members/proposals:create", "member0", cose.TypeProposal,
		"", setUserData)
	var made struct{ ProposalID string }
	s.decode(resp, &made)
	base := "/gov/members/proposals/" + made.ProposalID
	resp = s.get(base + "/preview" + version)
	var p previewed
	s.decode(resp, &p)
	if p.ProposalID != made.ProposalID || p.Resolution.Now.State == "" {
		t.Fatalf("%d %s", resp.Status, resp.Body)
	}
	s.expect(s.get(base+"/history"+version), 200, `"what":"proposed"`, `"createdAt":`)
	s.expect(s.signed(base+":withdraw", "member0", cose.TypeWithdrawal, made.ProposalID, ""), 200)
	for path, want := range map[string]string{
		base + "/preview": "ProposalNotOpen", base + "/history": `"what":"withdrawn"`,
		"/gov/members/proposals/" + strings.Repeat("0", 64) + "/preview": "ProposalNotFound",
		"/gov/members/proposals/" + strings.Repeat("0", 64) + "/history": "ProposalNotFound",
		"/gov/members/proposals/xyz/preview":                             "InvalidResourceName",
	} {
		fixture.Contains(t, s.get(path+version).Body, want)
	}
}

// Two run at a time. Others are told to come back, and leave nothing in memory.
func TestConcurrentPreviews(t *testing.T) {
	s := newService(t, "member0")
	const many = 24
	count := sendConcurrently(many, func(int) int {
		resp := s.preview(setUserData)
		if resp.Status == 503 && (!strings.Contains(string(resp.Body), "TooManyPreviews") ||
			resp.Get("retry-after") != "1") {
			t.Errorf("%s %s", resp.Body, resp.Get("retry-after"))
		}
		return resp.Status
	})
	if count[200] == 0 || count[503] == 0 || count[200]+count[503] != many {
		t.Errorf("%v", count)
	}
	s.expect(s.preview(setUserData), 200) // afterwards
}

// signed sends what a member signs.
func (s *service) signed(path, name, messageType, proposal, payload string) *server.Response {
	s.t.Helper()
	body := s.sign(s.t, name, messageType, 1000, proposal, payload)
	return s.call("POST", path+version, body,
		map[string]any{"content-type": "application/cose"})
}

// preview asks what a proposal would do, as the first member.
func (s *service) preview(text string) *server.Response {
	return s.signed("/gov/members/proposals:preview", "member0", cose.TypePreview, "", text)
}

// sendConcurrently makes n requests at the same time, and counts their responses by status.
func sendConcurrently(n int, ask func(i int) int) map[int]int {
	answers, count := make(chan int), map[int]int{}
	for i := range n {
		go func() { answers <- ask(i) }()
	}
	for range n {
		count[<-answers]++
	}
	return count
}

// propose makes a proposal of a member, signed at a time.
func (s *service) propose(name string, at uint64) *server.Response {
	s.t.Helper()
	return s.call("POST", "/gov/members/proposals:create?api-version=2024-07-01",
		s.sign(s.t, name, cose.TypeProposal, at, "", setUserData),
		map[string]any{"content-type": "application/cose"})
}

func (s *service) activate(name string) {
	s.t.Helper()
	base := "/gov/members/state-digests/" + s.people[name].id
	resp := s.signed(base+":update", name, cose.TypeStateDigest, "", "")
	s.expect(s.signed(base+":ack", name, cose.TypeAck, "", string(resp.Body)), 204)
}
