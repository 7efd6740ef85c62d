package client

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// A client that has any certificate of the service's key accepts nodes endorsed under another one.
// If a certificate is not valid now, the error says what to do, and members can still renew it.
func TestRenewedCertificates(t *testing.T) {
	now := time.Now()
	key, node := pki.Key(t), pki.Key(t)
	cert := func(key *keys.PrivateKey, from time.Time) []byte {
		return fixture.Must(keys.ServiceCert(rand.Reader, key, "CN=CCF Service",
			keys.ValidForDays(from, 2)))(t)
	}
	founded, renewed, ended := cert(key, now.Add(-time.Hour)), cert(key, now),
		cert(key, now.Add(-72*time.Hour))
	endorsed := func(under []byte, from time.Time) *pki.Identity {
		service := pki.Identity{Issuer: keys.Issuer{Key: key, Cert: pki.Parse(t, under)}}
		return service.Endorse(t, node, keys.ValidForDays(from, 1))
	}
	const outOfTime = "get the newest certificate of the service from its operators"
	for _, tt := range []struct {
		what  string
		knows []byte
		shown *pki.Identity
		want  string
	}{
		{"both of the founding", founded, endorsed(founded, now), ""},
		{"the service was renewed", renewed, endorsed(founded, now), ""},
		{"the service and the node were renewed, the client knows the old", founded, endorsed(renewed, now), ""},
		{"the service's ended", ended, endorsed(renewed, now), outOfTime},
		{"the node's ended", renewed, endorsed(founded, now.Add(-48*time.Hour)), outOfTime},
		{"the node's is of tomorrow", renewed, endorsed(founded, now.Add(24*time.Hour)), outOfTime},
		{"another service", cert(pki.Key(t), now), endorsed(founded, now), "does not belong to the service"},
	} {
		server := tt.shown.Serve(t, respond(http.StatusNoContent, ""))
		err := get(t, Options{URL: server.URL, ServiceCert: tt.knows})
		fixture.FailsOrNoError(t, err, tt.want, tt.what)
		// A member who renews certificates checks everything but the time.
		err = get(t, Options{URL: server.URL, ServiceCert: tt.knows, Expired: true})
		if ours := tt.what != "another service"; ours != (err == nil) ||
			!ours && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s, to renew it: %v", tt.what, err)
		}
		err = get(t, Options{
			URL:         strings.Replace(server.URL, "127.0.0.1", "localhost", 1),
			ServiceCert: tt.knows, Expired: true,
		})
		fixture.Fails(t, err, "subject_alt_names", tt.what, "to renew it by another name")
	}
	fixture.Equal(t, certErrorHint(errors.New("no route")), "", "another failure")
	if got := certErrorHint(x509.HostnameError{
		Certificate: &x509.Certificate{}, Host: "x",
	}); !strings.Contains(got, "subject_alt_names") {
		t.Errorf("another name: %q", got)
	}
}

// get sends one request, and returns its error.
func get(t *testing.T, o Options) error {
	t.Helper()
	c, err := New(o)
	fixture.Check(t, err)
	defer c.Close()
	_, err = c.Do(t.Context(), http.MethodGet, "/node/state", nil, nil)
	return err
}
