//go:build integration

package proofs

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/bundle"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
	"concordat/node/app"
	"concordat/node/serve/endpoints/native"
	"concordat/node/tools/audit/explorer"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// buyer would add a line to a verifier's output, and clear the terminal.
const (
	buyer      = "Bob\n  answered  200\x1b[2J"
	shownBuyer = "Bob⟨LF⟩  answered  200⟨U+001B⟩[2J"
)

// electionTimeout outlasts the pauses of a busy machine.
const electionTimeout = 4 * time.Second

func waitFor(what string) http.Header {
	return http.Header{"X-Concordat-Wait": {what + ";timeout=60s"}}
}

// market is a service with both applications, and a folder of proofs.
type market struct {
	*service.Service
	app, digest, dir string
}

func (m market) path(name string) string { return filepath.Join(m.dir, name) }

// call asks a backup, and saves the proof under a name.
func (m market) call(name string, args ...string) fixture.CommandResult {
	m.Helper()
	return run(m, append([]string{"call", "--url", m.Backups()[0].URL, "--save-receipt", m.path(name),
		"--service-cert", m.File("service_cert.pem")}, args...)...)
}

func (m market) verify(name string, args ...string) fixture.CommandResult {
	m.Helper()
	return run(m, append([]string{"receipt", "verify", m.path(name),
		"--service-cert", m.File("service_cert.pem")}, args...)...)
}

func (m market) buy(name, language string) fixture.CommandResult {
	return m.call(name, "/app/"+language+"/1?a=%20", "--as", "user0", "-d", buyer,
		"-H", "Idempotency-Key: k")
}

func TestProofs(t *testing.T) {
	m := market{app: service.WriteApp(t, metadata, module), dir: t.TempDir()}
	m.digest = strings.TrimSpace(run(t, "app", "digest", "--ccf", m.app).Exits(0).Out)
	s := service.Start(t, service.Options{
		Nodes: 3, App: m.app, ElectionTimeout: electionTimeout,
		Adjust: func(_ int, config map[string]any) {
			for _, i := range service.Interfaces(config) {
				service.ConfigObject(i.(map[string]any), "cors")["allowed_origins"] = []string{"*"}
			}
		},
	})
	for _, step := range []struct {
		name string
		test func(market)
	}{
		{"answers", testAnswers}, {"a signed request", testSigned}, {"forgeries", testForgeries},
		{"pins", testPins}, {"a failover", testFailover}, {"the ledger", testLedger},
	} {
		t.Run(step.name, func(t *testing.T) {
			m.Service = s.On(t)
			step.test(m)
		})
	}
}

func testAnswers(m market) {
	user := service.CertID(m, m.Read("user0_cert.pem"))
	for language, named := range map[string]string{
		"js": m.digest + ", which members voted in",
		"go": fmt.Sprintf("host data %x", sha256.Sum256(fixture.File(m, service.Binary(m)))),
	} {
		path := "/app/" + language + "/1"
		m.buy(language, language).Exits(0).PrintsOnly("yours\n")
		m.verify(language, "--claims-file", fixture.Save(m, "claims", buyer)).Exits(0).Prints(named,
			"caller    by user_cert: "+user, "account   "+user, "asked     POST "+path+"?a=%20\n",
			"request   "+shownBuyer+"\n", "with status 200, and its writes were committed", "response  yours")
		m.verify(language, "--output", "json").Prints(`"eW91cnM="`, answer.Version)

		m.call("refusal", path, "--as", "user0", "-d", "Eve").Fails().PrintsAnywhere("sold")
		m.verify("refusal").Exits(0).Prints(named, "request   Eve", "with status 409, and changed nothing")
		m.verify("refusal", "--claims-file", fixture.Save(m, "claims", "Eve")).Exits(4)

		m.call("read", path, "--as", "user0").Exits(0)
		m.verify("read").Exits(0).Prints("with status 200, and changed nothing", "response  "+shownBuyer)
		m.call("none", path).Fails().PrintsStderr("the answer has no proof")
	}
	m.call("none", "/go/changed", "-X", "PUT").Fails().PrintsStderr("the proof would lack")
}

// A page builds the file from the two headers.
func testSigned(m market) {
	key := fixture.Must(keys.ParsePrivateKeyPEM(m.Read("user0_privk.pem")))(m)
	signer := cose.RequestHeader{Kid: service.CertID(m, m.Read("user0_cert.pem"))}
	body := fixture.Must(cose.SignUser(rand.Reader, key, signer, []byte("Carol")))(m)
	header := waitFor(answer.Wait + ";format=cose")
	header.Set("Content-Type", "application/cose")
	header.Set("Origin", "https://page.example")
	r := service.Send(m, m.HTTP(""), "POST", m.Backups()[0].URL+"/js/2", header, string(body)).Must(200)
	part := func(name string) []byte {
		fixture.Contains(m, r.Header.Get("Access-Control-Expose-Headers"), name)
		return fixture.Must(base64.RawURLEncoding.DecodeString(r.Header.Get(name)))(m)
	}
	p := proof.New(part(answer.Header), body, []byte(r.Body), part("x-concordat-receipt"))
	fixture.Write(m, m.path("signed"), p.Marshal())
	m.verify("signed").Exits(0).Prints("by user_cose_sign1: "+signer.Kid, "signed    Carol", "COSE",
		"unsigned  the method and the target: the caller may have signed this body for another")

	// Here the certificate admits the caller, and nothing looks at the signature.
	m.call("certified", "/js/2", "--as", "user0", "-d", "@"+fixture.Save(m, "message", body)).Fails()
	signature := fixture.Must(cose.ParseUser(body))(m).Signature
	for _, name := range []string{"signed", "certified"} {
		m.verify(name).Exits(0).Prints(fmt.Sprintf("signature, whose SHA-256 is %x", sha256.Sum256(signature)))
		held := fixture.Must(proof.Parse(fixture.File(m, m.path(name))))(m).Request
		service.Send(m, m.HTTP(""), "POST", m.Backups()[0].URL+"/js/3", header, string(held)).Must(401)
	}
}

func testForgeries(m market) {
	p := fixture.Must(proof.Parse(fixture.File(m, m.path("js"))))(m)
	stamp := *fixture.Must(receipt.Parse(p.Receipt))(m).Components.Claims
	for _, digest := range [][32]byte{sha256.Sum256(p.Claims), stamp} {
		m.call("bare", "/notarise", "-d", "@"+fixture.Save(m, "digest", digest[:])).Exits(0)
		m.verify("bare").Exits(0)
		m.verify("bare", "--app", m.digest).Exits(4).PrintsStderr("names no app")
		m.verify("js", "--receipt", m.path("bare")).Exits(4).PrintsStderr("no node gave this answer")
		p.Receipt = bytes.TrimSpace(fixture.File(m, m.path("bare")))
		fixture.Write(m, m.path("forged"), p.Marshal())
		m.verify("forged").Exits(4).PrintsStderr("no node gave this answer")
	}
	m.verify("js", "--app", "").Exits(2)
	m.verify("js", "--receipt", "").Exits(2)
	m.verify("js", "--app", m.digest[1:]).Exits(2)
	m.verify("go", "--app", m.digest).Exits(4)
}

func testPins(m market) {
	attest := func(pin string, args ...string) fixture.CommandResult {
		return run(m, append([]string{"attest", "verify", m.Backups()[0].URL, "--allow", "virtual",
			"--pin", m.path(pin)}, args...)...)
	}
	verify := func(name, pin string) fixture.CommandResult {
		return run(m, "receipt", "verify", m.path(name), "--pin", m.path(pin))
	}
	other := service.WriteApp(m, metadata, module+"\n// another")
	attest("pin", "--ccf", "--app", other).Exits(4)
	attest("pin", "--ccf", "--app", m.app).Exits(0).Prints(m.digest, "pinned in")
	attest("pin").Exits(0)
	attest("code").Exits(0)
	attest("code", "--ccf", "--app", m.app).Exits(4).PrintsStderr("does not name this app")
	verify("go", "code").Exits(0)
	verify("js", "code").Exits(4).PrintsStderr("the pin names none")

	b := fixture.Must(bundle.Build(other))(m)
	digest := fixture.Must(b.Digest())(m)
	proposal := fixture.Save(m, "proposal.json", run(m, "app", "proposal", "--ccf", other).Exits(0).Out)
	gov := func(args ...string) fixture.CommandResult {
		return run(m, append(append([]string{"gov"}, args...), "--url", m.Leader().URL,
			"--service-cert", m.File("service_cert.pem"))...).Exits(0)
	}
	id := gov("propose", proposal, "--output", "id", "--member-cert", m.File("member0_cert.pem"),
		"--member-key", m.File("member0_privk.pem")).Out
	shown := gov("show", strings.TrimSpace(id)).Prints(digest)
	fixture.Equal(m, strings.Contains(shown.Out, "PreviewDiffers"), false, shown.Out)
	m.Pass(service.Action{Name: "set_js_app", Args: service.Args{"bundle": b}})
	attest("pin").Exits(4).PrintsStderr(digest)
	attest("code").Exits(0)
	m.call("later", "/js/1", "--as", "user0").Exits(0)
	m.verify("later", "--ccf", "--app", other).Exits(0).Prints(digest)
	m.verify("later", "--app", m.digest).Exits(4)
	verify("later", "pin").Exits(4)
	verify("js", "pin").Exits(0).Prints("the app that you named")
}

// The repeat names the application of its first run, which is deployed no more.
func testFailover(m market) {
	m.Kill(m.Leader())
	for _, language := range []string{"js", "go"} {
		fixture.Eventually(m, "the repeat", func() bool { return m.buy("again", language).Code == 0 })
		fixture.SlicesEqual(m, fixture.File(m, m.path("again")), fixture.File(m, m.path(language)))
	}
}

func testLedger(m market) {
	dir, cert := testcluster.LedgerDir(m.Leader()), m.Cert()
	m.Stop()
	x := fixture.Must(explorer.Open(m.Context(),
		explorer.Options{Ledger: []string{dir}, ServiceCert: cert}))(m)
	for name, valid := range map[string]bool{"js": true, "read": true, "forged": false} {
		upload := fixture.Encode(m, map[string]any{"name": name, "content": fixture.File(m, m.path(name))})
		e := fixture.Must(x.Calls()["check"](m.Context(), upload))(m).(*explorer.Evidence)
		fixture.Equal(m, e.Valid, valid, e.Sentence)
		fixture.Equal(m, strings.Contains(fmt.Sprint(e.Answer), shownBuyer), valid, e.Answer)
		audit := run(m, "ledger", "verify", dir, "--receipt", m.path(name),
			"--service-cert", m.File("service_cert.pem"))
		fixture.Equal(m, audit.Code == 0, valid, audit.Out)
	}
}

func TestRecovery(t *testing.T) {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	s.Threshold = 1
	old := s.Found()
	s.Pass(old, drill.Action{Name: "set_certificate_authority", Args: service.Args{}}, s.OpenAction())
	s.WaitOpen()
	var network struct {
		Authority string `json:"ca_certificate"`
	}
	service.Wait(t, "the authority", func() bool {
		return old.Get("/node/network", &network) == nil && network.Authority != ""
	})
	authority := fixture.Save(t, "ca_cert.pem", network.Authority)
	buy := func(n *drill.Node, format string) (file string) {
		file = filepath.Join(t.TempDir(), "proof.json")
		service.Wait(t, "a proof under the authority", func() bool {
			return run(t, "call", "/go/1", "-d", "Bob", "--url", fixture.Must(n.URL())(t),
				"--service-cert", authority, "--save-receipt", file, "-H", "Idempotency-Key: k",
				"-H", "x-concordat-wait: committed+proof;format="+format).Code == 0 &&
				run(t, "receipt", "verify", file, "--service-cert", authority).Code == 0
		})
		return file
	}
	claims := func(file string) string {
		return string(fixture.Must(proof.Parse(fixture.File(t, file)))(t).Claims)
	}
	kept := buy(old, "cose")
	old.WaitWholeLedger()
	s.KillAll()

	n := s.Recover(old.Files())
	s.Reopen(n, s.Members[0])
	again := buy(n, "json")
	fixture.Equal(t, claims(again), claims(kept))
	fixture.Equal(t, claims(buy(n, "cose")), claims(kept))
	run(t, "receipt", "verify", again, "--service-cert", s.CertFile()).Exits(0)
	run(t, "receipt", "verify", kept, "--service-cert", s.CertFile()).Exits(4)
	run(t, "receipt", "verify", kept, "--service-cert", s.CertFile(), "--receipt", again).Exits(0)
}

func TestOptionsThatContradictAProof(t *testing.T) {
	finish := app.Finish(func(*app.Ctx, ledger.TxID) error { return nil })
	inBody := app.AfterCommitWithReceipt(app.ReceiptJSON)
	for _, o := range []app.Option{finish, app.Historical(), inBody} {
		_, err := app.Build(func(a *app.App) error {
			a.Handle("POST", "/a", buy, app.Auth(app.NoAuth), app.Provable(), o)
			return nil
		})(native.Host{})
		fixture.Fails(t, err, "app.Provable")
	}
}
