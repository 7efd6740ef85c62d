package founding

import (
	"fmt"
	"net/http"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// Otherwise an expelled organisation keeps `recover start` from running, by leaving its node on.
func TestARemovedNodeShowsNoOpenService(t *testing.T) {
	authority := pki.Authority(t, "service")
	host := pki.Host(t, "127.0.0.1", authority)
	for own, want := range map[string]bool{"Trusted": true, "Retired": false} {
		statuses := map[string]string{"/gov/service/info": "Open", "/node/network/nodes/self": own}
		node := host.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, `{"status":%q}`, statuses[r.URL.Path])
		})
		fixture.Equal(t, isOpenAt(t.Context(), node.URL, authority.PEM), want, own)
	}
}
