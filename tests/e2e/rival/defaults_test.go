//go:build integration

package rival

import (
	"crypto/tls"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/cluster"
	"concordat/node/host/budget"
	"concordat/node/host/config"
	"concordat/node/serve/endpoints"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/http/frontend"
	"concordat/node/tools/operate/health"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

// publicRoutes are all that answer a stranger, beside commonRoutes below each prefix.
var publicRoutes = []string{
	"GET /node/ready/app", "GET /node/ready/gov", "GET /node/state", "GET /node/version",
	"GET /node/primary", "HEAD /node/primary", "GET /node/backup", "GET /node/boot",
	"GET /node/config", "POST /node/join",
	"GET /node/network", "GET /node/network/nodes", "GET /node/network/nodes/{node_id}",
	"GET /node/network/nodes/self", "GET /node/network/nodes/primary",
	"GET /node/self_signed_certificate", "GET /node/app",
	"GET /node/quotes", "GET /node/quotes/self", "GET /node/attestations", "GET /node/attestations/self",
	"GET /node/service/previous_identity", "GET /node/service/anchors", "GET /node/service/edge",
	"POST /gov/service/authorities/{name}:revoke",
}

var commonRoutes = []string{"/commit", "/tx", "/receipt", "/receipt/cose"}

// listRoutes asks the node's own code, since its OpenAPI documents hide some.
func listRoutes(t *testing.T) []string {
	set := fixture.Must(endpoints.New(endpoints.Config{
		Frontend: frontend.Config{Budget: budget.New(budget.NewPlan(1<<30, 1<<30))},
		Files:    &operator.FileStore{}, Settings: new(config.Default()),
		Cluster: &cluster.Cluster{}, Now: time.Now, Log: fixture.Quiet,
	}))(t)
	t.Cleanup(set.Close)
	routes := []string{"GET /node/boot"} // the node adds it
	for _, name := range []string{"node", "gov", "app"} {
		actor, _ := set.Actor(name)
		for _, e := range actor.Endpoints {
			routes = append(routes, e.Verb+" /"+name+e.Path)
		}
	}
	return routes
}

func speaksTLS12(t *testing.T, o *orgs.Org) bool {
	c := service.HTTP(t, fixture.File(t, o.Path("ca_cert.pem")), nil,
		func(to *http.Transport) { to.TLSClientConfig.MaxVersion = tls.VersionTLS12 })
	request := fixture.Must(http.NewRequestWithContext(t.Context(), "GET",
		"https://"+o.Address+"/node/version", nil))(t)
	response, err := c.Do(request)
	if err != nil {
		fixture.Contains(t, err.Error(), "protocol version")
		return false
	}
	return response.Body.Close() == nil
}

func TestAServiceWithoutFlagsIsSafe(t *testing.T) {
	routes := listRoutes(t)
	bob := orgs.Found(t, orgs.WithUp())[1]
	want := slices.Clone(publicRoutes)
	for _, prefix := range []string{"node", "gov", "app"} {
		for _, path := range commonRoutes {
			want = append(want, "GET /"+prefix+path)
		}
	}
	stranger := pki.Client(t, "stranger", nil).TLS()
	for _, identity := range [][]tls.Certificate{nil, {stranger}} {
		c := service.HTTP(t, fixture.File(t, bob.Path("ca_cert.pem")), identity)
		var answered []string
		for _, route := range routes {
			method, path, _ := strings.Cut(route, " ")
			path = regexp.MustCompile(`\{.*?\}`).ReplaceAllString(path, strings.Repeat("a", 64))
			r := service.Send(t, c, method, "https://"+bob.Address+path+"?api-version=2024-07-01", nil, "")
			isOff := r.Status == http.StatusNotFound && r.Body == "" // this interface lacks it
			if r.Status != http.StatusUnauthorized && !isOff {
				answered = append(answered, route)
				if !slices.Contains(want, route) {
					t.Errorf("%s gives a stranger %d %.200s", route, r.Status, r.Body)
				}
			}
		}
		for _, route := range want {
			fixture.Equal(t, slices.Contains(answered, route), true, route)
		}
	}
	fixture.Equal(t, speaksTLS12(t, bob), false)

	var doctor struct{ Checklist []health.Check }
	bob.Run("concordat doctor --output json").Exits(0).Decode(&doctor)
	checked := 0
	for _, c := range doctor.Checklist {
		if c.Row == "features" || c.Row == "rules" {
			fixture.Equal(t, c.Verdict != health.Missed, true, c)
			checked++
		}
	}
	fixture.Equal(t, checked >= 3, true, doctor)
}

func TestOneFlagFoundsAServiceLikeCCF(t *testing.T) {
	list := orgs.New(t, "alice", "bob")
	alice, bob := list[0], list[1]
	alice.Run("concordat init member alice --post-quantum=false").Exits(0)
	bob.Run("concordat init member bob").Exits(0)
	found := "concordat init service alice.card ../bob/bob.card --threshold 2 --address " + alice.Address
	alice.Run(found).Exits(4).PrintsStderr("the card of alice has an RSA recovery key")
	alice.Run(found + " --ccf").Exits(0)
	alice.StartUp()
	bob.Run("concordat join ../alice/service.invitation --yes --address "+bob.Address).Exits(0).
		PrintsStderr("CCF's, in place of the safe defaults", "ANYBODY can read")
	bob.StartUp()
	bob.Node.WaitOutput("Clients trust ca_cert.pem")

	c := service.HTTP(t, fixture.File(t, bob.Path("ca_cert.pem")), nil)
	for _, path := range []string{"/gov/service/members?api-version=2024-07-01", "/node/metrics"} {
		service.Send(t, c, "GET", "https://"+bob.Address+path, nil, "").Must(200)
	}
	fixture.Equal(t, speaksTLS12(t, bob), true)
}

// Nothing here starts a node or connects to one.
func TestBeyondLoopbackTheVirtualPlatformMustBeNamed(t *testing.T) {
	list := orgs.New(t, "alice", "bob")
	alice, bob := list[0], list[1]
	for _, o := range list {
		o.Run("concordat init member " + o.Name).Exits(0)
	}
	const found = "concordat init service alice.card ../bob/bob.card --threshold 2 "
	for _, reachable := range []string{
		"--address alice.invalid:8000", "--address 127.0.0.1:8000 --bind 0.0.0.0:8000",
		"--address 127.0.0.1:8000 --peer-address 192.0.2.1:9000",
	} {
		alice.Run(found + reachable).Exits(2).PrintsStderr("--platform virtual")
	}
	alice.Run(found + "--address " + alice.Address).Exits(0)
	bob.Run("concordat join ../alice/service.invitation --yes --address bob.invalid:8000").
		Exits(4).PrintsStderr("--allow virtual")
}

func TestADangerStopsEachWayToAYes(t *testing.T) {
	list := orgs.Found(t, orgs.WithUp())
	alice, bob := list[0], list[1]
	alice.Run("concordat app new notes").Exits(0)
	plain := alice.Run("concordat app deploy notes --dry-run").Exits(0)
	for _, alarm := range []string{"WeakApp", "not those that the code declares"} {
		fixture.Equal(t, strings.Contains(plain.Out+plain.Errs, alarm), false, plain)
	}
	for _, top := range []string{"", `"confidential": true,`} { // the same rows, in another order
		same := service.WriteApp(t, `{`+top+`"endpoints": {"/a": {"post": {"js_module": "m.js",
			"js_function": "f", "mode": "readwrite", "authn_policies": ["user_cert"]}}}}`,
			"export const f = () => ({});")
		id := alice.Run("concordat app deploy --vote --output id " + same).Exits(0).Out
		bob.Run("concordat gov vote --url https://" + alice.Address + " " + id).Exits(0).Prints("Accepted")
	}
	alice.Run("concordat keygen --name dave").Exits(0)
	const app = `{"endpoints": {"/a": {"post": {"js_module": "m.js", "js_function": "f",
		"mode": "readwrite", "authn_policies": ["user_cert"]}}}, "confidential": false}`
	weak := service.WriteApp(t, app, "export const f = () => ({});")
	for line, danger := range map[string]string{
		"gov new set_reader --name dave --cert dave_cert.pem": "ReaderAdded",
		"gov new remove_closed_service":                       "StrangersRead",
		"gov new set_recovery_threshold --threshold 1":        "ThresholdLowered,DecryptsAlone",
		"app deploy " + weak:                                  "LessConfidential,WeakApp",
	} {
		before := alice.Run("concordat gov show --output json").Exits(0).Out
		alice.Run("concordat " + line + " --vote").Exits(4).PrintsStderr("--accept " + danger)
		fixture.Equal(t, alice.Run("concordat gov show --output json").Out, before)

		id := strings.TrimSpace(alice.Run("concordat " + line + " --output id").Exits(0).Out)
		service.Wait(t, "Bob's node has the proposal", func() bool {
			return bob.Run("concordat gov show "+id).Code == 0
		})
		for _, flags := range []string{"", " --accept Other", " --prepare request"} {
			bob.Run("concordat gov vote " + id + flags).Fails().PrintsStderr(danger)
		}
		bob.Run("concordat gov vote " + id + " --accept " + danger).Exits(0).Prints("1 ballot")
		alice.Run("concordat gov withdraw " + id).Exits(0)
	}
}
