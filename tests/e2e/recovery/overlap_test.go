//go:build integration

package recovery

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger/receipt"
	"concordat/node/client"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func announceAuthority(until time.Time) drill.Action {
	return drill.Action{
		Name: setAuthority.Name, Args: map[string]any{"until": until.UTC().Format(time.RFC3339)},
	}
}

// fetchAnnounced returns files with the announced authority and with both, as a client of the
// former one gets them.
func fetchAnnounced(t *testing.T, n *drill.Node, former string) (next, both string) {
	t.Helper()
	c := fixture.Must(client.New(client.Options{
		URL: fixture.Must(n.URL())(t), ServiceCert: fixture.File(t, former),
	}))(t)
	defer c.Close()
	var network struct {
		authorityInfo
		Announced authorityInfo `json:"announced_authority"`
	}
	fixture.Check(t, c.GetJSON(t.Context(), "/node/network", &network))
	fixture.Equal(t, network.Cert, string(fixture.File(t, former))+network.Announced.Cert)
	fixture.Equal(t, string(fixture.Must(c.AuthorityCertificate(t.Context()))(t)), network.Cert)
	return fixture.Save(t, "next.pem", network.Announced.Cert),
		fixture.Save(t, "both.pem", network.Cert)
}

// tlsClients take a file of roots and an address, and print whether they trust it.
var tlsClients = [][]string{
	{"python3", "-c", `
import http.client, ssl, sys
context = ssl.create_default_context(cafile=sys.argv[1])
context.verify_flags = ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_TRUSTED_FIRST
try:
    http.client.HTTPSConnection(sys.argv[2].removeprefix("https://"), context=context).connect()
    print("trusted")
except ssl.SSLCertVerificationError:
    print("refused")`},
	{"node", "-e", `
const ca = require("fs").readFileSync(process.argv[1]);
require("https").get(process.argv[2], { ca, agent: false }, (r) => { console.log("trusted"); r.resume(); })
  .on("error", (e) => console.log(/issuer|self.signed/.test(e.message) ? "refused" : e));`},
}

// expectTrust checks whether curl, Go, Python and Node.js accept a node under each of some files.
func expectTrust(t *testing.T, n *drill.Node, want bool, files ...string) {
	t.Helper()
	url := fixture.Must(n.URL())(t)
	for _, file := range files {
		fixture.Equal(t, curlTrusts(t, n, file), want, "curl", file)
		for _, expired := range []bool{false, true} {
			c := fixture.Must(client.New(client.Options{
				URL: url, ServiceCert: fixture.File(t, file), Expired: expired,
			}))(t)
			_, err := c.ServiceCertificate(t.Context())
			c.Close()
			fixture.Equal(t, err == nil, want, "Go", file, err)
		}
		for _, line := range tlsClients {
			if _, err := exec.LookPath(line[0]); err != nil {
				fixture.Missing(t, line[0])
			}
			out, _ := exec.CommandContext(t.Context(), line[0], line[1], line[2], file, url).
				CombinedOutput()
			fixture.Equal(t, strings.TrimSpace(string(out)),
				map[bool]string{true: "trusted", false: "refused"}[want], line[0], file)
		}
	}
}

func TestAnOverlapOutlastsJoinsAFailoverAndARecovery(t *testing.T) {
	s := newConsortium(t, 1, "")
	first := s.Found()
	later := announceAuthority(time.Now().Add(24 * time.Hour))
	fixture.Fails(t, s.TryPass(first, later), "no certificate authority that could last")
	s.Pass(first, setAuthority, drill.App(), s.OpenAction())
	s.WaitOpen()
	former := fixture.Save(t, "ca_cert.pem", fetchAuthority(t, first).Cert)
	s.WriteValues(first, 1)
	s.Pass(first, later)
	next, both := fetchAnnounced(t, first, former)
	expectTrust(t, first, true, former, next, both)
	fixture.Fails(t, s.TryPass(first, later), "overlap until")

	for _, trusted := range []string{former, next} {
		s.Adjust = func(config map[string]any) {
			service.ConfigObject(config, "command")["service_certificate_file"] = trusted
		}
		s.Add(first, drill.NodeFiles{})
	}
	s.Adjust = nil
	s.WaitOpen()
	s.WriteValues(first, 1)
	first.Kill()
	n := s.Leader()
	s.WriteValues(n, 1)
	expectTrust(t, n, true, former, next)
	s.KillAll()
	for _, trusted := range []string{former, next, both} {
		for _, args := range [][]string{
			{"ledger", "verify", n.Files().Ledger}, {"recover", "plan", n.Dir},
			{"backup", "run", filepath.Join(t.TempDir(), "backup"), "--ledger", n.Files().Ledger},
		} {
			runExpecting(t, 0, append(args, "--service-cert", trusted)...)
		}
	}

	n = s.Recover(n.Files())
	s.Reopen(n, s.Members[0])
	s.WriteValues(n, 1)
	expectTrust(t, n, true, former, next)
	verifyUnderAuthority(t, s, n, former)
	verifyUnderAuthority(t, s, n, both)

	s.Pass(n, setAuthority) // an emergency
	expectTrust(t, n, false, both)
	verifyUnderAuthority(t, s, n, fixture.Save(t, "third.pem", fetchAuthority(t, n).Cert))
	s.KillAll()
	runExpecting(t, 0, "ledger", "show", n.Files().Ledger, "--governance", "--replay",
		"--service-cert", s.CertFile())
}

func TestAnOverlapEndsByItself(t *testing.T) {
	s := newConsortium(t, 1, "")
	s.Adjust = func(config map[string]any) {
		for _, i := range service.Interfaces(config) {
			i.(map[string]any)["enabled_operator_features"] = []string{"SnapshotRead", "LedgerChunkRead"}
		}
	}
	n := s.Found()
	s.Pass(n, setAuthority, drill.App(), s.OpenAction())
	s.WaitOpen()
	s.WriteValues(n, 1)
	former := fixture.Save(t, "ca_cert.pem", fetchAuthority(t, n).Cert)
	own := fixture.Save(t, "ca_cert.pem", fixture.File(t, former))
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	runExpecting(t, 0, "login", "bank", "--url", fixture.Must(n.URL())(t), "--service-cert", own)
	expectProfile := func(want string, command ...string) {
		t.Helper()
		runExpecting(t, 0, append(command, "--profile", "bank")...)
		fixture.Equal(t, string(fixture.File(t, own)), string(fixture.File(t, want)))
	}

	until := time.Now().Add(20 * time.Second)
	s.Pass(n, announceAuthority(until))
	next, both := fetchAnnounced(t, n, former)
	kept := fetchNewestReceipt(t, s, n)
	expectProfile(both, "backup", "run", filepath.Join(t.TempDir(), "backup"))
	time.Sleep(time.Until(until))
	service.Wait(t, "the former authority ends", func() bool { return !curlTrusts(t, n, former) })
	expectTrust(t, n, false, former)
	expectTrust(t, n, true, next, both)
	verifyUnderAuthority(t, s, n, next)
	expectProfile(next, "call", "/node/commit")

	verify := func(file string) error {
		return fixture.Err(receipt.Verify(kept, fixture.File(t, file), receipt.Options{}))
	}
	fixture.Check(t, verify(both))
	fixture.Check(t, verify(filepath.Join(filepath.Dir(own), "former_ca_cert.pem")))
	fixture.Fails(t, verify(next), "former_ca_cert.pem")

	s.KillAll()
	n = s.Recover(n.Files())
	s.Reopen(n, s.Members[0])
	s.WriteValues(n, 1)
	fixture.Equal(t, curlTrusts(t, n, former), false, "after a recovery")
	s.KillAll()
	runExpecting(t, 4, "ledger", "verify", n.Files().Ledger, "--service-cert", former)
	runExpecting(t, 0, "ledger", "show", n.Files().Ledger, "--governance", "--replay",
		"--service-cert", next)
}

func TestTheReleasedProgramGetsThroughAnOverlap(t *testing.T) {
	released := service.ReleasedBinary(t)
	run := func(trusted string, args ...string) {
		t.Helper()
		args = append(args, "--service-cert", trusted)
		out, err := exec.CommandContext(t.Context(), released, args...).CombinedOutput()
		fixture.Check(t, err, args, string(out))
	}
	s := newConsortium(t, 1, "")
	n := s.Found()
	s.Pass(n, setAuthority, drill.App(), s.OpenAction())
	s.WaitOpen()
	former := fixture.Save(t, "ca_cert.pem", fetchAuthority(t, n).Cert)
	s.Pass(n, announceAuthority(time.Now().Add(time.Hour)))
	s.WriteValues(n, 1)
	next, both := fetchAnnounced(t, n, former)
	for _, trusted := range []string{former, next, both} {
		run(trusted, "call", "/node/commit", "--url", fixture.Must(n.URL())(t))
	}
	kept := fixture.Save(t, "receipt.json", fetchNewestReceipt(t, s, n))
	run(former, "receipt", "verify", kept)
	run(both, "receipt", "verify", kept)
	s.KillAll()
	run(next, "ledger", "show", n.Files().Ledger, "--governance", "--replay")
}
