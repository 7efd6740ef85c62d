package gov_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/refusal"
	"concordat/node/serve/endpoints/gov"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// The number of scripts that one member can run at a time is limited.
func TestConcurrentBallots(t *testing.T) {
	s := newService(t, "member0")
	var ids []string
	for i := range 12 {
		resp := s.propose("member0", 2000+uint64(i))
		var made struct{ ProposalID string }
		s.decode(resp, &made)
		ids = append(ids, made.ProposalID)
	}
	count := sendConcurrently(len(ids), func(i int) int {
		id := ids[i]
		path := fmt.Sprintf("/gov/members/proposals/%s/ballots/%s:submit", id,
			s.people["member0"].id)
		resp := s.signed(path, "member0", cose.TypeBallot, id,
			`{"ballot":"export function vote() { for (;;) {} }"}`)
		if resp.Status != 200 && !strings.Contains(string(resp.Body), "TooManyRequests") {
			t.Errorf("%d %s", resp.Status, resp.Body)
		}
		return resp.Status
	})
	if count[200] != 8 || count[503] != 4 {
		t.Errorf("%v", count)
	}
}

// Each time that a request is about to be sequenced, another member makes a proposal. That changes
// a row which the request had read.
func TestManyProposalsKeepNobodyWaiting(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		s := newService(t, "member0", "member1")
		propose := func(name string) int { return s.propose(name, 2000).Status }
		var others sync.WaitGroup
		disturbed := 0
		s.submitted = func(ws ledger.WriteSet) {
			signer, _ := ws.Map(tables.CoseHistoryTable)
			if string(signer.Writes[0].Key) != s.people["member0"].id {
				return
			}
			disturbed++
			others.Go(func() {
				fixture.Equal(t, propose("member1"), 200, "the other member's proposal")
			})
			synctest.Wait() // until the proposal is answered, or waits for the write lock
		}
		fixture.Equal(t, propose("member0"), 200, "after", disturbed, "others")
		others.Wait()
	})
}

// A request that is due gets another answer, for example because this node is no longer the
// primary. The next request does not wait for it.
func TestRefusedRequestReleasesWriteLock(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		s := newService(t, "member0", "member1")
		propose := func(name string) int { return s.propose(name, 2000).Status }
		attempts := 0
		s.submitted = func(ws ledger.WriteSet) {
			signer, _ := ws.Map(tables.CoseHistoryTable)
			if string(signer.Writes[0].Key) != s.people["member0"].id {
				return
			}
			if attempts++; attempts <= 2 {
				propose("member1")
				return
			}
			s.refuse = refusal.ErrNotPrimary
		}
		if status := propose("member0"); status != 503 || attempts != 3 {
			t.Fatalf("this test needs a request that has its turn and is refused: %d after %d attempts", status, attempts)
		}
		s.refuse = nil
		start := time.Now()
		if status := propose("member1"); status != 200 || time.Since(start) != 0 {
			t.Errorf("the next request: %d, after %v", status, time.Since(start))
		}
	})
}

// Members take turns, even if one of them has many requests.
func TestWriteLockAlternatesBetweenMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f gov.FairLock
		if f.WaitForHolder() {
			t.Error("a free floor makes somebody wait")
		}
		first, waited := f.Acquire("mallory")
		if waited || !first.HoldsLock() {
			t.Error("a free floor is not given")
		}
		order := make(chan string, 10)
		speak := func(who string) {
			go func() {
				s, waited := f.Acquire(who)
				if !waited {
					t.Errorf("%s speaks at the same time", who)
				}
				order <- who
				s.Done()
				s.Done()
			}()
			synctest.Wait()
		}
		for _, who := range []string{"mallory", "mallory", "mallory", "alice", "alice", "bob"} {
			speak(who)
		}
		first.Done()
		synctest.Wait()
		close(order)
		var got []string
		for who := range order {
			got = append(got, who)
		}
		fixture.DeepEqual(t, got, []string{
			"alice", "bob", "mallory", "alice", "mallory", "mallory",
		})
		if first.HoldsLock() || f.WaitForHolder() {
			t.Error("the floor is not free in the end")
		}
	})
}

// A request that does not release the write lock loses it.
func TestWriteLockExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f gov.FairLock
		start := time.Now()
		endless, _ := f.Acquire("mallory")
		if !f.WaitForHolder() || time.Since(start) != gov.MaxLockHold {
			t.Errorf("a listener waits for %v", time.Since(start))
		}
		next, waited := f.Acquire("alice")
		if waited || endless.HoldsLock() || !next.HoldsLock() {
			t.Error("the floor is not free after the limit")
		}
		endless.Done()
		if !next.HoldsLock() {
			t.Error("one request gives another one's floor back")
		}
		next.Done()
	})
}

// A node that forwards a request waits three seconds for the response. The result of members'
// scripts does not depend on that.
func TestProposalSurvivesCancelledContext(t *testing.T) {
	s := newService(t)
	ack := "/gov/members/state-digests/" + s.people["member0"].id + ":ack" + version
	signed := map[string]any{"content-type": "application/cose"}
	s.expect(s.call(http.MethodPost, ack, s.sign(t, "member0", "ack", 1, "", `{"stateDigest":""}`),
		signed), http.StatusNoContent)
	ctx, release := context.WithCancel(t.Context())
	release()
	body := s.sign(t, "member0", "proposal", 1_790_000_000, "", `{"actions":[]}`)
	req := &server.Request{
		Method: http.MethodPost, Target: "/gov/members/proposals:create?api-version=2024-07-01",
		Body:   body,
		Fields: []server.Field{{Name: "content-type", Value: "application/cose"}},
	}
	s.expect(s.handle(ctx, nil, req), http.StatusOK)
}
