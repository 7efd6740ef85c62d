package browser

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger/answer"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestTheExplorerSaysWhatWasAnswered(t *testing.T) {
	const markup = "<img id=injected src=x>"
	s := service.Start(t, service.Options{App: service.WriteApp(t, `{"endpoints": {"/bid": {"post": {
		"js_module": "m.js", "js_function": "bid", "mode": "readwrite", "provable": true,
		"authn_policies": ["user_cert"]}}}}`,
		`export const bid = () => ({ statusCode: 409, body: "too late" });`)})
	c, request := s.As("user0", s.Leader()), []byte(markup)
	response := fixture.Must(c.Do(t.Context(), http.MethodPost, "/app/bid",
		http.Header{"X-Concordat-Wait": {answer.Wait}}, request))(t)
	proof := fixture.Must(c.Proof(t.Context(), request, response))(t)
	dir := filepath.Join(s.Leader().Dir, "ledger")
	s.Stop()

	p := openTab(t, startPageServer(t, "explore", dir, "--service-cert", s.File("service_cert.pem")))
	p.waitText(verifiedVirtual)
	p.press("Verify a receipt")
	p.waitText("A receipt proves")
	p.uploadFile("#file", fixture.Save(t, "proof.json", proof.Marshal()))
	p.waitText("with status 409, and changed nothing")
	fixture.Contains(t, p.text(), "which members voted in", "POST /app/bid", markup, "too late")

	proof.Response = []byte("you won")
	p.uploadFile("#file", fixture.Save(t, "forged.json", proof.Marshal()))
	p.waitText("is not the one that was given")
	fixture.Equal(t, strings.Contains(p.text(), "POST /app/bid"), false, "a forgery is described")
}

func TestTheExplorerSaysWhatWasEmitted(t *testing.T) {
	s := service.Start(t, service.Options{App: service.WriteApp(t, `{"endpoints": {"/lot": {
		"post": {"js_module": "m.js", "js_function": "sell", "mode": "readwrite",
			"authn_policies": ["user_cert"]},
		"get": {"js_module": "m.js", "js_function": "admit", "mode": "readonly", "provable": true,
			"authn_policies": ["user_cert"], "serve_events": true}}}}`,
		`export const admit = () => ({});
		export function sell({ caller }) { concordat.events.emit(caller.account, "<b>sold"); return {}; }`)})
	c := s.As("user0", s.Leader())
	sold := fixture.Must(service.SendCommitted(t.Context(), c, "POST", "/app/lot", ""))(t)
	var page struct{ Cursor string }
	fixture.Check(t, c.GetJSON(t.Context(), "/app/lot", &page))
	response := fixture.Must(c.Do(t.Context(), http.MethodGet, "/app/lot?event="+page.Cursor,
		http.Header{"X-Concordat-Wait": {answer.Wait}}, nil))(t)
	proof := fixture.Must(c.Proof(t.Context(), nil, response))(t)
	dir := filepath.Join(s.Leader().Dir, "ledger")
	s.Stop()

	p := openTab(t, startPageServer(t, "explore", dir, "--service-cert", s.File("service_cert.pem")))
	p.waitText(verifiedVirtual)
	p.press("Verify a receipt")
	p.waitText("A receipt proves")
	p.uploadFile("#file", fixture.Save(t, "event.json", proof.Marshal()))
	p.waitText("in transaction " + sold.String())
	fixture.Contains(t, p.text(), "which members voted in", "<b>sold")
	fixture.Equal(t, strings.Contains(p.text(), "Request and answer"), false)
}
