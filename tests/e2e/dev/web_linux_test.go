//go:build integration

package dev

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

const pageOrigin = "http://localhost:5173"

func fetchToken(t *testing.T, url, origin string) (status int, token string) {
	t.Helper()
	req := fixture.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))(t)
	req.Header.Set("Origin", origin)
	resp := fixture.Must(http.DefaultClient.Do(req))(t)
	defer resp.Body.Close()
	fixture.Equal(t, resp.Header.Get("Access-Control-Allow-Origin") == origin, origin == pageOrigin)
	return resp.StatusCode, string(fixture.Must(io.ReadAll(resp.Body))(t))
}

func (w *devSession) callAsPage(token string, body []byte) (status int, text string) {
	w.Helper()
	header := http.Header{"Origin": {pageOrigin}, "Authorization": {"Bearer " + token}}
	a := fixture.Must(w.user.Do(w.Context(), http.MethodPost, "/app/who", header, body))(w)
	fixture.Equal(w, a.Header.Get("Access-Control-Allow-Origin"), pageOrigin)
	return a.Status, string(a.Body)
}

func TestAWebPageCallsTheSandboxWithATestToken(t *testing.T) {
	t.Parallel()
	binary := service.Binary(t)
	w := &devSession{T: t, app: t.TempDir(), workspace: filepath.Join(t.TempDir(), "workspace")}
	fixture.Check(t, os.Mkdir(filepath.Join(w.app, "src"), 0o755))
	w.writeSource("app.json", `{"endpoints": {"/who": {"post": {"js_module": "who.js",
		"js_function": "who", "mode": "readonly", "authn_policies": ["jwt"]}}}}`)
	w.writeSource("src/who.js", `export const who = (r) => ({body: r.caller.jwt.payload});`)
	for _, flag := range []string{"--cors=localhost:5173", "--cors=null", "--test-issuer=issuer"} {
		code, out := w.runDevAgain(flag)
		fixture.Equal(t, code, 2, out)
	}
	authority := func() []byte { return fixture.File(t, w.workspace, "sandbox_common", "ca_cert.pem") }
	w.launch(binary, "--http-port", "0", "--cors", pageOrigin, "--test-issuer", w.app)
	w.connect(authority)
	url := w.waitMatch(`curl '(http://\S+)\?sub=alice'`)[1]

	status, _ := fetchToken(t, url+"?sub=alice", "http://other.example")
	fixture.Equal(t, status, http.StatusForbidden)
	service.Send(t, service.OtherUsersClient(t), "GET", url+"?sub=alice", nil, "").
		Must(http.StatusForbidden).Contains("--test-issuer-users")
	for _, query := range []string{"", "?sub=alice&exp=soon"} {
		status, _ = fetchToken(t, url+query, pageOrigin)
		fixture.Equal(t, status, http.StatusBadRequest, query)
	}
	_, expired := fetchToken(t, url+"?sub=alice&exp=1", pageOrigin)
	status, _ = w.callAsPage(expired, nil)
	fixture.Equal(t, status, http.StatusUnauthorized)

	_, token := fetchToken(t, url+"?sub=alice&aud=a&aud=b", pageOrigin)
	_, claims := w.callAsPage(token, []byte(strings.Repeat("x", 1<<20+1)))
	fixture.Contains(t, claims, `"sub":"alice"`, `"aud":["a","b"]`, `"iss":"https://issuer.example"`)
	w.waitMatch(`the body is over 1MB`)

	w.kill()
	w.launch(binary, "--resume")
	w.connect(authority)
	_, resumed := w.callAsPage(token, nil)
	fixture.Equal(t, resumed, claims)

	joiner := &devSession{T: t, workspace: w.workspace}
	joiner.launch(binary, "join")
	joiner.waitMatch(`asks to join`)
	fixture.Contains(t, fixture.File(t, w.workspace, "sandbox_1", "config.json"), pageOrigin, "64MB")
	fixture.Check(t, joiner.cmd.Process.Signal(os.Interrupt))
	fixture.Check(t, joiner.cmd.Wait())
	w.kill()
}
