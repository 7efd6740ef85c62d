//go:build integration

package storms

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/fixture"
)

// maxBody is the default limit for a body on an interface.
const maxBody = 1 << 20

// signRequest returns a member's signed request as bytes, which can be sent more than once.
func (w *testService) signRequest(member int, h cose.RequestHeader, payload []byte) []byte {
	w.Helper()
	key := fixture.Must(keys.ParsePrivateKeyPEM(
		w.Read(fmt.Sprintf("member%d_privk.pem", member))))(w)
	h.Kid, h.CreatedAt = w.members[member].ID, cose.UnixSeconds(time.Now())
	return fixture.Must(cose.SignGov(rand.Reader, key, h, payload))(w)
}

// govResponse is a response of the governance interface.
type govResponse struct {
	status int
	client.Proposal
	Error struct{ Code, Message string }
}

func (w *testService) post(c *client.Client, path string, body []byte) (t govResponse) {
	a, err := c.Do(w.Context(), http.MethodPost, path+"?api-version=2024-07-01",
		http.Header{"Content-Type": {"application/cose"}}, body)
	if err != nil {
		w.Errorf("%s: %v", path, err)
		return t
	}
	if err := json.Unmarshal(a.Body, &t); err != nil {
		w.Errorf("%s: %d %q", path, a.Status, a.Body)
	}
	t.status = a.Status
	return t
}

// postTwice sends the same bytes through two nodes at the same moment.
func (v *voteStorm) postTwice(i int, path string, body []byte) (answers [2]govResponse) {
	var sending sync.WaitGroup
	start := make(chan struct{})
	at := orders[i%len(orders)]
	for n := range 2 {
		sending.Go(func() {
			<-start
			answers[n] = v.post(v.nodes[at[n]], path, body)
		})
	}
	close(start)
	sending.Wait()
	if answers[0].status != http.StatusOK {
		answers[0], answers[1] = answers[1], answers[0]
	}
	return answers
}

const createPath = "/gov/members/proposals:create"

// checkDuplicates sends proposals and ballots twice. The proposal must be made once, and the same
// ballot must count once.
func (v *voteStorm) checkDuplicates(count int) {
	v.Helper()
	for i := range count {
		got := v.postTwice(i, createPath,
			v.signRequest(2, cose.RequestHeader{Type: cose.TypeProposal},
				proposalJSON("tally", i)))
		if got[0].status != http.StatusOK || got[1].status != http.StatusBadRequest ||
			got[1].Error.Code != "ProposalReplay" ||
			!strings.Contains(got[1].Error.Message, got[0].ID) {
			v.Errorf("one proposal, sent twice: %+v", got)
			continue
		}
		payload := fixture.Encode(v, map[string]string{"ballot": ballots['n']})
		path := fmt.Sprintf("/gov/members/proposals/%s/ballots/%s:submit",
			got[0].ID, v.members[0].ID)
		voted := v.postTwice(i, path, v.signRequest(0,
			cose.RequestHeader{Type: cose.TypeBallot, ProposalID: got[0].ID}, payload))
		if voted[0].status != http.StatusOK || voted[1].status != http.StatusOK ||
			voted[0].Ballots != 1 || voted[1].Ballots != 1 {
			v.Errorf("one ballot, sent twice: %+v", voted)
		}
		if _, err := v.nodes[i%len(v.nodes)].Withdraw(v.Context(), v.members[2],
			got[0].ID); err != nil {
			v.Errorf("withdrawing: %v", err)
		}
	}
}

// checkLargestProposal makes a proposal of exactly the largest size through each node, and one that
// is a byte larger.
func (v *voteStorm) checkLargestProposal() {
	v.Helper()
	padded := func(n int) []byte {
		return v.signRequest(2, cose.RequestHeader{Type: cose.TypeProposal},
			proposalJSON("tally", strings.Repeat("x", n)))
	}
	const nearly = maxBody - 4096 // the same CBOR and DER lengths as at the limit
	fits := nearly + maxBody - len(padded(nearly))
	for i, c := range v.nodes {
		if n := len(padded(fits)); n != maxBody {
			v.Fatalf("the body has %d bytes, want %d", n, maxBody)
		}
		got := v.post(c, createPath, padded(fits))
		if got.status != http.StatusOK || got.State != "Open" {
			v.Errorf("node %d, the largest proposal: %+v", i, got)
		} else if _, err := c.Withdraw(v.Context(), v.members[2], got.ID); err != nil {
			v.Errorf("node %d, withdrawing: %v", i, err)
		}
		got = v.post(c, createPath, padded(fits+1))
		if got.status != http.StatusRequestEntityTooLarge ||
			got.Error.Code != "RequestBodyTooLarge" {
			v.Errorf("node %d, a byte more: %+v", i, got)
		}
	}
}
