//go:build integration

package conformance

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// httpGroups are the checks of the list about HTTP that concern governance or several nodes, and
// others that cost nothing here. The last ones pause nodes for a while.
var httpGroups = []group{
	{anyRules, routingChecks},
	{anyRules, transactionChecks},
	{anyRules, nodePageChecks},
	{anyRules, fileChecks},
	{standard, govPageChecks},
	{anyRules, sessionChecks},
	{founding, unopenedChecks},
	{anyRules, pausedNodeChecks},
}

// writePrivate writes a row to the private part of the ledger.
func (t *tester) writePrivate(text string) *reply {
	t.Helper()
	return t.post("/app/log/private/anonymous/v2", nil,
		[]byte(fmt.Sprintf(`{"id":7,"msg":%q}`, text))).Must(200)
}

// asUser0 returns a client of the registered user.
func (t *tester) asUser0() *http.Client {
	t.Helper()
	c := t.On(t.T).HTTP("user0")
	c.Transport = t.api.Transport(c.Transport)
	return c
}

// asUser sends a request to a node as the registered user, on a connection of its own.
func (t *tester) asUser(p *peer, method, path string, header http.Header, body []byte) *reply {
	t.Helper()
	c := t.asUser0()
	defer c.CloseIdleConnections()
	t.waitCommittedAt(p)
	return t.do(c, p, method, p.url+path, header, body)
}

// sendMethod sends a request without a body to the next node.
func (t *tester) sendMethod(method, path string) *reply {
	t.Helper()
	return t.sendMethodTo(t.nextPeer(), method, path)
}

func (t *tester) sendMethodTo(p *peer, method, path string) *reply {
	t.Helper()
	return t.do(p.reads, p, method, p.url+path, nil, nil)
}

var txID = regexp.MustCompile(`^\d+\.\d+$`)

var routingChecks = []check{
	{1, "root", func(t *tester) {
		t.get("/").Refused(404, "ResourceNotFound")
		t.sendMethod(http.MethodPost, "/").Refused(404, "ResourceNotFound")
	}},
	{2, "unknown_path", func(t *tester) { t.get("/app/nope").Refused(404, "ResourceNotFound") }},
	{3, "wrong_verb", func(t *tester) {
		r := t.sendMethod(http.MethodPut, "/node/commit").Refused(405, "UnsupportedHttpVerb")
		r.HasHeader("Allow", "OPTIONS, GET")
	}},
	{4, "options", func(t *tester) {
		r := t.sendMethod(http.MethodOptions, "/app/log/private").Must(204)
		for _, verb := range []string{"OPTIONS", "DELETE", "GET", "POST"} {
			if !strings.Contains(r.Header.Get("Allow"), verb) {
				t.Errorf("allow %q, want %s in it", r.Header.Get("Allow"), verb)
			}
		}
	}},
	{5, "head", func(t *tester) { t.sendMethod(http.MethodHead, "/node/commit").Must(200).Text("") }},
	{6, "with_and_without_prefix", func(t *tester) {
		t.get("/commit").Must(200)
		t.get("/app/commit").Must(200)
	}},
	{7, "transaction_id_of_a_write", func(t *tester) {
		for range t.peers {
			if id := t.writePrivate("seven").Header.Get(txIDHeader); !txID.MatchString(id) {
				t.Errorf("id %q", id)
			}
		}
	}},
	{8, "no_transaction_id_of_a_refusal", func(t *tester) {
		t.post("/app/log/private", nil, []byte(`{"id":1,"msg":"x"}`)).Refused(401,
			"InvalidAuthenticationInfo")
		t.asUser(t.nextPeer(), http.MethodGet, "/app/log/private?id=4711", nil, nil).Must(404)
		t.post(createPath, nil, nil).Refused(401, "InvalidAuthenticationInfo")
	}},
	{9, "version", func(t *tester) {
		m := t.get("/node/version").Must(200).Value().(map[string]any)
		fixture.Equal(t, fmt.Sprint(slices.Sorted(maps.Keys(m))),
			"[ccf_version quickjs_version unsafe]", "keys")
	}},
	{10, "accept_html", func(t *tester) { t.getWithAccept("text/html").Refused(406, "UnsupportedContentType") }},
	{11, "accept_anything", func(t *tester) {
		t.getWithAccept("*/*").Must(200)
		t.getWithAccept("foo").Refused(400, "InvalidHeaderValue")
	}},
	{12, "body_that_is_no_json", func(t *tester) {
		// Applications are JavaScript here, and parse bodies themselves.
		t.asUser(t.nextPeer(), http.MethodPost, "/app/log/private", nil,
			[]byte("{bad")).Refused(500, "InternalError")
		t.post("/node/create", nil, []byte("{bad")).Refused(400, "InvalidInput")
		m := t.members[0]
		t.postSigned(m, digestPath(m)+":ack", cose.RequestHeader{Type: cose.TypeAck},
			[]byte("{bad")).Refused(400, "InvalidInput")
	}},
	{13, "lower_case_header_names", checkLowerCaseHeaders},
}

func (t *tester) getWithAccept(value string) *reply {
	t.Helper()
	p := t.nextPeer()
	return t.do(p.reads, p, http.MethodGet, p.url+"/node/commit",
		http.Header{"Accept": {value}}, nil)
}

func checkLowerCaseHeaders(t *tester) {
	for request, status := range map[string]string{
		"GET /node/commit": "200", "OPTIONS /node/commit": "204",
	} {
		head, _, _ := strings.Cut(service.SendRaw(t, t.nextPeer().url,
			request+" HTTP/1.1\r\nhost: x\r\n\r\n"),
			"\r\n\r\n")
		lines := strings.Split(head, "\r\n")
		if !strings.HasPrefix(lines[0], "HTTP/1.1 "+status) {
			t.Errorf("%s: %s", request, lines[0])
		}
		length := false
		for _, line := range lines[1:] {
			name, _, _ := strings.Cut(line, ":")
			fixture.Equal(t, name, strings.ToLower(name), request, "header")
			length = length || name == "content-length"
		}
		fixture.Equal(t, length, status == "200", request, "content-length in", head)
	}
}

var transactionChecks = []check{
	{15, "commit", func(t *tester) {
		r := t.get("/node/commit").Must(200)
		if _, ok := r.Value().(map[string]any)["view_history"]; ok ||
			!txID.MatchString(r.Str("transaction_id")) {
			t.Errorf("%s", r.Body)
		}
	}},
	{16, "view_history", func(t *tester) { t.get("/node/commit?view_history=true").Must(200).Contains(`"2.1"`) }},
	{17, "view_history_values", func(t *tester) {
		t.get("/node/commit?view_history=maybe").Refused(400,
			"InvalidQueryParameterValue",
			"Invalid value for view_history, must be one of [true, false] when present")
		const since = "Invalid value for view_history_since, must be in range [1, current_term]"
		t.get("/node/commit?view_history_since=0").Refused(400, "InvalidQueryParameterValue", since)
		t.get("/node/commit?view_history_since=999999").Refused(404,
			"InvalidQueryParameterValue", since)
		t.get("/node/commit?view_history_since=x").Must(200)
	}},
	{18, "ids_that_are_none", func(t *tester) {
		t.get("/tx").Refused(400, "InvalidQueryParameterValue")
		for _, id := range []string{"a.b", "-1.-1", "0.0", "1.0", "0.1", "2.0"} {
			t.get("/tx?transaction_id="+id).Refused(400, "InvalidQueryParameterValue")
		}
	}},
	{19, "ids_of_view_one", func(t *tester) {
		for _, id := range []string{"1.1", "1.2"} {
			t.get("/tx?transaction_id=" +
				id).Must(200).IsJSON(`{"status":"Invalid","transaction_id":"` + id + `"}`)
		}
	}},
	{20, "a_write_commits_everywhere", func(t *tester) {
		id := t.writePrivate("twenty").Header.Get(txIDHeader)
		for _, p := range t.peers {
			service.Wait(t, "commit of "+id+" at "+p.name, func() bool {
				s := t.sendMethodTo(p, http.MethodGet,
					"/node/tx?transaction_id="+id).Must(200).Str("status")
				if s != "Pending" && s != "Unknown" && s != "Committed" {
					t.Fatalf("%s says %s", p.name, s)
				}
				return s == "Committed"
			})
		}
	}},
	{21, "ids_of_the_future", func(t *tester) {
		for id, want := range map[string]string{"99999.1": "Invalid", "99999.999999": "Unknown"} {
			t.get("/tx?transaction_id="+id).Must(200).HasValue(want, "status")
		}
	}},
	{22, "receipt_of_nothing", func(t *tester) { t.get("/app/receipt").Refused(404, "TransactionInvalid") }},
	{23, "receipt_of_the_future", func(t *tester) {
		r := t.get("/app/receipt?transaction_id=99999.999999").Refused(404,
			"TransactionPendingOrUnknown")
		r.HasHeader("Cache-Control", "no-cache")
	}},
	{24, "receipt_after_a_while", func(t *tester) {
		t.writePrivate("twenty-four")
		t.pollReceipt(t.nextPeer(), t.last)
	}},
	{25, "receipt_verifies", func(t *tester) {
		t.writePrivate("twenty-five")
		for _, p := range t.peers {
			v, err := receipt.Verify([]byte(t.pollReceipt(p, t.last).Body),
				[]byte(t.serviceCert()), receipt.Options{})
			if err != nil || v == nil {
				t.Errorf("%s: %v", p.name, err)
			}
		}
	}},
	{26, "receipt_of_a_signature", func(t *tester) {
		t.writePrivate("twenty-six")
		p := t.nextPeer()
		t.waitCommittedAt(p)
		for _, e := range slices.Backward(t.readLedger(p)) {
			if _, ok := e.Public.Writes.Single("public:ccf.internal.signatures"); !ok ||
				e.Seqno > t.last.Seqno {
				continue
			}
			r := t.pollReceipt(p, e.ID())
			if proof, ok := r.Value("proof").([]any); !ok || len(proof) > 0 ||
				len(r.Str("leaf")) != 64 || r.Value("leaf_components") != nil {
				t.Errorf("%s", r.Body)
			}
			return
		}
		t.Error("no signature before the write")
	}},
	{27, "history_of_what_never_was", func(t *tester) {
		t.asUser(t.nextPeer(), http.MethodGet, "/app/log/private/historical?id=7",
			http.Header{txIDHeader: {"99999.1"}}, nil).Refused(404, "TransactionInvalid")
	}},
}

// pollReceipt polls as clients do.
func (t *tester) pollReceipt(p *peer, id ledger.TxID) (r *reply) {
	t.Helper()
	t.waitCommittedAt(p)
	service.Wait(t, "a receipt of "+id.String(), func() bool {
		r = t.sendMethodTo(p, http.MethodGet, "/app/receipt?transaction_id="+id.String())
		if r.Status != 200 {
			r.Must(202).HasHeader("Retry-After", "3")
		}
		return r.Status == 200
	})
	return r
}

var unopenedChecks = []check{
	{14, "before_the_service_is_open", func(t *tester) {
		t.get("/app/commit").Refused(404, "FrontendNotOpen")
		t.get("/node/ready/app").Must(503).Text("")
	}},
	{40, "ready_until_told_to_stop", func(t *tester) {
		open := &tester{t.T, sharedService(t.T)}
		for range open.peers {
			open.get("/node/ready/gov").Must(204)
			open.get("/node/ready/app").Must(204)
		}
		t.get("/node/ready/gov").Must(204)
		t.processes[0].Signal(syscall.SIGTERM)
		service.Wait(t, "stop notice", func() bool {
			return t.get("/node/state").Must(200).Value("stop_notice") == true
		})
		t.get("/node/ready/gov").Must(503).Text("")
	}},
}
