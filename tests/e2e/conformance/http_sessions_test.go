//go:build integration

package conformance

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"syscall"

	"concordat/ledger/cose"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// proposeAtTime sends a harmless proposal with this time.
func (t *tester) proposeAtTime(created uint64) *reply {
	t.Helper()
	m := t.members[0]
	return t.postEnvelope(createPath, fixture.Must(cose.SignGov(rand.Reader, m.key,
		cose.RequestHeader{Kid: m.id, Type: cose.TypeProposal, CreatedAt: created},
		[]byte(noopProposal())))(t))
}

const anonymous = "/app/log/private/anonymous/v2"

var sessionChecks = []check{
	{63, "no_certificate", func(t *tester) {
		r := t.get("/app/extra/who").Refused(401, "InvalidAuthenticationInfo")
		if d := r.Failure().Details; len(d) != 1 || d[0].AuthPolicy != "user_cert" {
			t.Errorf("%s", r.Body)
		}
		r = t.get("/app/log/private?id=1").Refused(401, "InvalidAuthenticationInfo")
		if d := r.Failure().Details; len(d) != 2 {
			t.Errorf("%s", r.Body)
		}
	}},
	{70, "body_of_a_mebibyte", func(t *tester) {
		const most = 1 << 20
		m := t.members[0]
		probe := len(t.signWithHeader(m, t.completeHeader(m, cose.ES384), make([]byte, most-1000)))
		text := strings.Replace(noopProposal(), "{",
			"{"+strings.Repeat(" ", most-1000+most-probe-len(noopProposal())), 1)
		body := t.signWithHeader(m, t.completeHeader(m, cose.ES384), []byte(text))
		if len(body) != most {
			t.Fatalf("the request has %d bytes", len(body))
		}
		t.postEnvelope(createPath, body).Must(200)
		for _, p := range t.peers {
			t.expectUnchanged(func() {
				c := t.newCheckedClient(t)
				r := t.do(c, p, http.MethodPost, p.url+t.withAPIVersion(createPath),
					http.Header{"Content-Type": {typeCOSE}}, append(bytes.Clone(body), 0))
				r.Refused(413, "RequestBodyTooLarge")
			})
		}
	}},
	{75, "write_on_a_backup_is_forwarded", func(t *tester) {
		p := t.backup()
		c := t.newCheckedClient(t)
		for i := range 5 {
			body := fmt.Sprintf(`{"id":75,"msg":"forwarded %d"}`, i)
			r := t.do(c, p, http.MethodPost, p.url+anonymous, nil, []byte(body)).Must(200)
			t.recordWrite(r)
			id := t.asUser0()
			// The same connection sees its own write at once.
			t.do(id, p, http.MethodPost, p.url+anonymous, nil, []byte(body)).Must(200)
			t.do(id, p, http.MethodGet, p.url+"/app/log/private?id=75", nil,
				nil).Must(200).Contains(fmt.Sprintf("forwarded %d", i))
			id.CloseIdleConnections()
		}
	}},
	{76, "write_on_a_backup_is_redirected", func(t *tester) {
		p, leader := t.backup(), t.primary()
		for _, path := range []string{
			"/app/log/private?x=1&y=%20", anonymous, t.withAPIVersion(createPath),
		} {
			r := t.do(p.writes, p, http.MethodPost, "https://"+p.interfaces[redirecting]+path, nil,
				[]byte("{}")).Must(307).Text("")
			fixture.Equal(t, r.Header.Get("Location"),
				"https://"+leader.interfaces[redirecting]+path, "location")
		}
	}},
	{77, "reads_for_backups", func(t *tester) {
		p := t.primary()
		r := t.do(p.reads, p, http.MethodGet,
			"https://"+p.interfaces[redirecting]+"/app/extra/backup?a=b", nil, nil).Must(307)
		found := false
		for _, b := range t.peers {
			found = found || b != p &&
				r.Header.Get("Location") == "https://"+b.interfaces[redirecting]+"/app/extra/backup?a=b"
		}
		if !found {
			t.Errorf("location %q", r.Header.Get("Location"))
		}
		b := t.backup()
		t.do(b.reads, b, http.MethodGet, "https://"+b.interfaces[redirecting]+"/app/extra/backup",
			nil, nil).Must(200)
	}},
	{80, "http2_on_a_backup", func(t *tester) {
		c := t.newCheckedClient(t, func(tr *http.Transport) { tr.ForceAttemptHTTP2 = true })
		p := t.backup()
		t.do(c, p, http.MethodPost, "https://"+p.interfaces["two"]+anonymous, nil,
			[]byte(`{"id":80,"msg":"x"}`)).Must(200) // CCF answers 501
		t.do(c, p, http.MethodGet,
			"https://"+p.interfaces["two"]+t.withAPIVersion("/gov/service/info"),
			nil, nil).Must(200)
		p = t.primary()
		t.recordWrite(t.do(c, p, http.MethodPost, "https://"+p.interfaces["two"]+anonymous, nil,
			[]byte(`{"id":80,"msg":"x"}`)).Must(200))
	}},
	{81, "accepted_endpoints", func(t *tester) {
		for _, p := range t.peers {
			at := func(path string) *reply {
				return t.do(p.reads, p, http.MethodGet,
					"https://"+p.interfaces["narrow"]+path, nil, nil)
			}
			at("/node/state").Must(200)
			at("/node/commit").Must(503).Text("")
			at(t.withAPIVersion("/gov/service/info")).Must(503).Text("")
			at("/node/nope").Refused(404, "ResourceNotFound")
		}
	}},
	{82, "unsecured_interface", func(t *tester) {
		p := t.nextPeer()
		t.do(http.DefaultClient, p, http.MethodGet, "http://"+p.interfaces["plain"]+"/node/commit",
			nil, nil).Must(503).Text("")
	}},
}

// pausedNodeChecks pause nodes for a while, so they come last.
var pausedNodeChecks = []check{
	{79, "another_view_during_a_session", func(t *tester) {
		old, p := t.primary(), t.backup()
		c := t.newCheckedClient(t, func(tr *http.Transport) { tr.MaxConnsPerHost = 1 })
		t.do(c, p, http.MethodGet, p.url+"/node/network", nil, nil).Must(200)
		t.signal(old, syscall.SIGSTOP)
		fresh := t.newCheckedClient(t)
		service.Wait(t, "new primary", func() bool {
			id := t.do(fresh, p, http.MethodGet, p.url+"/node/network", nil, nil)
			fresh.CloseIdleConnections() // each request has a session of its own
			return id.Status == 200 && id.Str("primary_id") != "" && id.Str("primary_id") != old.id
		})
		t.do(c, p, http.MethodGet, p.url+"/node/network", nil, nil).Refused(500,
			"SessionConsistencyLost")
		// on another connection
		t.do(c, p, http.MethodGet, p.url+"/node/network", nil, nil).Must(200)
		t.signal(old, syscall.SIGCONT)
		t.waitHealthy()
	}},
	{78, "no_primary", func(t *tester) {
		p := t.backup()
		t.waitCommittedAt(p)
		for _, other := range t.peers {
			if other != p {
				t.signal(other, syscall.SIGSTOP)
			}
		}
		fresh := func(method, url string, body []byte) *reply {
			c := t.newCheckedClient(t)
			return t.do(c, p, method, url, http.Header{"Content-Type": {"application/json"}}, body)
		}
		service.Wait(t, "end of the primary", func() bool {
			return fresh(http.MethodPost, "https://"+p.interfaces[redirecting]+anonymous,
				[]byte("{}")).Status == 503
		})
		fresh(http.MethodPost, "https://"+p.interfaces[redirecting]+anonymous,
			[]byte("{}")).Refused(503, "PrimaryNotFound")
		fresh(http.MethodPost, p.url+anonymous,
			[]byte(`{"id":1,"msg":"x"}`)).Refused(503, "InternalError")
		fresh(http.MethodPost, p.url+t.withAPIVersion(createPath),
			[]byte("{}")).Refused(503, "InternalError")
		fresh(http.MethodGet, p.url+t.withAPIVersion("/gov/service/info"), nil).Must(200)
		for _, other := range t.peers {
			if other != p {
				t.signal(other, syscall.SIGCONT)
			}
		}
		t.waitHealthy()
	}},
}

func (t *tester) signal(p *peer, s syscall.Signal) {
	t.Helper()
	for _, n := range t.Nodes() {
		if n.ID == p.id {
			fixture.Check(t, syscall.Kill(n.PID(), s))
			return
		}
	}
	t.Fatalf("no process of %s", p.name)
}

// waitHealthy waits until all nodes follow one primary again, on new connections, because sessions
// end with a view.
func (t *tester) waitHealthy() {
	t.Helper()
	service.Wait(t, "one primary", func() bool {
		ids := map[string]bool{}
		for _, p := range t.peers {
			p.reads.CloseIdleConnections()
			p.writes.CloseIdleConnections()
			r := t.sendMethodTo(p, http.MethodGet, "/node/network")
			ids[fmt.Sprint(r.Status, r.Str("primary_id"), r.Value("current_view"))] = true
		}
		return len(ids) == 1 && !ids["200"]
	})
	service.Wait(t, "a write", func() bool {
		p := t.nextPeer()
		r := t.do(t.newCheckedClient(t), p, http.MethodPost, p.url+anonymous, nil,
			[]byte(`{"id":1,"msg":"healed"}`))
		t.recordWrite(r)
		return r.Status == 200
	})
	t.waitCommitted()
}
