//go:build integration

package proxy

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

func deploy(t *testing.T, s *service.Service, app string) {
	s.Pass(service.Action{Name: "set_js_app", Args: service.Args{"bundle": fixture.Must(bundle.Build(app))(t)}})
}

// The program has pinned each app in its time.
func TestWhatAFormerlyPinnedAppDidCanStillBeSettled(t *testing.T) {
	app, newApp := writeApp(t, ""), writeApp(t, "// the second version")
	s := service.Start(t, service.Options{Nodes: 1, App: app})
	u, key := newUser(t, s), client.NewKey()
	u.run(0, "attest verify "+s.Leader().URL+" --ccf --app "+app+pinFlags)
	p := u.startProxy("--url " + s.Leader().URL + pinFlags)
	p.send("POST", "/app/full/1", "", "Idempotency-Key", key).Must(200) // as if this response were lost
	cursor := p.send("GET", "/app/events", "").Must(200).Str("cursor")
	deploy(t, s, newApp)
	u.acceptChange(p, newApp)

	event := p.send("GET", "/app/events?event="+cursor, "", "x-concordat-wait", "committed+proof")
	repeat := p.send("POST", "/app/full/1", "", "Idempotency-Key", key)
	fixture.Equal(t, fmt.Sprint(repeat.Status, event.Status), "200 200", repeat.Body, event.Body)
}

// smallApp has one endpoint, /x, with a function of this body.
func smallApp(t *testing.T, method, more, body string) string {
	return service.WriteApp(t, fmt.Sprintf(`{"endpoints": {"/x": {%q: {"js_module": "m.js",
		"js_function": "f", "mode": "readwrite", "authn_policies": ["user_cert"]%s}}}}`, method, more), `
export function f() {
  const key = ccf.strToBuf("n"), before = ccf.kv.counts.get(key);
  const n = (before ? ccf.bufToJsonCompatible(before) : 0) + 1;
  ccf.kv.counts.set(key, ccf.jsonCompatibleToBuf(n));
  `+body+`
}`)
}

func startSmall(t *testing.T, app string) *proxy {
	s := service.Start(t, service.Options{Nodes: 1, App: app})
	return newUser(t, s).startProxy("--url " + s.Leader().URL)
}

const provableAndKeyed = `, "provable": true, "idempotency_key": true`

func TestABlankInAContentTypeLeavesNoDoubt(t *testing.T) {
	p := startSmall(t, smallApp(t, "post", provableAndKeyed,
		`return { headers: { "content-type": "text/plain; " }, body: "paid" };`))
	p.send("POST", "/app/x", "").Must(200).HasHeader(verified, "proof")
}

// An app that limits questions charges each run (docs/spec/confidential.md).
func TestAQuestionIsChargedOnce(t *testing.T) {
	p := startSmall(t, smallApp(t, "get", "",
		"ccf.rpc.setApplyWrites(true); return { body: { n } };"))
	p.send("GET", "/app/x", "", "Accept", "application/json, text/event-stream",
		"x-concordat-read", "stale").IsJSON(`{"n":1}`)
}

// The node's advice is to leave out a header that the program has not sent.
func TestAGetThatMayWriteSaysWhatToSend(t *testing.T) {
	p := startSmall(t, smallApp(t, "get", "", "return {};"))
	p.send("GET", "/app/x", "").Must(400).Contains("stale")
}

// Most clients follow a redirection by themselves, and show only the last response.
func TestAWriteThatRedirectsIsNotCalledNotRun(t *testing.T) {
	p := startSmall(t, smallApp(t, "post", provableAndKeyed, `ccf.rpc.setApplyWrites(true);
		return { statusCode: 303, headers: { location: "/app/commit" } };`))
	r := p.send("POST", "/app/x", "")
	fixture.Equal(t, r.Header.Get(outcome) != "not-run", true, r.Body)
}

// The new certificate lacks its vote, so the former one must stand in.
func TestAChangedTrustFileKeepsTheFormerCertificate(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 1, App: writeApp(t, "")})
	u, renewed := newUser(t, s), pki.Client(t, "renewed", nil)
	p := u.startProxy("--url " + s.Leader().URL)
	p.send("POST", "/app/keyed", "").Must(200)
	fixture.Write(t, u.path("user0_cert.pem"), renewed.PEM)
	fixture.Write(t, u.path("user0_privk.pem"), fixture.Must(renewed.Key.PEM())(t))
	p.send("POST", "/app/keyed", "").Must(200)
	fixture.Write(t, u.path("service_cert.pem"), string(s.Cert())+"\n")
	service.Wait(t, "the file is read", func() bool { return strings.Contains(p.log.String(), "file again") })
	p.send("POST", "/app/keyed", "").Must(200)
}

// Many clients read only after they have sent the whole body.
func TestAProgramThatSendsTooMuchGetsItsRefusal(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 1, App: writeApp(t, "")})
	p := newUser(t, s).startProxy("--url " + s.Leader().URL)
	conn := fixture.Must(net.Dial("tcp", strings.TrimPrefix(p.url, "http://")))(t)
	defer conn.Close()
	request := fixture.Must(http.NewRequest("POST", p.url+"/app/keyed",
		strings.NewReader(strings.Repeat("x", 8<<20))))(t)
	fixture.Check(t, request.Write(conn))
	response := fixture.Must(http.ReadResponse(bufio.NewReader(conn), request))(t)
	fixture.Equal(t, response.Header.Get(outcome), "not-run")
}

var newPin = regexp.MustCompile(`--pin (\S+)`)

// The command must work as printed, also after an earlier review that has left its file.
func TestASecondReviewWritesItsPin(t *testing.T) {
	app := writeApp(t, "")
	s := service.Start(t, service.Options{Nodes: 1, App: app})
	u, url := newUser(t, s), s.Leader().URL
	u.run(0, "attest verify "+url+" --ccf --app "+app+pinFlags)
	for _, comment := range []string{"// second", "// third"} {
		app = writeApp(t, comment)
		deploy(t, s, app)
		line := reviewCommand.FindStringSubmatch(u.run(4, "call /app/commit --url "+url+pinFlags))[1]
		u.run(0, strings.Replace(line, "FOLDER", app+" --ccf", 1))
		fixture.Write(t, u.path("pin.json"), fixture.File(t, u.path(newPin.FindStringSubmatch(line)[1])))
		u.run(0, "call /app/commit --url "+url+pinFlags)
	}
}

// Intel's collateral in a node's evidence expires, so the review needs the server too.
func TestTheReviewCommandKeepsTheCollateralServer(t *testing.T) {
	app := writeApp(t, "")
	s := service.Start(t, service.Options{Nodes: 1, App: app})
	u, url := newUser(t, s), s.Leader().URL
	u.run(0, "attest verify "+url+" --ccf --app "+app+pinFlags)
	deploy(t, s, writeApp(t, "// second"))
	refusal := u.run(4, "call /app/commit --pccs "+url+" --url "+url+pinFlags) // virtual nodes need none
	fixture.Contains(t, reviewCommand.FindStringSubmatch(refusal)[1], "--pccs")
}
