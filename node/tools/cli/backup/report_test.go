package backup

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/keyring"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// A host can leave a node running with the state from before the vote for erasure.
func TestANodeThatKnowsNoErasureKeepsNoReportFromTheOthers(t *testing.T) {
	service := pki.Service(t, keys.ValidForDays(time.Now().Add(-time.Hour), 1))
	serve := func(h http.HandlerFunc) string {
		return service.Endorse(t, pki.Key(t), keys.CertValidity(service.Cert)).Serve(t, h).URL
	}
	file, reports := keyring.Name{ID: keyring.IDOf(keyring.Secret{}), Era: 1}, make(chan bool, 1)
	stale := serve(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	distant := serve(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/node/keyring":
			time.Sleep(300 * time.Millisecond)
			_ = json.NewEncoder(w).Encode(keyring.Status{Enabled: true, Current: &file})
		case "/node/keyring_files:report":
			reports <- true
			fallthrough
		default:
			w.Header().Set(client.TxIDHeader, "2.9")
			fmt.Fprint(w, `{"transaction_id":"2.9","status":"Committed"}`)
		}
	})
	r := &reporter{urls: stale + "," + distant, cert: service.PEM, label: "vault"}
	fixture.Check(t, r.report(t.Context(), []keyring.Name{file}))
	fixture.Equal(t, len(reports), 1)
}

// Ledgers store these labels, and each erasure waits for the backup of each.
func TestDefaultLabelsStay(t *testing.T) {
	c := new(cobra.Command)
	c.SetContext(t.Context())
	for place, want := range map[string]string{
		"/mnt/night ly/": "night_ly-def37fa1", "s3://backups/ledger/": "ledger-be717fb0",
	} {
		fixture.Equal(t, fixture.Must(new(runFlags).newReporter(c, place, nil))(t).label, want)
	}
}
