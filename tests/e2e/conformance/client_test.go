//go:build integration

package conformance

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// tester is one check that runs on a service.
type tester struct {
	*testing.T
	*testService
}

type reply = service.Reply

const (
	txIDHeader = client.TxIDHeader
	typeCOSE   = "application/cose"
)

// do sends one request on one connection.
func (t *tester) do(c *http.Client, p *peer, method, url string, header http.Header,
	body []byte) *reply {
	t.Helper()
	r := service.Send(t, c, method, url, header, string(body))
	r.What += " at " + p.name
	if r.Status >= 400 && r.Failure().Code != "" && !r.TxID().IsZero() {
		t.Errorf("%s: a refusal names transaction %s", r.What, r.TxID())
	}
	return r
}

// get sends a request to the next node, once that has committed the newest write that the tests
// know of.
func (t *tester) get(path string) *reply {
	t.Helper()
	return t.getAt(t.nextPeer(), path)
}

func (t *tester) getAt(p *peer, path string) *reply {
	t.Helper()
	t.waitCommittedAt(p)
	return t.do(p.reads, p, http.MethodGet, p.url+path, nil, nil)
}

// getGov does the same as get, with a version of the interface.
func (t *tester) getGov(path string) *reply {
	t.Helper()
	return t.get(t.withAPIVersion(path))
}

func (t *tester) withAPIVersion(path string) string {
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	return path + separator + "api-version=" + t.nextAPIVersion()
}

// post writes through the next node, whether that is the primary or not.
func (t *tester) post(path string, header http.Header, body []byte) *reply {
	t.Helper()
	p := t.nextPeer()
	r := t.do(p.writes, p, http.MethodPost, p.url+path, header, body)
	t.recordWrite(r)
	return r
}

// recordWrite records the transaction of a write, so that later reads see it on any node.
func (t *tester) recordWrite(r *reply) *reply {
	if id := r.TxID(); !id.IsZero() {
		t.last = id
	}
	return r
}

func (t *tester) waitCommittedAt(p *peer) {
	t.Helper()
	if p.seen == t.last || t.last.IsZero() {
		return
	}
	service.Wait(t, p.name+" commits "+t.last.String(), func() bool {
		r := t.do(p.reads, p, http.MethodGet,
			p.url+"/node/tx?transaction_id="+t.last.String(), nil, nil)
		return r.Status == http.StatusOK && r.Str("status") == "Committed"
	})
	p.seen = t.last
}

// waitCommitted waits until all nodes have committed the newest write.
func (t *tester) waitCommitted() {
	t.Helper()
	for _, p := range t.peers {
		t.waitCommittedAt(p)
	}
}

// governanceState returns everything that governance shows, from the primary.
func (t *tester) governanceState() string {
	t.Helper()
	p := t.primary()
	t.waitCommittedAt(p)
	var all strings.Builder
	for _, path := range []string{
		"members/proposals", "service/info", "service/members", "service/users", "service/nodes",
		"service/constitution",
		"service/join-policy", "service/jwk", "service/javascript-app",
		"service/javascript-modules",
	} {
		r := t.do(p.reads, p, http.MethodGet,
			p.url+"/gov/"+path+"?api-version="+version2024, nil, nil)
		fmt.Fprintf(&all, "%s %d %s\n", path, r.Status, r.Body)
	}
	for _, m := range t.members {
		for _, path := range []string{"members/state-digests/", "recovery/encrypted-shares/"} {
			r := t.do(p.reads, p, http.MethodGet,
				p.url+"/gov/"+path+m.id+"?api-version="+version2024, nil, nil)
			fmt.Fprintf(&all, "%s %d %s\n", path, r.Status, r.Body)
		}
	}
	return all.String()
}

// expectUnchanged checks that f does not change the state.
func (t *tester) expectUnchanged(f func()) {
	t.Helper()
	before := t.governanceState()
	f()
	fixture.Equal(t, t.governanceState(), before, "something was written", "before")
}

func (t *tester) primary() (leader *peer) {
	t.Helper()
	service.Wait(t, "a primary", func() bool {
		p := t.peers[0]
		id := t.do(p.reads, p, http.MethodGet, p.url+"/node/network", nil, nil).Str("primary_id")
		for _, p := range t.peers {
			if p.id == id {
				leader = p
			}
		}
		return leader != nil
	})
	return leader
}

func (t *tester) backup() *peer {
	t.Helper()
	leader := t.primary()
	for {
		if p := t.nextPeer(); p != leader {
			return p
		}
	}
}
