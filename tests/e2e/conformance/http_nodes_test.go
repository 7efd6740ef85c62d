//go:build integration

package conformance

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

var nodePageChecks = []check{
	{28, "state", func(t *tester) {
		m := t.get("/node/state").Must(200).Value().(map[string]any)
		if m["state"] != "PartOfNetwork" || m["stop_notice"] != false ||
			m["recovery_target_seqno"] != nil || m["last_recovered_seqno"] != nil {
			t.Errorf("%v", m)
		}
	}},
	{29, "network", func(t *tester) {
		p := t.primary()
		r := t.get("/node/network").Must(200)
		if r.Str("service_status") != "Open" || r.Str("primary_id") != p.id ||
			t.sendMethodTo(p, http.MethodGet, "/node/primary").Status != 200 {
			t.Errorf("%s", r.Body)
		}
		r.HasValue(t.getGov("/gov/service/info").Must(200).Str("certificate"),
			"service_certificate")
	}},
	{30, "nodes_by_status_and_address", func(t *tester) {
		t.get("/node/network/nodes?status=bogus").Refused(400, "InvalidQueryParameterValue")
		fixture.Equal(t, t.countNodes("status=Trusted"), len(t.peers), "trusted nodes")
		u := fixture.Must(url.Parse(t.peers[1].url))(t)
		fixture.Equal(t, t.countNodes("host="+u.Hostname()+"&port="+u.Port()), 1, "nodes at",
			u.Host)
	}},
	{31, "interfaces_as_configured", func(t *tester) {
		for _, p := range t.peers {
			var config struct {
				Network struct {
					Interfaces map[string]map[string]any `json:"rpc_interfaces"`
				} `json:"network"`
			}
			fixture.Decode(t, fixture.File(t, p.dir, "config.json"), &config)
			var got struct {
				Interfaces map[string]map[string]any `json:"rpc_interfaces"`
			}
			t.get("/node/network/nodes/" + p.id).Must(200).DecodeJSON(&got)
			for name, i := range config.Network.Interfaces {
				// port 0 was configured
				i["bind_address"], i["published_address"] = p.interfaces[name], p.interfaces[name]
			}
			fixture.DeepEqual(t, got.Interfaces, config.Network.Interfaces, p.name, "has")
		}
	}},
	{32, "primary_and_self", func(t *tester) {
		self := t.getAt(t.primary(), "/node/network/nodes/self").Must(200)
		t.getAt(t.backup(), "/node/network/nodes/primary").Must(200).Text(self.Body)
	}},
	{33, "head_primary", func(t *tester) {
		p := t.primary()
		t.sendMethodTo(p, http.MethodHead, "/node/primary").Must(200)
		r := t.sendMethodTo(t.backup(), http.MethodHead, "/node/primary").Must(308)
		r.HasHeader("Location", p.url+"/node/primary")
		b := t.backup()
		for name, address := range b.interfaces {
			if strings.HasPrefix(name, "only") { // the primary has no interface of that name
				t.do(b.reads, b, http.MethodHead, "https://"+address+"/node/primary",
					nil, nil).Must(500)
			}
		}
	}},
	{34, "primary_and_backup", func(t *tester) {
		t.getAt(t.backup(), "/node/primary").Refused(404, "ResourceNotFound", "Node is not primary")
		t.getAt(t.primary(), "/node/backup").Refused(404, "ResourceNotFound", "Node is not backup")
		t.getAt(t.primary(), "/node/primary").Must(200).Text("")
		t.getAt(t.backup(), "/node/backup").Must(200).Text("")
	}},
	{35, "deleting_nodes", func(t *tester) {
		t.deleteNode(t.peers[1].id).Refused(400, "NodeNotRetiredCommitted")
		t.deleteNode(unknownID).Refused(404, "ResourceNotFound")
	}},
	{36, "quote_of_a_pending_node", func(t *tester) {
		t.withPending(func(n *peer) {
			t.sendMethodTo(n, http.MethodGet, "/node/quotes/self").Refused(404, "ResourceNotFound")
		})
	}},
	{37, "memory", func(t *tester) {
		r := t.get("/node/memory").Must(200)
		current, peak, most := r.Value("current_allocated_heap_size").(float64),
			r.Value("peak_allocated_heap_size").(float64), r.Value("max_total_heap_size").(float64)
		if current > peak || peak > most {
			t.Errorf("%s", r.Body)
		}
	}},
	{38, "previous_identity", func(t *tester) {
		t.get("/node/service/previous_identity").Refused(404, "ResourceNotFound")
	}},
	{39, "create", func(t *tester) {
		t.post("/node/create", nil, nil).Refused(403,
			"InternalError", "Node is not in initial state.")
	}},
	{83, "interfaces_of_a_pending_node", func(t *tester) {
		t.withPending(func(n *peer) {
			t.sendMethodTo(n, http.MethodGet, "/node/state").Must(200)
			if c, err := http.Get(strings.Replace("https://"+n.interfaces["primary_rpc_interface"],
				"https", "http", 1)); err == nil {
				c.Body.Close()
				t.Errorf("the interface with the service's certificate answers %d", c.StatusCode)
			}
		})
	}},
}

func (t *tester) countNodes(query string) int {
	t.Helper()
	list, _ := t.get("/node/network/nodes?" + query).Must(200).Value("nodes").([]any)
	return len(list)
}

// withPending starts a real node that asks to join, and ends it again. The peer's address is the
// interface with the node's own certificate.
func (t *tester) withPending(f func(p *peer)) {
	t.Helper()
	n := t.On(t.T).AddPending()
	defer func() {
		fixture.Check(t, syscall.Kill(n.PID(), syscall.SIGTERM))
		<-n.Exited()
		t.removeNode(n.ID)
	}()
	list := service.Addresses(t, n.Dir)
	c := t.newCheckedClient(t, func(tr *http.Transport) {
		tr.TLSClientConfig = &tls.Config{InsecureSkipVerify: true} // not endorsed yet
	})
	f(&peer{
		name: "the pending node", dir: n.Dir, id: n.ID, url: "https://" + list["own"],
		interfaces: list, reads: c, writes: c,
	})
}

var govPageChecks = []check{
	{46, "versions", func(t *tester) {
		t.get("/gov/service/info").Must(200)
		t.get("/gov/service/javascript-app?api-version=latest").Must(200)
		t.get("/gov/service/info?api-version=1999").Refused(400, "UnsupportedApiVersionValue")
	}},
	{47, "application", func(t *tester) {
		const path = "/gov/service/javascript-app?api-version="
		t.get(path+versionPreview).Refused(400, "UnsupportedApiVersionValue")
		t.get(path+version2024).Must(200).Contains(`"jsModule"`, `"forwardingRequired"`)
		t.get(path+version2024+"&case=original").Must(200).Contains(`"js_module"`,
			`"forwarding_required"`)
		t.get(path+version2024+"&case=x").Refused(400, "InvalidQueryParameterValue")
	}},
	{48, "members_that_are_none", func(t *tester) {
		list, _ := t.getGov("/gov/service/users").Must(200).Value("value").([]any)
		if len(list) == 0 {
			t.Fatal("no users")
		}
		t.getGov("/gov/service/members/"+list[0].(map[string]any)["userId"].(string)).Refused(404,
			"ResourceNotFound")
		t.getGov("/gov/service/members/zz").Refused(400, "InvalidResourceName")
	}},
	{49, "transactions", func(t *tester) {
		for range t.peers {
			r := t.getGov("/gov/service/transactions/commit").Must(200)
			id := r.Str("transactionId")
			r.IsJSON(`{"status":"Committed","transactionId":"` + id + `"}`)
			t.getGov("/gov/service/transactions/" +
				t.last.String()).IsJSON(`{"status":"Committed","transactionId":"` +
				t.last.String() + `"}`)
			t.getGov("/gov/service/transactions/nonsense").Refused(400,
				"InvalidQueryParameterValue")
		}
	}},
	{50, "wrong_type", signingChecks[3].run},
	{51, "no_content_type", checkWrongContentType},
	{52, "untagged", func(t *tester) {
		m := t.members[0]
		body := t.signWithHeader(m, t.completeHeader(m, -35), []byte(noopProposal()))
		t.postEnvelope(createPath, body[1:]).Refused(500, "InternalError",
			"COSE_Sign1 is not tagged")
		t.postEnvelope(createPath, []byte("not CBOR")).Refused(500,
			"InternalError", "Failed to parse COSE_Sign1 outer array")
		t.postEnvelope(createPath, nil).Refused(500,
			"InternalError", "Failed to parse COSE_Sign1 outer array")
		t.postEnvelope(createPath, append(bytes.Clone(body), 0)).Refused(500,
			"InternalError", "Failed to decode COSE_Sign1")
	}},
	{53, "payloads", func(t *tester) {
		t.propose(t.members[0], "{ not valid json").Refused(500, "InternalError")
		t.expectInvalid("", action{"remove_user", args{"user_id": "short"}})
		t.expectInvalid("", action{Name: "remove_user"})
	}},
	{54, "replay", checkByNumber(proposalChecks, 44)},
	{55, "times", func(t *tester) {
		t.proposeAtTime(0).Refused(400, "ProposalCreatedTooLongAgo")
		t.proposeAtTime(10_000_000_000).Refused(400, "InvalidCreatedAt")
	}},
	{56, "ballots", func(t *tester) {
		checkByNumber(proposalChecks, 26)(t)
		checkByNumber(proposalChecks, 29)(t)
	}},
	{57, "withdrawals", checkByNumber(proposalChecks, 23)},
	{58, "ballot_text", checkByNumber(proposalChecks, 27)},
	{59, "acks", func(t *tester) {
		checkByNumber(peopleChecks, 57)(t)
		checkByNumber(peopleChecks, 56)(t)
	}},
	{60, "share_when_open", checkByNumber(peopleChecks, 87)},
	{61, "module", func(t *tester) {
		r := t.get("/gov/service/javascript-modules/%2Fextra.js?api-version=" +
			version2024).Must(200).Contains("export function spin")
		r.HasHeader("Content-Type", "text/javascript")
		t.get("/gov/service/javascript-modules/%2Fnone.js?api-version="+version2024).Refused(404,
			"ResourceNotFound")
	}},
	{62, "description", func(t *tester) {
		for _, version := range []string{version2024, versionPreview} {
			r := t.get("/gov/api?api-version=" + version).Must(200)
			if got := r.Str("openapi"); !strings.HasPrefix(got, "3.0.") ||
				r.Str("info", "version") != version {
				t.Errorf("openapi %q of %q", got, r.Str("info", "version"))
			}
		}
		t.get("/gov/api").Must(200).HasValue("3.0.0", "openapi")
	}},
	{69, "new_keys_of_an_issuer", func(t *tester) {
		t.passProposal(issuer(issuerA, jwk("one", 1, nil), jwk("two", 3, nil)),
			issuer(issuerB, jwk("two", 5, nil)))
		t.passProposal(action{
			"set_jwt_public_signing_keys", args{
				"issuer": issuerA, "jwks": args{"keys": []args{jwk("three", 7, nil)}},
			},
		})
		got := fmt.Sprintf("%s|%s|%s", t.issuersOf("one"), t.issuersOf("two"), t.issuersOf("three"))
		fixture.Equal(t, got, "|"+issuerB+"|"+issuerA, "issuers")
		t.passProposal(action{"remove_jwt_issuer", args{"issuer": issuerA}},
			action{"remove_jwt_issuer", args{"issuer": issuerB}})
	}},
}

func checkByNumber(list []check, no int) func(*tester) {
	for _, c := range list {
		if c.no == no {
			return c.run
		}
	}
	panic(fmt.Sprintf("no check %d", no)) // a mistake in the tests' own tables
}
