//go:build integration

package storms

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"concordat/governance/constitution"
	"concordat/ledger"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// tallyAction is an action whose effect shows how often it was carried out.
const tallyAction = `
actions.set("tally", new Action(() => {}, (args, proposalId) => {
  const table = ccf.kv["public:ccf.gov.tally"];
  const key = ccf.strToBuf(proposalId);
  const before = table.has(key) ? ccf.bufToJsonCompatible(table.get(key)) : 0;
  table.set(key, ccf.jsonCompatibleToBuf(before + 1));
}));`

// Other rules to resolve a proposal than the majority of the default constitution.
const (
	veto = `export function resolve(proposal, proposerId, votes) {
  if (votes.some(({ vote }) => !vote)) { return "Rejected"; }
  return votes.length > 1 ? "Accepted" : "Open";
}`
	first = `export function resolve(proposal, proposerId, votes) {
  if (votes.length === 0) { return "Open"; }
  return votes[0].vote ? "Accepted" : "Rejected";
}`
)

// constitutionWith returns the constitution's texts with another resolve.js. "" keeps the default.
func constitutionWith(resolve string) []string {
	var texts []string
	for _, f := range append(constitution.Files(), constitution.Virtual()) {
		if f.Name == "resolve.js" && resolve != "" {
			f.Text = resolve
		}
		texts = append(texts, f.Text)
	}
	return append(texts, tallyAction)
}

// ballots that members cast.
var ballots = map[byte]string{
	'y': yes,
	'n': "export function vote (proposal, proposerId) { return false; }",
	'f': "export function vote (proposal, proposerId) { throw new Error('no opinion'); }",
}

// voteRound is one proposal: how two members vote on it, and whether its proposer withdraws it at
// the same moment.
type voteRound struct {
	cast     [2]byte
	withdraw bool
	verdict  func(cast []byte) string // the result of ballots under the current rules

	id string
	// of the voters and, if it withdrew at the same moment, of the proposer
	responses [3]voteResponse
}

// voteResponse is a node's response to a member.
type voteResponse struct {
	sent    bool
	state   string // of the proposal, if the response is 200
	ballots int
	id      ledger.TxID
	code    string // of an error; "" with an err means no response
	err     error
}

// Two members vote on the same proposal at once through different nodes. One node forwards
// requests, and the other one redirects clients. The ledger must have one outcome for each
// proposal, and explain every response.
func TestVotesAtTheSameMoment(t *testing.T) {
	count := 200
	if *fullLength {
		count = 1000
	}
	w := startService(t, service.Options{
		Nodes: 3, Members: 3, Constitution: constitutionWith(""),
		ElectionTimeout: 5 * time.Second, Adjust: addRedirectingInterface, MaxBody: "1MB",
	})
	w.checkForwardAndRedirect()
	v := &voteStorm{testService: w, nodes: w.connectAll()}
	started := time.Now()
	v.run(count/2, []string{"yy", "yn", "yy", "fy", "yy-", "yn-", "ny", "yy"}, majorityVerdict)
	v.checkDuplicates(count / 10)
	v.checkLargestProposal()
	v.setResolve(veto)
	v.run(count/4, []string{"yn", "yy", "ny", "nn", "yf", "yn-"}, vetoVerdict)
	v.setResolve(first)
	v.run(count-count/2-count/4, []string{"yn", "yy", "nn", "fy", "ny-"}, firstBallotVerdict)
	t.Logf("%d proposals in %.1f s", len(v.rounds), time.Since(started).Seconds())
	v.checkAgainstLedgers(w.commitFence())
}

// addRedirectingInterface gives the third node an interface that redirects writes to the primary.
func addRedirectingInterface(node int, config map[string]any) {
	if node != 2 {
		return
	}
	for _, i := range service.Interfaces(config) {
		i.(map[string]any)["redirections"] = service.Redirecting()["redirections"]
	}
}

// checkForwardAndRedirect checks that the second node forwards a member's request to the first, and
// that the third one redirects the member there.
func (w *testService) checkForwardAndRedirect() {
	w.Helper()
	if leader := w.Leader(); leader.Index != 0 {
		w.Fatalf("node %d leads", leader.Index)
	}
	raw := w.HTTP("")
	for i, want := range []int{500, 500, http.StatusTemporaryRedirect} { // it is not signed
		service.Send(w, raw, http.MethodPost, w.Nodes()[i].URL+createPath+"?api-version=2024-07-01",
			http.Header{"Content-Type": {"application/cose"}}, "").Must(want)
	}
}

type voteStorm struct {
	*testService
	nodes  []*client.Client
	rounds []*voteRound
}

// parallelProposals is the number of proposals that are voted on at a time. Each one that closes
// removes other closed ones.
const parallelProposals = 2

// orders are the ways to assign two voters and a proposer to three nodes.
var orders = [][3]int{{1, 2, 0}, {2, 1, 0}, {0, 2, 1}, {1, 0, 2}, {2, 0, 1}, {0, 1, 2}}

func (v *voteStorm) run(count int, kinds []string, verdict func([]byte) string) {
	v.Helper()
	var tasks sync.WaitGroup
	begun := len(v.rounds)
	for i := range count {
		kind := kinds[i%len(kinds)]
		v.rounds = append(v.rounds, &voteRound{
			cast: [2]byte{kind[0], kind[1]}, withdraw: len(kind) > 2, verdict: verdict,
		})
	}
	for lane := range parallelProposals {
		tasks.Go(func() {
			for i := begun + lane; i < len(v.rounds) && !v.Failed(); i += parallelProposals {
				v.runRound(v.rounds[i], orders[i%len(orders)])
			}
		})
	}
	tasks.Wait()
	if v.Failed() {
		v.FailNow()
	}
}

// runRound makes one proposal, and everybody acts at the same moment.
func (v *voteStorm) runRound(r *voteRound, at [3]int) {
	proposer := v.members[2]
	p, err := v.nodes[at[2]].Propose(v.Context(), proposer, proposalJSON("tally", nil))
	if err != nil {
		v.Errorf("proposing: %v", err)
		return
	}
	r.id = p.ID
	start := make(chan struct{})
	var acting sync.WaitGroup
	act := func(i int, do func() (*client.Proposal, error)) {
		acting.Go(func() {
			<-start
			r.responses[i] = toVoteResponse(do())
		})
	}
	for i := range 2 {
		act(i, func() (*client.Proposal, error) {
			return v.nodes[at[i]].Vote(v.Context(), v.members[i], r.id, ballots[r.cast[i]])
		})
	}
	withdraw := func() (*client.Proposal, error) {
		return v.nodes[at[2]].Withdraw(v.Context(), proposer, r.id)
	}
	if r.withdraw {
		act(2, withdraw)
	}
	close(start)
	acting.Wait()
	if !r.withdraw {
		r.responses[2] = toVoteResponse(withdraw()) // closes a proposal that is still open
	}
}

func toVoteResponse(p *client.Proposal, err error) voteResponse {
	a := voteResponse{sent: true, err: err}
	var refused *client.ServiceError
	switch {
	case err == nil:
		a.state, a.ballots, a.id = p.State, p.Ballots, p.TxID
	case errors.Is(err, client.ErrNoProposal):
		a.code = "NoContent"
	case errors.As(err, &refused):
		a.code = refused.Code
	}
	return a
}

func (v *voteStorm) setResolve(resolve string) {
	v.Helper()
	text := ""
	for _, t := range constitutionWith(resolve) {
		text += t + "\n"
	}
	fixture.Must(v.passProposal(v.nodes, 0,
		proposalJSON("set_constitution", map[string]any{"constitution": text})))(v)
}

// The results of the ballots of two members out of three, under the three constitutions.

func majorityVerdict(cast []byte) string {
	if countBallots(cast, 'y') > 1 {
		return "Accepted"
	}
	return "Open"
}

func vetoVerdict(cast []byte) string {
	switch {
	case countBallots(cast, 'n') > 0:
		return "Rejected"
	case countBallots(cast, 'y') > 1:
		return "Accepted"
	}
	return "Open"
}

func firstBallotVerdict(cast []byte) string {
	switch {
	case countBallots(cast, 'n') > 0:
		return "Rejected"
	case countBallots(cast, 'y') > 0:
		return "Accepted"
	}
	return "Open"
}

func countBallots(cast []byte, what byte) int {
	return len(slices.DeleteFunc(slices.Clone(cast), func(b byte) bool { return b != what }))
}

// checkAgainstLedgers compares all responses with the ledger of every node.
func (v *voteStorm) checkAgainstLedgers(fence ledger.TxID) {
	v.Helper()
	c := v.connect(v.Nodes()[0])
	defer c.Close()
	told := map[string]int{}
	for _, r := range v.rounds {
		for _, a := range r.responses {
			told[fmt.Sprint(a.state, a.code)]++
			if a.err != nil {
				continue
			}
			fixture.Returns(v.pollStatus(c, a.id))(v, "Committed", "proposal", r.id,
				"answered with",
				a.id)
		}
	}
	v.Logf("answers: %v", told)
	if told[""] > 0 {
		v.Errorf("%d requests got no answer at all", told[""])
	}
	v.Stop()
	for _, n := range v.All() {
		v.replay(n, fence)
	}
}
