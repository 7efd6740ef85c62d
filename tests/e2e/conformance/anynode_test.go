//go:build integration

package conformance

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"concordat/ledger/cose"
	"concordat/tests/service"
)

// A proposal's whole life at every pair of nodes, through both kinds of interface and in both
// versions, and every page of governance on a backup.
func TestAnyNode(t *testing.T) {
	s := sharedService(t)
	s.adoptConstitution(t, standard)
	for _, version := range []string{version2024, versionPreview} {
		for _, proposer := range s.peers {
			for _, voter := range s.peers {
				t.Run(fmt.Sprintf("%s/proposed at %s and decided at %s", version, proposer.name,
					voter.name), func(t *testing.T) {
					(&tester{t, s}).checkProposalLifecycle(version, proposer, voter)
				})
			}
		}
	}
	t.Run("pages on backups", func(t *testing.T) { (&tester{t, s}).comparePagesOnAllNodes() })
}

// postFollowingRedirect posts to an interface that redirects, and follows the redirection.
func (t *tester) postFollowingRedirect(p *peer, path string, body []byte) *reply {
	t.Helper()
	target := "https://" + p.interfaces[redirecting] + path
	header := http.Header{"Content-Type": {typeCOSE}}
	r := t.do(p.writes, p, http.MethodPost, target, header, body)
	if p != t.primary() {
		r.Must(http.StatusTemporaryRedirect)
		r = t.do(p.writes, p, http.MethodPost, r.Header.Get("Location"), header, body)
	}
	t.recordWrite(r)
	return r
}

// checkProposalLifecycle proposes at one node and decides at another, once with forwarding and once
// with redirections.
func (t *tester) checkProposalLifecycle(version string, proposer, voter *peer) {
	t.Helper()
	m := t.members
	send := map[string]func(p *peer, path string, body []byte) *reply{
		"forwarded": func(p *peer, path string, body []byte) *reply {
			r := t.do(p.writes, p, http.MethodPost, p.url+path,
				http.Header{"Content-Type": {typeCOSE}}, body)
			t.recordWrite(r)
			return r
		},
		"redirected": t.postFollowingRedirect,
	}
	query := "?api-version=" + version
	for kind, post := range send {
		text := []byte(proposal(action{
			"set_node_data", args{"node_id": voter.id, "node_data": kind + version + proposer.name},
		}))
		r := post(proposer, createPath+query,
			t.signWithHeader(m[0], t.completeHeader(m[0], cose.ES384), text)).Must(200)
		id := r.Str("proposalId")
		r.IsJSON(openView(id, m[0]))
		ballot := func(p *peer, m *member) *reply {
			header := append(t.completeHeader(m, cose.ES384), headerEntry{
				"ccf.gov.msg.proposal_id", id,
			})
			header[2].value = "ballot"
			return post(p, ballotPath(id, m.id)+":submit"+query,
				t.signWithHeader(m, header, []byte(`{"ballot":"`+yes+`"}`)))
		}
		ballot(proposer, m[1]).Must(200).IsJSON(openView(id, m[0], m[1]))
		t.expectAccepted(ballot(voter, m[0]))
		for _, p := range t.peers {
			t.getAt(p, "/gov/members/proposals/"+id+query).Must(200).Contains(`"Accepted"`)
			t.getAt(p,
				"/gov/service/nodes/"+voter.id+query).Must(200).HasValue(kind+version+proposer.name,
				"nodeData")
		}
	}
}

// comparePagesOnAllNodes compares every page of every node.
func (t *tester) comparePagesOnAllNodes() {
	id := t.openProposal()
	t.vote(t.members[0], id, yes).Must(200)
	one := func(path, name string) string {
		list := t.getAt(t.primary(),
			path+"?api-version="+version2024).Must(200).Value("value").([]any)
		return path + "/" + url.PathEscape(list[0].(map[string]any)[name].(string))
	}
	mine := t.members[0].id
	pages := []string{
		"/gov/members/proposals", "/gov/members/proposals/" + id,
		"/gov/members/proposals/" + id + "/actions", ballotPath(id, mine),
		"/gov/members/state-digests/" + mine, "/gov/recovery/encrypted-shares/" + mine,
		"/gov/service/constitution", "/gov/service/info",
		"/gov/service/members", "/gov/service/members/" + mine,
		"/gov/service/users", one("/gov/service/users", "userId"),
		"/gov/service/nodes", "/gov/service/nodes/" + t.peers[0].id,
		"/gov/service/join-policy", "/gov/service/jwk", "/gov/api",
		"/gov/service/transactions/" + t.last.String(),
	}
	recent := []string{
		"/gov/service/javascript-app", "/gov/service/javascript-modules",
		"/gov/service/javascript-modules/%2Flogging.js",
	}
	t.waitCommitted()
	compare := func(page, version string) {
		path := page + "?api-version=" + version
		want := t.getAt(t.primary(), path).Must(200)
		for _, p := range t.peers {
			if got := t.getAt(p, path).Must(200); got.Body != want.Body ||
				got.Header.Get("Content-Type") != want.Header.Get("Content-Type") {
				t.Errorf("%s: %s %s, at the primary %s", got.What, got.Header.Get("Content-Type"),
					got.Body, want.Body)
			}
		}
	}
	for _, page := range pages {
		compare(page, version2024)
		compare(page, versionPreview)
	}
	for _, page := range recent {
		compare(page, version2024)
	}
	for _, page := range []string{
		"/gov/commit", "/gov/tx?transaction_id=" + t.last.String(),
		"/gov/receipt?transaction_id=2.1",
	} {
		for _, p := range t.peers {
			service.Wait(t, page, func() bool {
				r := t.getAt(p, page)
				return r.Status == 200 && strings.HasPrefix(r.Body, "{")
			})
		}
	}
	t.withdraw(t.members[0], id).Must(200)
}
