package jwks

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestKeysFollowTheIssuer(t *testing.T) {
	w := newWorld(t)
	url := w.issuer.URL
	a, b, c := key("a", ""), key("b", `,"issuer":"`+url+`/sub"`), key("c", "")
	w.issuer.publish(a, b)
	// the issuer in the key wins over the one in the document
	w.expectKeys("a=" + url + " b=" + url + "/sub")

	was := w.ledger.seqno()
	w.expectKeys("a=" + url + " b=" + url + "/sub")
	if w.ledger.seqno() != was {
		t.Error("keys that did not change were written again")
	}

	w.issuer.publish(b, c) // rotated: a is gone
	w.expectKeys("b=" + url + "/sub c=" + url)
	fixture.Equal(t, w.r.Metrics(), Metrics{Attempts: 3, Successes: 3}, "metrics")
	fixture.Equal(t, strings.Count(w.log.String(), "changed"), 2, "changes are logged", w.log)
}

func TestADocumentWithoutAnIssuerBindsNothing(t *testing.T) {
	w := newWorld(t)
	w.issuer.describe(`{"jwks_uri":"` + w.issuer.URL + `/keys"}`)
	w.issuer.publish(key("a", ""))
	w.expectKeys("a=")
}

func TestTheFirstOfTwoKeysWithOneKid(t *testing.T) {
	w := newWorld(t)
	w.issuer.publish(key("a", ""), key("a", `,"issuer":"`+w.issuer.URL+`/second"`))
	w.expectKeys("a=" + w.issuer.URL)
}

// Some issuers serve files that an editor began with a byte-order mark.
func TestKeysOfAnEditor(t *testing.T) {
	w := newWorld(t)
	w.issuer.describe("\xef\xbb\xbf" + `{"jwks_uri":"` + w.issuer.URL + `/keys"}`)
	w.issuer.keys.Store(text("\xef\xbb\xbf" + set(key("a", ""))))
	w.expectKeys("a=")
}

// After any failure the issuer's keys stay unchanged, and the reason says what to check.
func TestFailuresKeepTheKeys(t *testing.T) {
	describes := func(doc string) func(*world) { return func(w *world) { w.issuer.describe(doc) } }
	for name, c := range map[string]struct {
		spoil func(w *world)
		words []string
	}{
		"another CA": {func(w *world) {
			w.ledger.setBundle(pki.Authority(w,
				"other").PEM)
		},
			[]string{"certificate of 127.0.0.1", `CA bundle "ca"`, "set_ca_cert_bundle"}},
		"no CA": {func(w *world) { w.ledger.setBundle(nil) },
			[]string{`the CA bundle "ca" holds no certificate`}},
		"connection refused": {func(w *world) { w.issuer.Close() },
			[]string{"asking https://127.0.0.1", "refused"}},
		"not found": {func(w *world) { w.issuer.document.Store(handler(http.NotFound)) },
			[]string{"answered 404 instead of 200"}},
		"redirected": {func(w *world) { w.issuer.document.Store(handler(toKeys)) },
			[]string{"answered 302", "redirections are not followed"}},
		"keys redirected": {func(w *world) { w.issuer.keys.Store(handler(toKeys)) },
			[]string{"/keys answered 302"}},
		"no JSON": {describes("<html>"),
			[]string{"openid-configuration is not valid JSON"}},
		"not an object": {describes("[]"), []string{"is not a JSON object"}},
		"no jwks_uri":   {describes("{}"), []string{`has no "jwks_uri"`}},
		"jwks_uri over http": {describes(`{"jwks_uri":"http://127.0.0.1/keys"}`),
			[]string{`"jwks_uri" that is not an https URL but "http"`}},
		"jwks_uri of a file": {describes(`{"jwks_uri":"file:///etc/passwd"}`),
			[]string{`not an https URL but "file"`}},
		"jwks_uri with a user": {describes(`{"jwks_uri":"https://a:b@127.0.0.1/keys"}`),
			[]string{"names a user"}},
		"an issuer that is 5": {describes(`{"jwks_uri":"https://a/","issuer":5}`),
			[]string{`"issuer" that is not a text`}},
		"keys that are no JSON": {func(w *world) { w.issuer.keys.Store(text("{")) }, []string{"the key set at", "/keys is not valid JSON"}},
		"no keys":               {func(w *world) { w.issuer.publish() }, []string{"no keys"}},
		"bad keys alone":        {func(w *world) { w.issuer.publish(`{"kid":"c","kty":"RSA"}`, key("b", `,"use":"enc"`)) }, []string{"no key can verify tokens", `kid "c"`}},
		"a key of a foreign domain": {func(w *world) { w.issuer.publish(key("b", `,"issuer":"https://evil.example/"`)) },
			[]string{`issuer constraint "https://evil.example/" does not cover`}},
		"a document of a foreign domain": {func(w *world) {
			w.issuer.describe(`{"issuer":"https://evil.example/","jwks_uri":"` +
				w.issuer.URL + `/keys"}`)
		}, []string{`is that of another issuer, "https://evil.example/"`, "set_jwt_issuer"}},
		"a document of another issuer there": {func(w *world) {
			w.issuer.describe(`{"issuer":"` + w.issuer.URL + `/other","jwks_uri":"` +
				w.issuer.URL + `/keys"}`)
		}, []string{"is that of another issuer, ", "/other"}},
		"a document that names a long issuer": {func(w *world) {
			w.issuer.describe(`{"issuer":"` + w.issuer.URL + "/" + strings.Repeat("x", 100_000) +
				`","jwks_uri":"` + w.issuer.URL + `/keys"}`)
		}, []string{"is that of another issuer"}},
		"a huge document": {func(w *world) { w.issuer.document.Store(handler(endlessBody)) }, []string{"over the limit of 1048576 bytes"}},
		"huge keys":       {func(w *world) { w.issuer.keys.Store(handler(endlessBody)) }, []string{"/keys is over the limit of 1048576 bytes"}},
		"a huge header":   {func(w *world) { w.issuer.document.Store(handler(longHeader)) }, []string{"header"}},
		"a slow body": {func(w *world) {
			w.r.cfg.Fetch = Fetcher{Timeout: 100 * time.Millisecond}.Fetch
			w.issuer.keys.Store(handler(stallingBody))
		}, []string{"took longer than 100ms"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorldWithKey(t)
			c.spoil(w)
			w.expectFailure(c.words...)
			fixture.Equal(t, w.ledger.kids(w.issuer.URL), "a="+w.issuer.URL, "keys")
		})
	}
}

// Keys of unusable kinds are skipped beside good ones, and the log names them once. Keys that the
// issuer withdrew are still removed.
func TestKeysOfOtherKinds(t *testing.T) {
	w := newWorldWithKey(t)
	okp := `{"kty":"OKP","kid":"ed","crv":"Ed25519","use":"sig","alg":"EdDSA","x":"SAdaWX5yGhVuLgeZ3lzAxTJNxufq8c3UYlCGjsUyFd0"}`
	w.issuer.publish(okp, key("b", `,"use":"sig"`), key("c", `,"use":"enc"`),
		key("d", `,"key_ops":["deriveKey"]`))
	w.expectKeys("b=" + w.issuer.URL)
	w.expectKeys("b=" + w.issuer.URL)
	for _, kid := range []string{"ed", "c", "d"} {
		if n := strings.Count(w.log.String(), `kid \"`+kid+`\"`); n != 1 {
			t.Errorf("%s is named %d times:\n%s", kid, n, w.log)
		}
	}
}

// TestACertificateForAnotherHost: it is refused though its CA is trusted, and the reason says so.
func TestACertificateForAnotherHost(t *testing.T) {
	w := newWorld(t)
	at := strings.Replace(w.issuer.URL, "127.0.0.1", "localhost", 1)
	_, err := Fetcher{}.Fetch(t.Context(), Issuer{URL: at, Bundle: "ca", PEM: string(w.ca.PEM)})
	fixture.Fails(t, err, "does not name that host")
}

func TestSameIssuer(t *testing.T) {
	const id, entra = "9188040d-6c67-4c5b-b112-36a304b66dad", "https://login.microsoftonline.com/"
	for _, c := range []struct {
		named, published string
		want             bool
	}{
		{"https://a.example", "https://a.example", true},
		{"https://a.example", "https://a.example/", true},
		{"https://a.example/x", "https://a.example/y", false},
		{"https://a.example/common/v2.0", "https://a.example/{tenantid}/v2.0", false},
		{entra + "common/v2.0", entra + "{tenantid}/v2.0", true},
		{entra + id + "/v2.0", entra + "{tenantid}/v2.0", true},
		{entra + "contoso.onmicrosoft.com/v2.0", entra + id + "/v2.0", true},
		{entra + id + "/v2.0", entra + strings.Replace(id, "9", "8", 1) + "/v2.0", false},
		{entra + "common/v2.0", entra + "{tenantid}", false},
		{entra + "common", "https://sts.windows.net/{tenantid}/", false},
		{"https://sts.windows.net/common/", "https://sts.windows.net/{tenantid}/", true},
		{"https://contoso.b2clogin.com/contoso.onmicrosoft.com/b2c_1_in/v2.0", "https://contoso.b2clogin.com/" + id + "/v2.0/", true},
		{"https://contoso.b2clogin.com/contoso.onmicrosoft.com/b2c_1_in/v2.0", "https://other.b2clogin.com/" + id + "/v2.0/", false},
		{"https://login.microsoftonline.us/common/v2.0", entra + "{tenantid}/v2.0", false},
	} {
		fixture.Equal(t, sameIssuer(c.named, c.published), c.want, c.named,
			"published as", c.published)
	}
}

func toKeys(w http.ResponseWriter, r *http.Request) {
	http.Redirect(w, r, "/keys", http.StatusFound)
}

func endlessBody(w http.ResponseWriter, _ *http.Request) {
	for junk := strings.Repeat(" ", 64<<10); ; {
		if _, err := io.WriteString(w, junk); err != nil {
			return
		}
	}
}

func longHeader(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("X-Long", strings.Repeat("x", 2*maxHeader))
}

// stallingBody sends a beginning, and then nothing until the client disconnects.
func stallingBody(w http.ResponseWriter, r *http.Request) {
	_, _ = io.WriteString(w, `{"keys":[`)
	w.(http.Flusher).Flush()
	<-r.Context().Done()
}

// A key set of exactly the limit is read, one byte more is not.
func TestBodiesAtTheLimit(t *testing.T) {
	w := newWorld(t)
	w.issuer.describe(`{"jwks_uri":"` + w.issuer.URL + `/keys"}`)
	s := set(key("a", ""))
	w.issuer.keys.Store(text(s + strings.Repeat(" ", MaxBody-len(s))))
	w.expectKeys("a=")
	w.issuer.keys.Store(text(s + strings.Repeat(" ", MaxBody-len(s)+1)))
	w.expectFailure("over the limit")
}

func TestDocumentURLs(t *testing.T) {
	const advice = ": set another one with set_jwt_issuer"
	for issuer, want := range map[string]string{
		"https://a.example":                          "https://a.example/.well-known/openid-configuration",
		"https://a.example/":                         "https://a.example/.well-known/openid-configuration",
		"https://a.example:8443/tenant/v2.0":         "https://a.example:8443/tenant/v2.0/.well-known/openid-configuration",
		"http://a.example":                           `the issuer is not an https URL but "http"` + advice,
		"https://a.example?x=y":                      "the issuer is a URL with a query" + advice,
		"https://a.example#x":                        "the issuer is a URL with a fragment" + advice,
		"https://:443/x":                             "the issuer is a URL without a host" + advice,
		"https://user@a.example":                     "the issuer is a URL that names a user" + advice,
		"https://a.example/%zz":                      "the issuer is no URL" + advice,
		"a.example":                                  `the issuer is not an https URL but ""` + advice,
		"https://login.microsoftonline.com/{t}/v2.0": "https://login.microsoftonline.com/%7Bt%7D/v2.0/.well-known/openid-configuration",
	} {
		got := ""
		if u, err := documentURL(issuer); err != nil {
			got = err.Error()
		} else {
			got = u.String()
		}
		fixture.Equal(t, got, want, issuer)
	}
}

// An issuer's response cannot fill the log, and a token in its URLs does not reach the log.
func TestReasonsAreShortAndWithoutQueries(t *testing.T) {
	w := newWorld(t)
	w.issuer.describe(`{"jwks_uri":"` + w.issuer.URL + `/` + strings.Repeat("long", 1000) +
		`?secret=hunter2"}`)
	w.expectFailure("answered 404")
	w.issuer.describe(fmt.Sprintf(`{"jwks_uri":%q}`, "https://127.0.0.1:1/?secret=hunter2"))
	w.expectFailure("refused")
	if s, _ := w.r.Status(w.issuer.URL); len(s.Reason) > maxReason+10 ||
		strings.Contains(w.log.String()+s.Reason, "hunter2") || len(w.log.String()) > 2000 {
		t.Errorf("reason %q, log %s", s.Reason, w.log)
	}
}

// No document panics, and an accepted one leads to HTTPS only.
func FuzzDocument(f *testing.F) {
	f.Add([]byte(`{"issuer":"https://a.example","jwks_uri":"https://a.example/keys"}`))
	f.Add([]byte(`{"jwks_uri":"https://[::1]:443/%41?x=y"}`))
	f.Add([]byte(`{"jwks_uri":"http://a"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		d, err := parseDocument(body)
		if err != nil {
			return
		}
		if d.JWKS.Scheme != "https" || d.JWKS.Hostname() == "" || d.JWKS.User != nil {
			t.Fatalf("accepted %s", d.JWKS)
		}
		if recovered, err := parseHTTPSURL(d.JWKS.String()); err != nil ||
			recovered.Host != d.JWKS.Host {
			t.Fatalf("%s is read back as %v, %v", d.JWKS, recovered, err)
		}
	})
}
