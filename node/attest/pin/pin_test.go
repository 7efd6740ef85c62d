package pin_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/attest/pin"
	"concordat/node/attest/snp"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/simdevice"
)

// verifier is that of Example.
var verifier = attest.Registry{attest.FormatSNP: &snp.Verifier{Now: time.Now}}

// fakeNode is a server with a service's certificate, and evidence of a machine.
type fakeNode struct {
	*httptest.Server
	service  []byte
	id       string
	requests atomic.Int32 // requests for anything except evidence
}

// startNode serves evidence about bound, which is the node's own key in a correct node.
func startNode(t *testing.T, m *simdevice.Machine, bound func(own []byte) []byte) *fakeNode {
	t.Helper()
	own, valid := pki.Key(t), keys.ValidForDays(time.Now().Add(-time.Hour), 2)
	service := pki.Service(t, valid)
	n := &fakeNode{id: own.ID(), service: service.PEM}
	var data [64]byte
	binding := attest.BindKey(bound(own.SPKI()))
	copy(data[:], binding[:])
	report := fixture.Must(m.Report(data))(t)
	n.Server = service.Endorse(t, own, valid).Serve(t,
		func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/node/quotes/self" {
				n.requests.Add(1)
				return
			}
			_ = json.NewEncoder(w).Encode(map[string]any{
				"format": attest.FormatSNP, "node_id": n.id, "raw": report,
				"endorsements": m.Endorsements().PEM(),
			})
		})
	return n
}

func ownKey(own []byte) []byte { return own }

// sendPinned sends two requests under a pin.
func (n *fakeNode) sendPinned(t *testing.T, p *pin.Pin, v attest.Verifier) error {
	t.Helper()
	c := fixture.Must(client.New(client.Options{URL: n.URL, ServiceCert: n.service,
		Demand: p.Demand(v)}))(t)
	defer c.Close()
	for range 2 {
		if _, err := c.Do(context.Background(), http.MethodPost, "/app/secret", nil,
			[]byte("for good code only")); err != nil {
			return err
		}
	}
	return nil
}

func TestNothingIsSentToANodeThatIsNotWhatWasPinned(t *testing.T) {
	good, bad := simdevice.New(t, "good code"), simdevice.New(t, "other code")
	v := attest.Registry{attest.FormatSNP: &snp.Verifier{Now: time.Now, Roots: good.Roots()}}
	n := startNode(t, good, ownKey)
	var seen *attest.Claims
	c := fixture.Must(client.New(client.Options{URL: n.URL, ServiceCert: n.service,
		Demand: func(e *client.Evidence) (err error) {
			seen, err = pin.Verify(v, e)
			return err
		}}))(t)
	fixture.Must(c.Do(t.Context(), http.MethodGet, "/", nil, nil))(t)
	c.Close()
	p := &pin.Pin{Service: string(n.service)}
	fixture.Check(t, errors.Join(p.Add(seen), p.Add(seen)))
	text := fixture.Encode(t, p)
	p = fixture.Must(pin.Parse(text))(t)
	fixture.Equal(t, len(p.Code), 1)
	n.requests.Store(0)
	if err := n.sendPinned(t, p, v); err != nil || n.requests.Load() != 2 {
		t.Errorf("the pinned node: %v, asked %d times", err, n.requests.Load())
	}
	for name, c := range map[string]struct {
		n    *fakeNode
		v    attest.Verifier
		want string
	}{
		"other code":               {startNode(t, bad, ownKey), v, "does not match the pin"},
		"evidence of another node": {startNode(t, good, func([]byte) []byte { return []byte("stolen") }), v, "another node's key"},
		"a root that is not AMD's": {
			n, attest.Registry{attest.FormatSNP: &snp.Verifier{Now: time.Now}}, "AMD's root",
		},
		"a platform nobody believes in": {n, attest.Registry{}, "not accepted"},
	} {
		c.n.requests.Store(0)
		err := c.n.sendPinned(t, p, c.v)
		if !errors.Is(err, client.ErrEvidence) || !strings.Contains(err.Error(), c.want) ||
			c.n.requests.Load() != 0 {
			t.Errorf("%s: %v, asked %d times", name, err, c.n.requests.Load())
		}
	}
}

func TestVersionsMayOnlyRise(t *testing.T) {
	claims := func(version string) *attest.Claims {
		return &attest.Claims{
			Format: attest.FormatSNP, Measurement: "aa",
			TCB: &attest.TCBClaims{CPUID: "00a00f11", Version: version},
		}
	}
	p := &pin.Pin{}
	fixture.Check(t, p.Add(claims("db18000000000004")))
	for version, ok := range map[string]bool{
		"db18000000000004": true, "dc18000000000004": true, "db18000000000003": false,
		"da19000000000005": false, "db18": false, "x": false, "": false,
	} {
		if err := p.Allows(claims(version)); ok != (err == nil) {
			t.Errorf("%q: %v", version, err)
		}
	}
	updated := claims("db18000000000004")
	updated.TCB.Launch = "d518000000000004"
	fixture.Fails(t, p.Allows(updated), pin.ErrOther, "launched under older firmware")
	debug := claims("db18000000000004")
	debug.Debug = true
	if p.Allows(debug) == nil {
		t.Error("a debug build of the pinned code is let in")
	}
}

// A measurement that is the same for every kernel cannot be pinned.
func TestUnmeasuredKernelCannotBePinned(t *testing.T) {
	c := &attest.Claims{
		Format: attest.FormatTDX, Measurement: "aa",
		Machine: &attest.MachineClaims{RTMR: [4]string{"ab", "00", "ab", "ab"}},
	}
	p := &pin.Pin{Code: []pin.Code{pin.Of(c)}}
	fixture.Fails(t, p.Allows(c), "kernel", "it is allowed")
	if err := p.Add(c); err == nil || len(p.Code) != 1 {
		t.Errorf("it is pinned: %+v, %v", p, err)
	}
	c.Machine.RTMR[1] = "ab"
	fixture.NoError(t, p.Allows(c))
}

func TestPinsAreReadStrictly(t *testing.T) {
	for _, text := range []string{``, `{}`, `[]`, `{"service_certificate":"x","code":[{}]}`} {
		if p, err := pin.Parse([]byte(text)); err == nil {
			t.Errorf("%s: %+v", text, p)
		}
	}
}
