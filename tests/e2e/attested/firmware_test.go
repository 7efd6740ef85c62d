//go:build integration

package attested

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/node/attest"
	"concordat/node/tools/audit/explorer"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/console"
	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

// A node that measures only firmware joins a service on SEV-SNP. Each tool says so, and none did
// before.
func TestEveryToolTellsOfAFirmwareOnlyNode(t *testing.T) {
	attestation := onSNP(t)
	attestation["snp_allow_firmware_only"] = true
	w := fixture.Must(tryStartService(t, 1, attestation, serveLedger))(t)
	first, copyDir := w.Leader(), filepath.Join(t.TempDir(), "copy")
	for _, joined := range []bool{false, true} {
		if joined {
			t.Setenv(vendorEnv, "Google")
			w.Join()
		}
		w.Write(first, 1)
		const flaw = "its measurement covers only a cloud's firmware"
		fixture.Equal(t, w.followerAlerts(t, copyDir, flaw), joined, "the follower")

		page := &console.Console{Service: w.Client(first), URLs: []string{first.URL}}
		var verdict []byte
		service.Wait(t, "the console to list the nodes", func() bool {
			v, _ := page.Calls()["verdict"](t.Context(), json.RawMessage("{}"))
			verdict = fixture.Must(json.Marshal(v))(t)
			return bytes.Contains(verdict, []byte(`"firmwareOnly":`))
		})
		fixture.Equal(t, bytes.Contains(verdict, []byte(`"firmwareOnly":true`)), joined, string(verdict))

		dir := filepath.Join(copyDir, "ledger")
		o := fixture.Must(explorer.Open(t.Context(), explorer.Options{
			Ledger: []string{dir}, ServiceCert: w.Cert(),
		}))(t).Overview()
		fixture.Equal(t, o.Verdict, "valid")
		fixture.Equal(t, o.Unprotected != "", joined, o.Unprotected)
	}
	dir, cert := filepath.Join(copyDir, "ledger"), fixture.Save(t, "service.pem", w.Cert())
	_, out := service.Run(t, "ledger", "verify", dir, "--service-cert", cert)
	fixture.Contains(t, out, "ledger passed", "nodes failed", // the machines are made up
		"platform SEV-SNP, firmware-only SEV-SNP (the evidence covers only a cloud's firmware")
	_, out = service.Run(t, "ledger", "show", dir, "--governance", "--service-cert", cert)
	fixture.Contains(t, out, "(SEV-SNP, code ", "(firmware-only SEV-SNP, code ")
}

// serveLedger lets followers read from a node.
func serveLedger(config map[string]any) {
	for _, i := range service.Interfaces(config) {
		i.(map[string]any)["enabled_operator_features"] = []string{"SnapshotRead", "LedgerChunkRead"}
	}
}

// followerAlerts runs a follower once, and reports whether it says that evidence got weaker.
func (w *testService) followerAlerts(t *testing.T, dir, flaw string) bool {
	v := simdevice.New(t, "").Verifiers()
	f := fixture.Must(follow.Open(t.Context(), follow.Options{
		Dir: dir, ServiceCert: w.Cert(), MACKey: bytes.Repeat([]byte("k"), 32),
		Sources: []follow.Source{fixture.Must(follow.NewNode(w.Leader().URL, w.Cert()))(t)},
		Verify: func(_ string, row *tables.NodeInfo, _ time.Time) (*attest.Claims, error) {
			q := row.QuoteInfo
			return v.Verify(&attest.Evidence{
				Format: attest.Format(q.Format), Quote: q.Quote, Endorsements: q.Endorsements,
			})
		},
	}))(t)
	defer func() { fixture.NoError(t, f.Close()) }()
	fixture.Check(t, f.CatchUp(t.Context()))
	watcher := fixture.Must(follow.NewWatcher(dir, follow.WatchOptions{
		Interval: time.Hour, AlertTimeout: time.Hour,
	}))(t)
	fixture.Check(t, watcher.Run(t.Context(), f))
	return slices.ContainsFunc(fixture.Must(memdir.In(dir).Status())(t).Alerts,
		func(a alert.Alert) bool {
			return a.Kind == alert.Weaker && a.Subject == flaw
		})
}
