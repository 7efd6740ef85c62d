//go:build integration

// Package logging sends the same requests to the logging application in Go (tests/apps/gologging)
// and to the one in JavaScript (js-apps/logging), on real services of one node and of three, and
// expects the same responses. Where they differ, the list of requests says how, and why.
package logging

import (
	"crypto/tls"
	"net/http"
	"os"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/app"
	"concordat/tests/apps/gologging"
	"concordat/tests/e2e/apicheck"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// nativeEnv is the variable that makes a process run the application in Go.
const nativeEnv = "IN_GO"

func TestMain(m *testing.M) {
	service.Main(m, func() {
		if os.Getenv(nativeEnv) != "" {
			app.Main("logging", gologging.Build)
		}
	})
}

type language string

const (
	inGo         language = "Go"
	inJavaScript language = "JavaScript"
)

// redirecting is the second interface of every node.
const redirecting = "redirecting"

type testService struct {
	*service.Service
	in     language
	people map[string]*person
	conns  map[string]*http.Client
	api    *apicheck.Checker // compares every response with the documents
	seen   map[string]string // transactions by the names of their requests
}

// person is a client certificate.
type person struct {
	id   string
	cert []byte
	key  *keys.PrivateKey
}

func startService(t *testing.T, in language, nodes int) *testService {
	t.Helper()
	o := service.Options{Nodes: nodes, Users: 2, Adjust: func(_ int, config map[string]any) {
		service.Interfaces(config)[redirecting] = service.Redirecting()
	}}
	if in == inJavaScript {
		o.App = service.Logging
		t.Setenv(nativeEnv, "")
	} else {
		t.Setenv(nativeEnv, "yes")
	}
	s := &testService{
		Service: service.Start(t, o), in: in, people: map[string]*person{},
		conns: map[string]*http.Client{}, seen: map[string]string{},
	}
	for _, name := range []string{"user0", "user1", "member0"} {
		p := &person{cert: s.Read(name + "_cert.pem")}
		text := s.Read(name + "_privk.pem")
		p.key = fixture.Must(keys.ParsePrivateKeyPEM(text))(t)
		p.id = keys.CertID(fixture.Must(tls.X509KeyPair(p.cert, text))(t).Certificate[0])
		s.people[name] = p
	}
	s.api = apicheck.New(s.HTTP(""), s.Nodes()[0].URL)
	s.Pass(trustActions(s.people["user0"].id)...)
	return s
}
