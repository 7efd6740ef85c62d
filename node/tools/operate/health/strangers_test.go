package health

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestAnOpenServiceOnHardwareIsAdvisedToClose(t *testing.T) {
	for answer, want := range map[string]bool{
		`{"closed":false,"sgx":{"measurements":["a"]}}`: true,
		`{"closed":true,"sgx":{"measurements":["a"]}}`:  false,
		`{"closed":false,"virtual":{"hostData":["a"]}}`: false,
	} {
		id := pki.Host(t, "127.0.0.1", nil)
		node := id.Serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, answer) })
		c := fixture.Must(client.New(client.Options{URL: node.URL, ServiceCert: id.PEM}))(t)
		f := &Facts{}
		f.fetchUpgrade(t.Context(), c)
		f.fetchClosed(t.Context(), c)
		c.Close()
		advice := Summarize(f, time.Now()).Strangers
		fixture.Equal(t, strings.Contains(advice, "set_closed_service"), want, answer)
	}
}
