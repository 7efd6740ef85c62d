// Package inference tests what callers, applications and auditors see of models, on real services.
package inference

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"strings"
	"testing"

	jsloans "concordat/js-apps/loans"
	"concordat/js-apps/onnx/protocol"
	"concordat/node/app"
	"concordat/node/tools/sandbox"
	"concordat/tests/apps/loans"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// native is the variable that makes a process run the application in Go.
const native = "IN_GO"

func TestMain(m *testing.M) {
	service.Main(m, func() {
		if os.Getenv(native) != "" {
			app.Main("loans", func(a *app.App) error {
				a.Handle("POST", "/ask", askInGo, app.Auth(app.UserCert))
				return loans.Build(a)
			})
		}
	})
}

// request fits the sample's model.
const request = `{"inputs":[{"name":"features","datatype":"FP32","shape":[1,3],"data":[0.25,1.5,2]}]}`

// world is a service, and the node that is asked.
type world struct {
	*service.Service
	at *sandbox.Node
}

// start returns a service that is asked at a backup, if it has one.
func start(t *testing.T, o service.Options) *world {
	s := service.Start(t, o)
	return &world{s, append(s.Backups(), s.Leader())[0]}
}

func (w *world) on(t *testing.T) *world { return &world{w.On(t), w.at} }

func (w *world) id(who string) string { return service.CertID(w, w.Read(who+"_cert.pem")) }

func loanRisk(t testing.TB) []byte {
	return fixture.Must(fs.ReadFile(jsloans.App(), "models/loan-risk.onnx"))(t)
}

// vote votes a model in, and returns its digest.
func (w *world) vote(name string, file []byte, terms service.Args) string {
	digest := fmt.Sprintf("%x", sha256.Sum256(file))
	args := service.Args{"name": name, "digest": digest, "size": len(file), "licence": "for tests"}
	maps.Copy(args, terms)
	w.Pass(service.Action{Name: "set_model", Args: args})
	return digest
}

// deploy also uploads it, and waits until the node that is asked has it.
func (w *world) deploy(name string, file []byte, terms service.Args) string {
	digest := w.vote(name, file, terms)
	fixture.Check(w, w.As("member0", w.Leader()).UploadModel(w.Context(), name, digest,
		bytes.NewReader(file), int64(len(file))))
	service.Wait(w, "the model", func() bool {
		list, err := w.Client(w.at).Models(w.Context())
		for _, m := range list {
			if m.Name == name && m.Digest == digest {
				return err == nil && m.Ready && m.Unavailable == ""
			}
		}
		return false
	})
	return digest
}

// ask sends "METHOD /path" on a connection of its own.
func (w *world) ask(who, what, body string, header ...string) *service.Reply {
	w.Helper()
	method, path, _ := strings.Cut(what, " ")
	h := http.Header{}
	for i := 0; i < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	return service.Ask(w, w.HTTP(who), method, w.at.URL+"/app"+path, h, body)
}

// refused checks for an error in the protocol's form.
func (w *world) refused(r *service.Reply, status int, words string) {
	w.Helper()
	if text, ok := r.Value("error").(string); !ok || r.Status != status ||
		!strings.Contains(text, words) {
		w.Errorf("%s: %d %s, want %d with %q", r.What, r.Status, r.Body, status, words)
	}
}

func answerOf(t testing.TB, body string) *protocol.Answer {
	t.Helper()
	return fixture.Must(protocol.ParseAnswer([]byte(body), protocol.JSONLength([]byte(body))))(t)
}

func claimsOf(t testing.TB, text string) protocol.Claims {
	t.Helper()
	return fixture.Must(protocol.ParseClaims(text))(t)
}

// proves checks that a receipt proves the claims of an inference.
func proves(t testing.TB, cert []byte, receipt, claims string) {
	t.Helper()
	run(t, 0, "inference a node computed it", "receipt", "verify", file(t, "receipt", receipt),
		"--service-cert", file(t, "cert", cert), "--claims-file", file(t, "claims", claims))
}

// receiptOf asks for the receipt of a past transaction. query may go on after the id.
func receiptOf(t testing.TB, cert []byte, url, query string) string {
	t.Helper()
	var r *service.Reply
	service.Wait(t, "the receipt of "+query, func() bool {
		r = service.Ask(t, service.HTTP(t, cert, nil), http.MethodGet,
			url+"/node/receipt?transaction_id="+query, nil, "")
		return r.Status == http.StatusOK
	})
	return r.Body
}

// file writes a file, and returns its path.
func file[T string | []byte](t testing.TB, name string, content T) string {
	path := fixture.Save(t, name, content)
	return path
}

// run runs a command, and checks its exit code and output.
func run(t testing.TB, code int, words string, args ...string) string {
	t.Helper()
	got, out := service.Run(t, args...)
	if got != code || !strings.Contains(out, words) {
		t.Errorf("%s: exit code %d, want %d with %q:\n%s", args, got, code, words, out)
	}
	return out
}
