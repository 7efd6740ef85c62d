//go:build integration

package certificates

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// Members vote a rule once. Whenever a certificate has less than a day left, the primary renews it,
// and so does the next primary.
func TestCertificatesAreRenewedByARule(t *testing.T) {
	w := startService(t)
	leader := w.Leader()
	founded := w.Read("service_cert.pem")
	w.passAndCommit(leader, action("set_certificate_renewal",
		service.Args{"days_left": 1, "node_days": 2, "service_days": 3}))
	if got := w.fetchRenewal(leader); got.DaysLeft != 1 || got.Newest != nil {
		t.Errorf("certificates that are valid for long: %+v", got)
	}
	today, _ := validityArgs(time.Now().Add(-time.Hour), 1)
	w.passAndCommit(leader, action("set_all_nodes_certificate_validity", today),
		action("set_service_certificate_validity", today))
	for _, n := range w.Nodes() {
		w.waitRenewed(n)
	}
	if got := w.fetchRenewal(leader).Newest; got == nil || !got.Service || len(got.Nodes) != 3 {
		t.Errorf("the newest renewal: %+v", got)
	}
	w.waitLogLines(leader, 1, "level=WARN", "the service has a new certificate: hand it")
	w.waitNoWarnings()
	w.checkCertChains([]byte(w.serviceCert(leader)))
	w.checkCertChains(founded) // the key is the same

	w.Kill(leader)
	next, backup := w.Leader(), w.Backups()[0]
	w.passAndCommit(next, action("set_node_certificate_validity",
		withArg(today, "node_id", backup.ID)))
	w.waitRenewed(backup)
	w.waitLogLines(next, 1, "certificates are renewed by the rule of the members", backup.ID)

	code, out := service.Run(t, "ledger", "show", testcluster.LedgerDir(next), "--governance", "--replay")
	if code != 0 || strings.Count(out, "certificates renewed by the rule of") != 2 ||
		strings.Contains(out, "DISCREPANCY") {
		t.Errorf("an auditor reads, with exit code %d:\n%s", code, out)
	}
}

// TestNodeJoinsWithPreviousCertificate: the rule renewed that of the service, and the file on a
// machine that starts again has the old one, which has expired.
func TestNodeJoinsWithPreviousCertificate(t *testing.T) {
	var file string
	w := &testService{Service: service.Start(t, service.Options{
		Nodes: 1, Adjust: func(node int, config map[string]any) {
			if node > 0 {
				service.ConfigObject(config, "command")["service_certificate_file"] = file
			}
		},
	})}
	args, ended := validityArgs(time.Now().Add(15*time.Second-day), 1)
	w.Pass(action("set_service_certificate_validity", args))
	var network struct {
		Cert string `json:"service_certificate"`
	}
	w.Get(w.Leader(), "/node/network", &network)
	file = filepath.Join(t.TempDir(), "old.pem")
	fixture.Check(t, os.WriteFile(file, []byte(network.Cert), 0o644))
	w.Pass(action("set_certificate_renewal", service.Args{}))
	w.WaitLogLine(w.Leader(), "the service has a new certificate")
	time.Sleep(time.Until(ended[1].Add(time.Second)))
	w.WaitLogLine(w.Join(), "command.service_certificate_file has expired")
}

// renewal is what members and operators see of the rule.
type renewal struct {
	DaysLeft int `json:"days_left"`
	Newest   *struct {
		Nodes   []string
		Service bool
	}
}

func (w *testService) fetchRenewal(n *sandbox.Node) (r renewal) {
	w.Helper()
	w.get(n, "/node/network", &struct {
		Renewal *renewal `json:"certificate_renewal"`
	}{&r})
	return r
}

// waitRenewed waits until a node serves certificates of two days, which only the rule makes.
func (w *testService) waitRenewed(n *sandbox.Node) {
	w.Helper()
	service.RetryUntil(w, "renewed certificates", func() error {
		for _, name := range []string{endorsed, own} {
			if c := w.servedCert(n, name); c.NotAfter.Sub(c.NotBefore) != 2*day-time.Second {
				return fmt.Errorf("node %d serves %s to %s on %s", n.Index, c.NotBefore, c.NotAfter,
					name)
			}
		}
		if got := w.fetchRenewal(n).Newest; got == nil || !slices.Contains(got.Nodes, n.ID) {
			return fmt.Errorf("node %d does not tell of its renewal: %+v", n.Index, got)
		}
		return nil
	})
}
