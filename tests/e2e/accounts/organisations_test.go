//go:build integration

package accounts

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"concordat/ledger/answer"
	"concordat/ledger/proof"
	"concordat/node/app"
	"concordat/node/client"
	"concordat/node/tools/develop/appfolder"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

const (
	orgMetadata = `{"endpoints": {
		"/js/org/pay": {"post": {"js_module": "m.js", "js_function": "pay", "mode": "readwrite",
			"authn_policies": ["org_cert"], "provable": true}},
		"/js/org/later": {"post": {"js_module": "m.js", "js_function": "later", "mode": "readwrite",
			"authn_policies": ["scheduler", {"all_of": ["org_cert", "any_cert"]}]}},
		"/js/org/events": {"get": {"js_module": "m.js", "js_function": "admit", "mode": "readonly",
			"authn_policies": ["org_cert"], "serve_events": "organisation", "provable": true}}}}`
	orgModule = `
	export const admit = async ({ caller }) => (caller.subject === "CN=guest" ? { statusCode: 403 } : {});
	export function pay({ caller: { organisation, subject, account }, body }) {
		for (const value of body.json()) concordat.events.emit("org:north", value);
		return { body: { organisation, subject, account } };
	}
	export function later({ caller, body }) {
		if (caller.policy === "scheduler") concordat.events.emit("org:" + body.json(), "job");
		else concordat.schedule(0, "/js/org/later", caller.organisation);
		return {};
	}`
)

func addOrganisationEndpoints(a *app.App, other app.Policy) {
	a.Handle("POST", "/go/org/pay", func(c *app.Ctx) error {
		var values []json.RawMessage
		if err := json.Unmarshal(c.Body(), &values); err != nil {
			return err
		}
		for _, value := range values {
			if err := c.Emit(app.OrganisationAccount("north"), value, time.Hour); err != nil {
				return err
			}
		}
		who := c.Caller()
		return c.JSON(map[string]string{
			"organisation": who.Organisation, "subject": who.Subject, "account": who.Account,
		})
	}, app.Auth(app.OrgCert), app.Provable())
	a.ServeOrganisationEvents("/go/org/events", app.Auth(app.OrgCert, other), app.Provable())
}

// bank is an organisation whose clients send the certificate of an intermediate issuer.
type bank struct {
	s            *service.Service
	root, issuer *pki.Identity
}

func newBank(s *service.Service, name string, changes ...pki.Change) bank {
	root := pki.CA(s, name+" root", nil, changes...)
	pass(s, "set_organisation_authority", service.Args{"name": name, "certs": string(root.PEM)})
	return bank{s, root, pki.CA(s, "issuer", root)}
}

// connect returns a caller who keeps its connections open.
func (b bank) connect(id *pki.Identity) caller {
	chain := tls.Certificate{Certificate: pki.Chain(id, b.issuer), PrivateKey: id.Key.ECDSA()}
	return caller{t: b.s.TB, header: http.Header{}, client: service.HTTP(b.s, b.s.Cert(),
		[]tls.Certificate{chain}, func(t *http.Transport) { t.ForceAttemptHTTP2 = true })}
}

func (b bank) newCaller(name string) caller { return b.connect(pki.Client(b.s, name, b.issuer)) }

func (c caller) askForProof(method, url, body string) *service.Reply {
	c.t.Helper()
	header := c.with("x-concordat-wait", answer.Wait+";timeout=60s").header
	return service.Send(c.t, c.client, method, url, header, body)
}

func (c caller) prove(method, url, body string, trusted []byte) *client.Verified {
	c.t.Helper()
	r := c.askForProof(method, url, body).Must(200)
	part := func(header string) []byte {
		return fixture.Must(base64.RawURLEncoding.DecodeString(r.Header.Get(header)))(c.t)
	}
	p := proof.New(part(answer.Header), []byte(body), []byte(r.Body), part("x-concordat-receipt"))
	return fixture.Must(client.Verify(p.Marshal(), trusted, client.Expect{}))(c.t)
}

func (c caller) proveEvent(url, cursor string, trusted []byte) *client.Verified {
	c.t.Helper()
	return c.prove("GET", url+"?event="+cursor, "", trusted)
}

// All requests go to a backup, which forwards writes and proofs with their chains.
func TestOrganisations(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 2, App: service.WriteApp(t, orgMetadata, orgModule), Bare: true,
		ElectionTimeout: 5 * time.Second, // an election would end the open connections
		Adjust: func(_ int, config map[string]any) {
			service.Interfaces(config)["two"] = map[string]any{
				"bind_address": "127.0.0.1:0", "app_protocol": "HTTP2",
			}
		},
	})
	north, south := newBank(s, "north"), newBank(s, "south", pki.Until(time.Now().AddDate(0, 0, 9)))
	run := func(name string, test func(s *service.Service, north, south bank)) {
		t.Run(name, func(t *testing.T) {
			north.s, south.s = s.On(t), s.On(t)
			test(north.s, north, south)
		})
	}
	run("proofs", testBothPartiesGetProofs)
	run("expiry", testARootsExpiryWarns)
	run("alternative names", testAlternativeNames)
	run("holds", testAHoldIsReleased)
	run("revocation", testRevocation)
	t.Run("renewal", func(t *testing.T) { testRenewalUnderLoad(s.On(t)) })
}

func deploy(s *service.Service, dir string) {
	app := fixture.Must(new(appfolder.Reader).Read(s.Context(), dir))(s)
	pass(s, "set_js_app", service.Args{"bundle": app})
}

func testBothPartiesGetProofs(s *service.Service, north, south bank) {
	url, payer, clerk := s.Backups()[0].URL, south.newCaller("pay"), north.newCaller("clerk")
	payer.expectPage(url + "/js/org/events") // so the backup has both authorities
	north.newCaller("guest").get(url + "/js/org/events").Must(403)
	open := north.newCaller("server").stream(url + "/js/org/events")
	var paid *client.Verified
	var cursor string
	for _, language := range languages {
		events := url + language + "/org/events"
		paid = payer.prove("POST", url+language+"/org/pay", "[7,7]", s.Cert())
		who := paid.Claims.Caller[0]
		fixture.Equal(s, who.Organisation+" "+who.Subject, "south CN=pay")
		fixture.Contains(s, paid.Response, `"organisation":"south"`, `"subject":"CN=pay"`, who.Account)
		fixture.Equal(s, time.Since(time.UnixMilli(paid.Claims.Time)).Abs() < time.Hour, true)
		clerk.expectPage(events+"?after="+cursor, "7", "7")
		for index := range uint64(2) {
			cursor = open.expect("7")
			got := clerk.proveEvent(events, cursor, s.Cert())
			fixture.Equal(s, *got.Claims.Event, answer.Event{To: "org:north", TxID: paid.TxID, Index: index})
			fixture.Equal(s, got.Claims.App, paid.Claims.App)
			fixture.Equal(s, got.Claims.Time, paid.Claims.Time)
			fixture.Equal(s, string(got.Response), "7")
		}
		payer.expectPage(events)
		payer.askForProof("GET", events+"?event="+cursor, "").Refused(410, "EventCursorLost")
		clerk.askForProof("GET", events, "").Refused(400, "NotProvable", "?event=")
		clerk.get(events+"?event=1").Refused(400, "InvalidQueryParameterValue")
		clerk.get(events+"?event="+cursor).Text("7").HasHeader(answer.UnprovenHeader, "not-requested")
	}

	clerk.post(url+"/js/org/later", "").Must(200)
	cursor = open.expect(`"job"`)
	deploy(s, service.WriteApp(s, orgMetadata, orgModule+"// the next version"))
	ofJob := clerk.proveEvent(url+"/js/org/events", cursor, s.Cert())
	fixture.Equal(s, ofJob.Claims.App, paid.Claims.App, "the app that emitted it")
	next := payer.prove("POST", url+"/js/org/pay", "[]", s.Cert())
	fixture.Equal(s, next.Claims.App != paid.Claims.App, true)
}

func testARootsExpiryWarns(s *service.Service, _, _ bank) {
	url := s.Leader().URL
	known(s, "").get(url+"/gov/service/authorities").Must(200).Contains(`"south"`, "BEGIN CERTIFICATE")
	service.RetryUntil(s, "the primary warns", func() error {
		var expiry struct{ Warnings []struct{ Name string } }
		s.Get(s.Leader(), "/node/network/expiry", &expiry)
		for _, w := range expiry.Warnings {
			if w.Name == "south" {
				return nil
			}
		}
		return fmt.Errorf("only of %v", expiry)
	})
	_, output := service.Run(s, "status", "--url", url, "--service-cert", s.File("service_cert.pem"))
	fixture.Contains(s, output, `"south root"`, "set_organisation_authority")
}

func testRevocation(s *service.Service, north, south bank) {
	backup := s.Backups()[0]
	revoke := func(name string, list []byte) *service.Reply {
		return sendList(s, backup.URL, name, list)
	}
	for _, url := range []string{backup.URL, "https://" + service.Addresses(s, backup.Dir)["two"]} {
		id := pki.Client(s, "pay", south.issuer)
		stolen := south.connect(id)
		open := stolen.stream(url + "/js/org/events")
		list := append(south.issuer.Revoke(s, id), south.issuer.PEM...)
		revoke("south", append(north.issuer.Revoke(s, id), north.issuer.PEM...)).
			Refused(401, "InvalidAuthenticationInfo", "organisation north")
		revoke("east", list).Refused(404, "ResourceNotFound")
		stolen.post(url+"/js/org/pay", "[]").Must(200)

		revoke("south", list).Must(200).IsJSON(`{"revoked":1}`)
		stolen.post(url+"/js/org/pay", "[]").Must(401).Contains("is revoked")
		stolen.get(url + "/go/org/events").Must(401).Contains("is revoked")
		open.expectEnd(401)
		revoke("south", list).Refused(409, "AlreadyRevoked")
	}
	open := south.newCaller("pay").stream(backup.URL + "/go/org/events")
	pass(s, "remove_organisation_authority", service.Args{"name": "south"})
	open.expectEnd(401)
}
