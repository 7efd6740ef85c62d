package client_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// renewal is a client whose files change, and a node that notes the name of each caller.
type renewal struct {
	t                 *testing.T
	client            *client.Client
	certFile, keyFile string
	// respond is set between calls. It returns a status, or 0 to break the connection.
	respond func(name string) int
	callers chan string
}

func startRenewal(t *testing.T) *renewal {
	dir := t.TempDir()
	r := &renewal{t: t, certFile: dir + "/cert", keyFile: dir + "/key"}
	r.callers = make(chan string, 99)
	serve := func(w http.ResponseWriter, q *http.Request) {
		name := q.TLS.PeerCertificates[0].Subject.CommonName
		fixture.Equal(t, string(fixture.Must(io.ReadAll(q.Body))(t)), "body")
		status := r.respond(name)
		r.callers <- name
		switch status {
		case 0:
			panic(http.ErrAbortHandler)
		case http.StatusUnauthorized:
			w.Header().Set("x-concordat-executed", "no")
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error":{"code":"C","message":"of %s"}}`, name)
	}
	node := httptest.NewUnstartedServer(http.HandlerFunc(serve))
	node.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	node.StartTLS()
	t.Cleanup(node.Close)
	r.renew("first")
	trusted := fixture.Save(t, "ca.pem", keys.CertPEM(node.Certificate().Raw))
	r.client = fixture.Must(client.Settings{OnError: func(error) {}}.Connect([]string{node.URL},
		trusted, client.Certificate(r.certFile, r.keyFile)))(t)
	t.Cleanup(r.client.Close)
	return r
}

func (r *renewal) replace(file string, content []byte) {
	fixture.Write(r.t, file+".next", content)
	fixture.Check(r.t, os.Rename(file+".next", file))
}

func (r *renewal) renew(name string) {
	id := pki.Client(r.t, name, nil)
	r.replace(r.certFile, id.PEM)
	r.replace(r.keyFile, fixture.Must(id.Key.PEM())(r.t))
}

// submit makes a call, and compares the certificates of its attempts.
func (r *renewal) submit(want string, respond func(name string) int) error {
	r.t.Helper()
	r.respond = respond
	_, err := r.client.Submit(r.t.Context(), "POST", "/app/a", "body")
	var names []string
	for len(r.callers) > 0 {
		names = append(names, <-r.callers)
	}
	fixture.Equal(r.t, strings.Join(names, " "), want)
	return err
}

func admitting(admitted string) func(string) int {
	return func(name string) int {
		if name == admitted {
			return http.StatusOK
		}
		return http.StatusUnauthorized
	}
}

func TestAClientFollowsItsFiles(t *testing.T) {
	r := startRenewal(t)
	r.replace(r.certFile, pki.Client(t, "keyless", nil).PEM)
	fixture.Check(t, r.submit("first", admitting("first")))
	r.renew("second")
	fixture.Check(t, r.submit("second first", admitting("first")), "the vote is missing")
	fixture.Fails(t, r.submit("second first", admitting("")), "of second")
	fixture.Check(t, r.submit("second", admitting("second")))
	fixture.Fails(t, r.submit("second", admitting("first")), client.ErrRefused)
	fixture.Check(t, r.submit("second third", func(name string) int {
		r.renew("third")
		return admitting("third")(name)
	}))
}

func TestAWriteInDoubtKeepsItsCertificate(t *testing.T) {
	r, statuses := startRenewal(t), make(chan int, 3)
	statuses <- 0
	statuses <- http.StatusUnauthorized
	statuses <- http.StatusOK
	err := r.submit("first first", func(string) int {
		r.renew("second")
		return <-statuses
	})
	fixture.Equal(t, errors.Is(err, client.ErrUnknown), true, err)
}

func TestNoCertificateOfAFileIsSkipped(t *testing.T) {
	id, other := pki.Client(t, "a", nil), pki.CA(t, "b", nil)
	for _, damaged := range [][]byte{other.PEM[:99], other.PEM[1:]} {
		text := append(id.PEM[:len(id.PEM):len(id.PEM)], damaged...)
		_, err := client.New(client.Options{URL: "https://127.0.0.1:1", ServiceCert: text})
		fixture.Fails(t, err, keys.ErrPEM)
		_, err = client.Identity(text, fixture.Must(id.Key.PEM())(t))
		fixture.Fails(t, err, keys.ErrPEM)
	}
}
