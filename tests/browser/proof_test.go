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
