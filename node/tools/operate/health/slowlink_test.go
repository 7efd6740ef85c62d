package health

import (
	"net/http"
	"testing"
	"time"

	"concordat/node/cluster/boot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// The steps of a probe together take longer than probeTimeout, and none of them does alone.
func TestProbeOutlastsItsTimeoutWhileTheNodeAnswers(t *testing.T) {
	t.Parallel()
	answers := serve(map[string]string{
		"/node/network": `{"service_status":"Recovering"}`, boot.Path: `{"phase":"joining"}`,
	})
	node := pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(probeTimeout * 3 / 10)
		answers(w, r)
	})
	otherCert := fixture.File(t, pki.Flags(t, answers)[3])
	f := fixture.Must(Observe(t.Context(), Target{URLs: node[1:2], ServiceCert: otherCert}))(t)
	fixture.Equal(t, len(f.Seats), 1)
}
