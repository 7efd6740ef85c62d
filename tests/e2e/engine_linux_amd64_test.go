package e2e

import (
	"fmt"
	"net/http"
	"os"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

func TestTheHarnessRefusesAProgramWithAnotherEngine(t *testing.T) {
	tests := service.Command(t, "-test.run=^$")
	tests.Env = append(os.Environ(), "TEST_ENGINE=other")
	out, err := tests.CombinedOutput()
	fixture.Fails(t, err, "exit status 1")
	fixture.Contains(t, out, "this stage tests the other one")
}

func TestTheHarnessRefusesANodeThatReportsThePlainEngine(t *testing.T) {
	t.Setenv("TEST_ENGINE", "rewritten")
	authority := pki.Authority(t, "service")
	check := func(report string) error {
		node := pki.Host(t, "127.0.0.1", authority).Serve(t,
			func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, report) })
		c := fixture.Must(client.New(client.Options{URL: node.URL, ServiceCert: authority.PEM}))(t)
		defer c.Close()
		return service.CheckEngine(t.Context(), c)
	}
	fixture.NoError(t, check(`{}`))
	fixture.Fails(t, check(`{"unconfined_engine": true}`), "has the plain JavaScript engine")
	fixture.Fails(t, check(``), "does not report")
}
