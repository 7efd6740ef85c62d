package browser

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const notes = `{"endpoints": {"/echo": {
	"post": {"js_module": "m.js", "js_function": "echo", "mode": "readonly", "authn_policies": ["user_cert"], "forwarding_required": "never",
		"openapi": {"summary": "<img src=x onerror=document.title='broken'>\u202enrut"}}
}, "/notes/{id}": {
	"get": {"js_module": "m.js", "js_function": "get", "mode": "readonly", "authn_policies": ["user_cert"], "forwarding_required": "sometimes"},
	"put": {"js_module": "m.js", "js_function": "put", "mode": "readwrite", "authn_policies": ["user_cert"], "forwarding_required": "always"}
}}}`

const notesModule = `const table = ccf.kv["notes"];
export const get = () => ({});
export const echo = (request) => ({ body: request.body.text() });
export function put(request) {
  console.log("saving", request.params.id);
  table.set(ccf.strToBuf(request.params.id), ccf.strToBuf(request.body.json().text.trim()));
  return { statusCode: 204 };
}
`

// startDevService starts a service for development, and returns its address, that of the page, and
// the service's certificate.
func startDevService(t *testing.T, app ...string) (node, page string, cert []byte) {
	workspace := filepath.Join(t.TempDir(), "workspace")
	// not service.Command, which would kill it before it can end its node
	c := exec.Command(service.Binary(t),
		append([]string{"dev", "--workspace", workspace, "--http-port", "0"}, app...)...)
	out := fixture.Must(c.StdoutPipe())(t)
	fixture.Check(t, c.Start())
	t.Cleanup(func() {
		fixture.Check(t, c.Process.Signal(os.Interrupt))
		fixture.Check(t, c.Wait())
	})
	serving := regexp.MustCompile(`^Serving at (\S+)$`)
	for lines := bufio.NewScanner(out); page == "" && lines.Scan(); {
		if found := serving.FindStringSubmatch(lines.Text()); found != nil {
			node = found[1]
		}
		page = address.FindString(lines.Text())
	}
	go io.Copy(io.Discard, out) // ends with the process
	if node == "" || page == "" {
		t.Fatalf("dev printed the addresses %q and %q", node, page)
	}
	return node, page, fixture.File(t, filepath.Join(workspace,
		"sandbox_common", "service_cert.pem"))
}

// proxyWithoutTLS returns an address at which a browser sees a node without a warning.
func proxyWithoutTLS(t *testing.T, node string, cert []byte) string {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	proxy := httputil.NewSingleHostReverseProxy(fixture.Must(url.Parse(node))(t))
	proxy.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	s := httptest.NewServer(proxy)
	t.Cleanup(s.Close)
	return s.URL
}

func TestADeveloperTriesAnAppByKeyboard(t *testing.T) {
	node, page, cert := startDevService(t, service.WriteApp(t, notes, notesModule))
	fingerprint := keys.CertKeyID(fixture.Must(keys.ParseCertPEM(cert))(t))
	door := openTab(t, proxyWithoutTLS(t, node, cert))
	door.waitText("Why your browser warned you")
	door.waitText(fingerprint)
	door.auditAccessibility("welcome")
	door.press("/app/api")
	door.waitText("/app/notes/{id}")

	p := openTab(t, page)
	p.waitText("Service " + fingerprint[:8])
	p.waitText(`<img src=x onerror=document.title='broken'>\u{202e}nrut`)
	p.chooseEndpoint("PUT /app/notes/{id}")
	p.typeInto("Body", `{"text": "pay <b>the rent</b> "}`)
	p.press("Send")
	p.waitText("✓ 204")
	p.waitText("saving 1")
	p.waitText("✓ Verified")
	p.selectOption("Caller", "anonymous")
	p.press("Send")
	p.waitText("InvalidAuthenticationInfo")
	fixture.Equal(t, eval[bool](p, `!document.querySelector(".receipt")`), true, "a refusal's receipt")
	p.selectOption("Caller", "user0")
	p.typeInto("Body", "}")
	p.press("Send")
	p.waitText("✗ 500")
	p.waitText("The line: table.set(ccf.strToBuf(request.params.id)")
	p.auditAccessibility("dev-exception")
	p.press("Transaction")
	p.waitText("It wrote the same as the first time")
	p.waitText("pay <b>the rent</b>")
	p.waitText("✓ Verified")
	p.auditAccessibility("dev-transaction")
	p.press("Tables")
	p.waitText("The ledger has this table encrypted")
	p.waitText("pay <b>the rent</b>")
	p.auditAccessibility("dev-tables")
	if shown := eval[string](p, "document.body.innerText"); strings.Contains(shown,
		"Activity") {
		t.Errorf("the page of tables shows the requests too:\n%s", shown)
	}

	// A late response about another table leaves the chosen one on the page.
	p.holdNextCall("table", func() {
		eval[bool](p, `location.hash = "#/tables/public:ccf.gov.users.certs"; true`)
	})
	eval[bool](p, `location.hash = "#/tables/public:ccf.gov.members.certs"; true`)
	p.waitText("Everybody who has the ledger")
	p.releaseCall()
	fixture.Contains(t, p.text(), "Everybody who has the ledger")
}

// TestADeveloperGetsWhatWasSent: neither the page nor its command changes a text.
func TestADeveloperGetsWhatWasSent(t *testing.T) {
	_, page, _ := startDevService(t, service.WriteApp(t, notes, notesModule))
	p := openTab(t, page)
	p.waitText("/app/echo")
	p.chooseEndpoint("POST /app/echo")
	p.typeInto("Body", `{"amount":12345678901234567890,"a, [b":[]}`)
	p.press("Send")
	service.Wait(t, "the answer is shown", func() bool { // the list of requests may come first
		return eval[bool](p, `!!document.querySelector(".answer pre")`)
	})
	if got := eval[string](p,
		`document.querySelector(".answer pre").textContent`); !strings.Contains(got,
		"{\n  \"amount\": 12345678901234567890,\n  \"a, [b\": []\n}") {
		t.Errorf("the page shows another number: %s", got)
	}
	p.chooseEndpoint("PUT") // and back, for an empty form
	p.chooseEndpoint("POST")
	p.typeInto("Body", "@dev_test.go")
	line := eval[string](p, `document.querySelector("details pre").textContent`)
	got := fixture.Must(exec.CommandContext(t.Context(), "bash", "-c", line).Output())(t)
	if string(got) != "@dev_test.go" {
		t.Errorf("%s\nsent %.80q", line, got)
	}
	// tests/libraries runs such programs.
	programs := eval[string](p, `document.querySelector(".request .acts").textContent`)
	fixture.Equal(t, strings.Count(programs, `submit("POST", "/app/echo", "@dev_test.go"`), 2, programs)
}

// holdNextCall keeps the response to the call that cause brings about from the page.
func (p *tab) holdNextCall(name string, cause func()) {
	p.Helper()
	eval[bool](p, `{ const send = fetch; globalThis.release = null;
		fetch = async (to, how) => { if (to !== "/api/`+name+`") return send(to, how);
			fetch = send;
			const response = await send(to, how), body = await response.json();
			await new Promise((go) => (globalThis.release = go));
			return { ok: response.ok, json: async () => body } } } true`)
	cause()
	service.Wait(p, "the response is held", func() bool { return eval[bool](p, "!!release") })
}

// releaseCall returns when the page has had that response, and was drawn.
func (p *tab) releaseCall() {
	p.Helper()
	eval[bool](p, `release();
		new Promise((go) => requestAnimationFrame(() => requestAnimationFrame(() => go(true))))`)
}

// toggle changes the checkbox with a name, by keyboard.
func (p *tab) toggle(name string) {
	p.Helper()
	p.focus(name)
	p.do(chromedp.KeyEvent(" "))
}

// chooseEndpoint opens the form of the endpoint that begins so, by keyboard.
func (p *tab) chooseEndpoint(endpoint string) {
	p.Helper()
	p.press(strings.Replace(endpoint, " ", "\n", 1))
	service.Wait(p, "the form of "+endpoint+" has the keyboard", func() bool {
		return eval[bool](p, `document.activeElement.id === "endpoint"`)
	})
}

// sendExample chooses an endpoint and presses Send. It returns the response and any receipt.
func (p *tab) sendExample(endpoint string) string {
	p.Helper()
	return eval[string](p, fmt.Sprintf(`(async () => {
		const text = (selector) => document.querySelector(selector)?.innerText ?? "";
		const until = async (done) => { while (!done()) await new Promise((go) => setTimeout(go, 20)) };
		document.querySelector('[data-endpoint=%[1]q]').click();
		await until(() => text("#endpoint") === %[1]q);
		document.querySelector("button.main").click();
		await until(() => text(".request [role=alert]") || text(".answer"));
		await until(() => !text(".receipt").includes("Waiting"));
		return text(".request [role=alert]") + text(".answer") + text(".receipt");
	})()`, endpoint))
}

// sendAllExamples expects a success of each example, unless refused has its status, and a verified
// receipt of each write. It goes from the last to the first, so that none relies on the order of
// the list, and reads follow deletions. idle are those that could write, and do not.
func (p *tab) sendAllExamples(want int, refused map[string]string, idle ...string) {
	p.Helper()
	p.waitText("/app/receipt/cose")
	all := eval[[]string](p, `[...document.querySelectorAll(".endpoints button")].map(
		(b) => b.dataset.endpoint).reverse()`)
	fixture.Equal(p, len(all), want, all)
	for _, endpoint := range all {
		got := p.sendExample(endpoint)
		status, isRefused := refused[endpoint]
		if !isRefused {
			status = "✓ 20"
		}
		writes := !isRefused && !strings.HasPrefix(endpoint, "GET") && !slices.Contains(idle, endpoint)
		if !strings.Contains(got, status) || strings.Contains(got, "✓ 202") ||
			strings.Contains(got, "✓ Verified") != writes {
			p.Errorf("%s: %.400s", endpoint, got)
		}
	}
}

func TestExamplesWorkAtTheFirstClick(t *testing.T) {
	const builtIn = 5
	t.Run("banking", func(t *testing.T) {
		_, page, _ := startDevService(t)
		p := openTab(t, page)
		p.waitText("Open an account for a user")
		p.press("Send") // the form that the page opens with
		p.waitText("✓ 201")
		p.chooseEndpoint("POST /app/transfers")
		p.press("Send")
		p.waitText(`"to": "{user0}/savings"`)
		p.waitText("✓ Verified")
		p.chooseEndpoint("POST /app/accounts")
		p.press("Send")
		p.waitText(`"deposited": 1000`)
		p.waitText("✓ Verified")
		p.auditAccessibility("dev-requests")
		p.sendAllExamples(builtIn+8, map[string]string{
			"PUT /app/accounts/{user}/{account}": "AccountExists", // it was sent above
		}, "POST /app/transfers/{account}")

		// The page passes on a refusal. TestOnlyAGenuineReceiptIsVerified has false receipts.
		eval[bool](p, `{ const real = fetch; fetch = async (url, o) => url !== "/api/receipt" ? real(url, o) :
			Response.json({ verified: false, problem: "its signature is wrong", text: "{}" }) } true`)
		got := p.sendExample("POST /app/accounts/{user}/{account}/deposits")
		if !strings.Contains(got, "✗ Not verified") || !strings.Contains(got, "signature is wrong") ||
			strings.Contains(got, "committed") {
			t.Errorf("a false receipt: %s", got)
		}
	})
	t.Run("logging", func(t *testing.T) {
		_, page, _ := startDevService(t, filepath.Join(root, service.Logging))
		p := openTab(t, page)
		p.waitText("/app/receipt/cose")
		// Without its setup the example is refused: the sandbox's users are no admins.
		eval[bool](p, `document.querySelector('[data-endpoint$="/admin_only"]').click(); true`)
		p.waitText("Write a private record as a user whose data says isAdmin read-write")
		eval[bool](p, `document.querySelector(".setup input")?.click(); true`)
		fixture.Contains(t, p.sendExample("POST /app/log/private/admin_only"), "✗ 403")
		p.sendAllExamples(builtIn+32, nil, "POST /app/multi_auth",
			"POST /app/log/cose_signed_content")
	})
	t.Run("app new", func(t *testing.T) {
		c := service.Command(t, "app", "new", "notes")
		c.Dir = t.TempDir()
		fixture.Check(t, c.Run())
		_, page, _ := startDevService(t, filepath.Join(c.Dir, "notes"))
		openTab(t, page).sendAllExamples(builtIn+2, nil)
	})
}
