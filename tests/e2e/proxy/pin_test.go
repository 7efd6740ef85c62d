//go:build integration

package proxy

import (
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"concordat/node/attest"
	"concordat/node/attest/pin"
	"concordat/node/attest/virtual"
	"concordat/node/client"
	"concordat/node/client/attested"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

const pinFlags = " --pin pin.json --allow virtual"

// Both servers have a certificate that the pin trusts, as if a host had stolen the service's key.
func TestOtherCodeAndARelayGetNoByteOfARequest(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 1, App: writeApp(t, "")})
	u, node, impostor := newUser(t, s), s.Leader(), pki.Host(t, "impostor", nil)
	u.run(0, "attest verify "+node.URL+pinFlags)
	pinned := fixture.Must(pin.Parse(fixture.File(t, u.path("pin.json"))))(t)
	pinned.Service += string(impostor.PEM)
	fixture.Write(t, u.path("pin.json"), fixture.Encode(t, pinned))

	var relayed json.RawMessage
	s.Get(node, "/node/quotes/self", &relayed)
	own := fixture.Must(fixture.Must(virtual.New(strings.NewReader("other code")))(t).
		Attest(attest.BindKey(impostor.Cert.RawSubjectPublicKeyInfo)))(t)
	for want, evidence := range map[string][]byte{
		"another node's key":      relayed,
		"concordat attest verify": fixture.Encode(t, map[string]any{"format": own.Format, "raw": own.Quote}),
	} {
		var asked, leaked atomic.Int64
		url := impostor.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			if asked.Add(1); r.URL.Path != "/node/quotes/self" || len(r.Header) > 0 {
				leaked.Add(1)
			}
			w.Write(evidence)
		}).URL
		for _, line := range []string{"/app/count", "/app/plain -d 1", "/app/keyed -d 1 --committed"} {
			fixture.Contains(t, u.run(4, "call "+line+" --as user0 --url "+url+pinFlags), want)
		}
		p := u.startProxy("--url " + url + pinFlags)
		p.send("POST", "/app/keyed", "").Refused(503, "NotPinned", want).HasHeader(outcome, "not-run")
		p.send("GET", "/_proxy/ready", "").Must(503)

		both := []string{url, node.URL}
		u.startProxy("--url "+strings.Join(both, ",")+pinFlags).send("POST", "/app/keyed", "").Must(200)
		checker := fixture.Must(attested.ReadPin(u.path("pin.json"), attested.Policy{Allow: []string{"virtual"}}))(t)
		c := fixture.Must(client.Settings{Demand: checker.CheckNode}.ConnectTrusting(
			both, checker.Certificates(),
			client.Certificate(u.path("user0_cert.pem"), u.path("user0_privk.pem"))))(t)
		fixture.Check(t, checker.CheckService(t.Context(), c))
		fixture.Must(c.Submit(t.Context(), "POST", "/app/keyed", nil))(t)
		c.Close()
		fixture.Equal(t, asked.Load() >= 6, true, asked.Load())
		fixture.Equal(t, leaked.Load(), 0)
	}
	u.run(4, "call /app/count --as user0 --pin pin.json --url "+node.URL) // virtual is not allowed
}

var reviewCommand = regexp.MustCompile("`(concordat attest verify [^`]+)`")

// acceptChange does what the error of a refused request says.
func (u *user) acceptChange(p *proxy, appFolder string) {
	u.t.Helper()
	p.awaitReadiness(503)
	refusal := p.send("POST", "/app/keyed", "").Refused(503, "NotPinned").HasHeader(outcome, "not-run")
	line := reviewCommand.FindStringSubmatch(refusal.Body)[1]
	u.run(0, strings.Replace(line, "FOLDER", appFolder+" --ccf", 1))
	fixture.Check(u.t, os.Rename(u.path("pin.json.new"), u.path("pin.json")))
	p.awaitReadiness(200)
}

func TestAnUpgradeAndANewAppWaitForANewPin(t *testing.T) {
	app, newApp := writeApp(t, ""), writeApp(t, "// the second version")
	s := startMixed(t, app, service.ReleasedBinary(t), service.Binary(t))
	u, old := newUser(t, s), s.Leader()
	u.run(0, "attest verify "+old.URL+" --ccf --app "+app+pinFlags)
	p := u.startProxy("--url " + old.URL + pinFlags)
	p.send("POST", "/app/full/1", "").Must(200).HasHeader(verified, "proof")

	// The pinned node would pass requests, or what they write, on to the new one.
	s.Join()
	u.run(4, "call /app/keyed -d 1 --as user0 --url "+old.URL+pinFlags)
	u.acceptChange(p, "")
	fixture.Contains(t, p.log.String(), "the service is not ready", "concordat attest verify")
	s.Replace(old)
	s.Kill(old)
	p.send("POST", "/app/full/1", "").Must(200).IsJSON(`{"n":2}`)

	deploy(t, s, newApp)
	u.run(4, "call /app/keyed -d 1 --as user0 --url "+s.Leader().URL+pinFlags)
	u.acceptChange(p, newApp)
	p.send("POST", "/app/full/1", "").Must(200).IsJSON(`{"n":3}`)
}
