package gov_test

import (
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger/secret"
	"concordat/node/serve/endpoints/gov"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// gate stops ballots until it is opened.
type gate struct {
	governance.Scripts
	began chan struct{}
	open  chan struct{}
}

func (g *gate) Run(ctx context.Context, sc api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	if sc.Export == "vote" {
		g.began <- struct{}{}
		<-g.open
	}
	return g.Scripts.Run(ctx, sc, args, h, l)
}

// newPreviewService starts a service whose previews run these scripts.
func newPreviewService(t *testing.T, scripts governance.Scripts) *service {
	s := newService(t, "member0", "member1")
	engine := &governance.Engine{Scripts: scripts,
		Node: &governance.Node{Secrets: &secret.Chain{}, Rand: rand.Reader, Now: func() time.Time {
			return time.Unix(1793491200, 0)
		}}}
	s.serve(gov.New(engine, nil).Endpoints())
	return s
}

// storeProposal writes an open proposal to the ledger, with ballots.
func (s *service) storeProposal(digit string, ballots map[string]string) (path string) {
	s.t.Helper()
	id, tx := strings.Repeat(digit, 64), s.store.Begin()
	tables.Proposals.Put(tx, id, []byte(setUserData))
	fixture.Check(s.t, tables.ProposalsInfo.Put(tx, id,
		tables.ProposalInfo{
			ProposerID: s.people["member0"].id, State: tables.Open, Ballots: ballots,
		}))
	fixture.Must(s.Submit(tx, frontend.SubmitOptions{}))(s.t)
	return "/gov/members/proposals/" + id + "/preview" + version
}

// getAs sends a request without a body over a session with a client certificate.
func (s *service) getAs(name, target string) *server.Response {
	req := &server.Request{Method: "GET", Target: target}
	return s.handle(context.Background(), pki.Parse(s.t, s.people[name].cert).Raw, req)
}

// Callers of the same preview share one run, others are refused, and members have slots of
// their own.
func TestOtherCallersDoNotBlockMembersPreviews(t *testing.T) {
	scripts := api.NewScripts()
	defer scripts.Close()
	g := &gate{scripts, make(chan struct{}, 8), make(chan struct{})}
	s := newPreviewService(t, g)
	yes := map[string]string{s.people["member1"].id: "export function vote() { return true; }"}
	first, second, third := s.storeProposal("a", yes), s.storeProposal("b",
		yes), s.storeProposal("c", nil)
	var all sync.WaitGroup
	ask := func(path string) {
		all.Go(func() {
			s.expect(s.get(path), 200) // one of those who ask the same
		})
	}
	ask(first)
	ask(second)
	<-g.began
	<-g.began // both run
	for range 10 {
		ask(first)
	}
	s.expect(s.get(third), 503, "TooManyPreviews") // a third one at the same time
	s.expect(s.getAs("user0", third), 503)         // a user's
	s.expect(s.preview(setUserData), 200)          // a member's, signed
	s.expect(s.getAs("member0", third), 200)       // a member's, by certificate
	close(g.open)
	all.Wait()
	if len(g.began) > 0 {
		t.Errorf("the same question ran %d times more", len(g.began))
	}
}

// Overviews and previews have separate slots, so neither can keep callers from the other. Founders
// who are not active yet count as any caller.
func TestPreviewsDoNotKeepFoundersFromTheOverview(t *testing.T) {
	scripts := api.NewScripts()
	defer scripts.Close()
	g := &gate{scripts, make(chan struct{}, 8), make(chan struct{})}
	s := newPreviewService(t, g)
	yes := map[string]string{s.people["member1"].id: "export function vote() { return true; }"}
	var all sync.WaitGroup
	defer all.Wait()
	defer close(g.open)
	for _, path := range []string{s.storeProposal("a", yes), s.storeProposal("b", yes)} {
		all.Go(func() { s.expect(s.get(path), 200) })
		<-g.began
	}
	const many = 24
	count := sendConcurrently(many, func(int) int {
		return s.get("/gov/service/overview" + version).Status
	})
	fixture.Equal(t, count[200], many, count)
}

// A preview is reused until a table of governance changes.
func TestPreviewsAreCached(t *testing.T) {
	s := newService(t)
	path := s.storeProposal("a", nil)
	ask := func() (p struct{ TransactionID string }) {
		t.Helper()
		s.decode(s.get(path), &p)
		return p
	}
	first := ask()
	tx := s.store.Begin()
	tx.Map("public:app").Put([]byte("k"), []byte("v"))
	fixture.Must(s.Submit(tx, frontend.SubmitOptions{}))(t)
	if again := ask(); again != first {
		t.Errorf("ran again on %s, although nothing of governance changed since %s",
			again.TransactionID, first.TransactionID)
	}
	s.activate("member0")
	if later := ask(); later == first {
		t.Error("a change of governance is not seen")
	}
}

// Ballots that do not end are reported as failed, and all others count.
func TestEndlessBallotsLeaveAPreview(t *testing.T) {
	s := newService(t)
	tx := s.store.Begin()
	for _, id := range []string{
		s.people["member0"].id, s.people["member1"].id, s.people["member2"].id,
		strings.Repeat("f", 64),
	} {
		fixture.Check(t, tables.Members.Put(tx, id, tables.MemberInfo{Status: tables.MemberActive}))
	}
	fixture.Must(s.Submit(tx, frontend.SubmitOptions{}))(t)
	const endless = "export function vote() { for (;;) {} }"
	path := s.storeProposal("a", map[string]string{
		s.people["member0"].id: endless, s.people["member1"].id: endless,
		s.people["member2"].id:  endless,
		strings.Repeat("f", 64): "export function vote() { return true; }",
	})
	var p struct {
		Resolution struct {
			Votes        map[string]bool
			VoteFailures map[string]struct{ Reason string }
		}
	}
	s.decode(s.get(path), &p)
	if len(p.Resolution.VoteFailures) != 3 || !p.Resolution.Votes[strings.Repeat("f", 64)] {
		t.Errorf("%+v", p.Resolution)
	}
}
