package browser

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

const notes = `{"endpoints": {"/echo": {
	"post": {"js_module": "m.js", "js_function": "echo", "mode": "readonly", "authn_policies": ["user_cert"], "forwarding_required": "never"}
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
func startDevService(t *testing.T) (node, page string, cert []byte) {
	workspace := filepath.Join(t.TempDir(), "workspace")
	// not service.Command, which would kill it before it can end its node
	c := exec.Command(service.Binary(t), "dev", "--workspace", workspace, "--http-port", "0",
		service.WriteApp(t, notes, notesModule))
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
	node, page, cert := startDevService(t)
	door := openTab(t, proxyWithoutTLS(t, node, cert))
	door.waitText("Why your browser warned you")
	door.auditAccessibility("welcome")
	door.press("/app/api")
	door.waitText("/app/notes/{id}")

	p := openTab(t, page)
	p.waitText("What happens")
	p.selectOption("Endpoint", "PUT")
	p.typeInto("id", "1")
	p.typeInto("Body", `{"text": "pay <b>the rent</b> "}`)
	p.press("Send")
	p.waitText("✓ 204")
	p.waitText("saving 1")
	p.selectOption("As", "nobody")
	p.press("Send")
	p.waitText("InvalidAuthenticationInfo")
	p.selectOption("As", "user0")
	p.typeInto("Body", "}")
	p.press("Send")
	p.waitText("✗ 500")
	p.waitText("The line: table.set(ccf.strToBuf(request.params.id)")
	p.auditAccessibility("dev-requests")
	p.press("Transaction")
	p.waitText("It wrote the same as the first time")
	p.waitText("pay <b>the rent</b>")
	p.auditAccessibility("dev-transaction")
	p.press("Tables")
	p.waitText("The ledger has this table encrypted")
	p.waitText("pay <b>the rent</b>")
	p.auditAccessibility("dev-tables")
	if shown := eval[string](p, "document.body.innerText"); strings.Contains(shown,
		"What happens") {
		t.Errorf("the page of tables shows the requests too:\n%s", shown)
	}
}

// TestADeveloperGetsWhatWasSent: neither the page nor its command changes a text.
func TestADeveloperGetsWhatWasSent(t *testing.T) {
	_, page, _ := startDevService(t)
	p := openTab(t, page)
	p.waitText("What happens")
	p.selectOption("Endpoint", "POST")
	p.typeInto("Body", `{"amount":12345678901234567890}`)
	p.press("Send")
	service.Wait(t, "the answer is shown", func() bool { // the list of requests may come first
		return eval[bool](p, `!!document.querySelector(".answer pre")`)
	})
	if got := eval[string](p,
		`document.querySelector(".answer pre").textContent`); !strings.Contains(got,
		"12345678901234567890") {
		t.Errorf("the page shows another number: %s", got)
	}
	p.selectOption("Endpoint", "PUT") // and back, for an empty form
	p.selectOption("Endpoint", "POST")
	p.typeInto("Body", "@dev_test.go")
	line := eval[string](p, `document.querySelector("details pre").textContent`)
	got := fixture.Must(exec.CommandContext(t.Context(), "bash", "-c", line).Output())(t)
	if string(got) != "@dev_test.go" {
		t.Errorf("%s\nsent %.80q", line, got)
	}
}
