//go:build integration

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
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/apps/goloans"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// nativeEnv is the variable that makes a process run the application in Go.
const nativeEnv = "IN_GO"

func TestMain(m *testing.M) {
	service.Main(m, func() {
		if os.Getenv(nativeEnv) != "" {
			app.Main("loans", func(a *app.App) error {
				a.Handle("POST", "/ask", inferInGo, app.Auth(app.UserCert))
				return goloans.Build(a)
			})
		}
	})
}

// request fits the sample's model.
const request = `{"inputs":[{"name":"features","datatype":"FP32","shape":[1,3],"data":[0.25,1.5,2]}]}`

// testService is a service, and the node that gets the requests.
type testService struct {
	*service.Service
	at *sandbox.Node
}

// startService returns a service whose requests go to a backup, if it has one.
func startService(t *testing.T, o service.Options) *testService {
	s := service.Start(t, o)
	return &testService{s, append(s.Backups(), s.Leader())[0]}
}

func (w *testService) on(t *testing.T) *testService { return &testService{w.On(t), w.at} }

func (w *testService) id(who string) string { return service.CertID(w, w.Read(who+"_cert.pem")) }

func loanRisk(t testing.TB) []byte {
	return fixture.Must(fs.ReadFile(jsloans.App(), "models/loan-risk.onnx"))(t)
}

// vote votes a model in, and returns its digest.
func (w *testService) vote(name string, file []byte, terms service.Args) string {
	digest := fmt.Sprintf("%x", sha256.Sum256(file))
	args := service.Args{"name": name, "digest": digest, "size": len(file), "licence": "for tests"}
	maps.Copy(args, terms)
	w.Pass(service.Action{Name: "set_model", Args: args})
	return digest
}

// deploy also uploads it, and waits until the node that gets the requests has it.
func (w *testService) deploy(name string, file []byte, terms service.Args) string {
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

// send sends "METHOD /path" on a connection of its own.
func (w *testService) send(who, what, body string, header ...string) *service.Reply {
	w.Helper()
	method, path, _ := strings.Cut(what, " ")
	h := http.Header{}
	for i := 0; i < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	return service.Send(w, w.HTTP(who), method, w.at.URL+"/app"+path, h, body)
}

// expectRefused checks for an error in the protocol's form.
func (w *testService) expectRefused(r *service.Reply, status int, words string) {
	w.Helper()
	if text, ok := r.Value("error").(string); !ok || r.Status != status ||
		!strings.Contains(text, words) {
		w.Errorf("%s: %d %s, want %d with %q", r.What, r.Status, r.Body, status, words)
	}
}

func parseResponse(t testing.TB, body string) *protocol.Answer {
	t.Helper()
	return fixture.Must(protocol.ParseAnswer([]byte(body), protocol.JSONLength([]byte(body))))(t)
}

func parseClaims(t testing.TB, text string) protocol.Claims {
	t.Helper()
	return fixture.Must(protocol.ParseClaims(text))(t)
}

// verifyInferenceReceipt checks that a receipt proves the claims of an inference.
func verifyInferenceReceipt(t testing.TB, cert []byte, receipt, claims string) {
	t.Helper()
	runCommand(t, 0, "inference a node computed it", "receipt", "verify",
		saveFile(t, "receipt", receipt),
		"--service-cert", saveFile(t, "cert", cert), "--claims-file", saveFile(t, "claims", claims))
}

// fetchReceipt asks for the receipt of a past transaction. query may go on after the id.
func fetchReceipt(t testing.TB, cert []byte, url, query string) string {
	t.Helper()
	var r *service.Reply
	service.Wait(t, "the receipt of "+query, func() bool {
		r = service.Send(t, service.HTTP(t, cert, nil), http.MethodGet,
			url+"/node/receipt?transaction_id="+query, nil, "")
		return r.Status == http.StatusOK
	})
	return r.Body
}

// saveFile writes a file, and returns its path.
func saveFile[T string | []byte](t testing.TB, name string, content T) string {
	path := fixture.Save(t, name, content)
	return path
}

// runCommand runs a command, and checks its exit code and output.
func runCommand(t testing.TB, code int, words string, args ...string) string {
	t.Helper()
	got, out := service.Run(t, args...)
	if got != code || !strings.Contains(out, words) {
		t.Errorf("%s: exit code %d, want %d with %q:\n%s", args, got, code, words, out)
	}
	return out
}
