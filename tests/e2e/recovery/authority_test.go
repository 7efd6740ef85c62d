//go:build integration

package recovery

import (
	"crypto/rand"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/node/client"
	"concordat/node/client/attested"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

var (
	setAuthority    = drill.Action{Name: "set_certificate_authority", Args: map[string]any{}}
	removeAuthority = drill.Action{Name: "remove_certificate_authority"}
)

// authorityInfo is what GET /node/network says about the authority.
type authorityInfo struct {
	Cert        string `json:"ca_certificate"`
	Endorsement string `json:"ca_endorsement"`
}

func fetchAuthority(t *testing.T, n *drill.Node) (info authorityInfo) {
	t.Helper()
	fixture.Check(t, n.Get("/node/network", &info))
	return info
}

func fetchNewestReceipt(t *testing.T, s *drill.Service, n *drill.Node) []byte {
	t.Helper()
	c, writes := fixture.Must(n.Client())(t), s.Written()
	defer c.Close()
	return fixture.Must(c.Receipt(t.Context(), writes[len(writes)-1].ID))(t)
}

// curlTrusts reports whether curl, with one root, accepts a node.
func curlTrusts(t *testing.T, n *drill.Node, root string) bool {
	t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		fixture.Missing(t, "curl")
	}
	cmd := exec.CommandContext(t.Context(), "curl", "-q", "-sSf", "--noproxy", "*",
		"--cacert", root, fixture.Must(n.URL())(t)+"/node/state")
	out, err := cmd.CombinedOutput()
	const untrusted = 60
	if err != nil && cmd.ProcessState.ExitCode() != untrusted {
		t.Fatalf("curl: %v: %s", err, out)
	}
	return err == nil
}

// runExpecting runs a command, which must end with an exit code, and returns its output.
func runExpecting(t *testing.T, want int, args ...string) string {
	t.Helper()
	code, out := service.Run(t, args...)
	fixture.Equal(t, code, want, args, out)
	return out
}

// verifyUnderAuthority is a client that has only ca_cert.pem. It fetches and verifies receipts of
// the first and the newest write.
func verifyUnderAuthority(t *testing.T, s *drill.Service, n *drill.Node, file string) {
	t.Helper()
	fixture.Equal(t, curlTrusts(t, n, file), true, "curl with the authority's certificate")
	fixture.Equal(t, curlTrusts(t, n, s.CertFile()), true, "curl with the service's")
	ca, url, writes := fixture.File(t, file), fixture.Must(n.URL())(t), s.Written()
	newest := writes[len(writes)-1].ID
	for _, expired := range []bool{false, true} {
		c := fixture.Must(client.New(client.Options{URL: url, ServiceCert: ca, Expired: expired}))(
			t)
		defer c.Close()
		fixture.Equal(t, string(fixture.Must(c.ServiceCertificate(t.Context()))(t)), string(s.Cert))
		for _, id := range []ledger.TxID{writes[0].ID, newest} {
			text := fixture.Must(c.Receipt(t.Context(), id))(t)
			fixture.Must(receipt.Verify(text, ca, receipt.Options{TxID: id}))(t, id)
			fixture.Must(receipt.Verify(n.ScriptReceipt(id), ca, receipt.Options{TxID: id}))(t, id)
			a := fixture.Must(c.Do(t.Context(), "GET",
				"/node/receipt/cose?transaction_id="+id.String(), nil, nil))(t)
			fixture.Must(receipt.Verify(a.Body, ca, receipt.Options{TxID: id}))(t, id, "COSE")
		}
		a := fixture.Must(c.Do(t.Context(), "GET",
			"/node/receipt?format=cose&transaction_id="+newest.String(), nil, nil))(t)
		for _, root := range [][]byte{ca, s.Cert} {
			fixture.Must(receipt.Verify(a.Body, root, receipt.Options{TxID: newest}))(t, "COSE")
		}
	}
}

// TestAuthorityOutlastsRecoveries: clients of ca_cert.pem go on after a recovery by a vote, notice
// an unattended one, and go on again after members open the next one.
func TestAuthorityOutlastsRecoveries(t *testing.T) {
	s, m := newSealingConsortium(t, 1, "")
	first := s.Found()
	s.Pass(first, s.OpenAction(), setAuthority, drill.App(), unattended)
	s.WaitOpen()
	ca := fixture.Save(t, "ca_cert.pem", fetchAuthority(t, first).Cert)
	s.WriteValues(first, 2)
	verifyUnderAuthority(t, s, first, ca)
	pin := filepath.Join(t.TempDir(), "pin.json")
	verifyPinned := func(n *drill.Node) {
		url := fixture.Must(n.URL())(t)
		runExpecting(t, 0, "attest", "verify", url, "--allow=virtual", "--pin", pin)
		p := fixture.Must(attested.ReadPin(pin, attested.Policy{Allow: []string{"virtual"}}))(t)
		c := fixture.Must(client.Settings{Demand: p.CheckNode}.ConnectTrusting(
			[]string{url}, p.Certificates(), client.Credential{}))(t)
		defer c.Close()
		fixture.Must(c.Read(t.Context(), "/node/commit"))(t)
		newest := fetchNewestReceipt(t, s, n)
		fixture.Must(client.Verify(newest, p.Certificates(), client.Expect{}))(t)
	}
	verifyPinned(first)
	s.KillAll()

	n := s.Recover(first.Files())
	fixture.Equal(t, curlTrusts(t, n, ca), false, "before the service opens")
	fixture.Fails(t, s.TryPass(n, setAuthority), "propose this when the service is open")
	draft := runExpecting(t, 0, "gov", "new", "transition_service_to_open",
		"--url", fixture.Must(n.URL())(t), "--service-cert", s.CertFile())
	fixture.Contains(t, draft, string(fixture.Must(json.Marshal(string(s.CertHistory[0])))(t)))
	s.Reopen(n, s.Members[0])
	s.WriteValues(n, 2)
	verifyUnderAuthority(t, s, n, ca)
	verifyPinned(n)
	checkKeyUnreadable(t, s, n)
	verifyCOSEWithCCF(t, s, n)
	var snapshots []string
	service.Wait(t, "a snapshot of the recovered service", func() bool {
		snapshots = slices.DeleteFunc(fixture.Find(t, n.Files().Snapshots, "*.committed"),
			func(path string) bool {
				name, _ := snapshot.ParseName(filepath.Base(path))
				return name.Seqno < s.Written()[0].ID.Seqno
			})
		return len(snapshots) > 0
	})
	s.VerifyWrites(n, s.Written(), findPython(t))
	m.previous = waitSealed(t, n, 1)
	certified := fetchAuthority(t, n).Endorsement
	s.KillAll()
	verifyFilesUnderAuthority(t, s, n, ca, snapshots[0])

	m.own = ports.Address(t)
	m.healing = []string{m.own}
	n = s.TryRecover(n.Files())
	s.ReadIdentity(n)
	s.WaitOpen()
	s.WriteValues(n, 1)
	fixture.Equal(t, curlTrusts(t, n, ca), false, "after an unattended recovery")
	fixture.Equal(t, fetchAuthority(t, n), authorityInfo{Cert: string(fixture.File(t, ca))})
	borrowed := fixture.Must(receipt.Parse(fetchNewestReceipt(t, s, n)))(t)
	borrowed.CAEndorsement = certified
	fixture.Fails(t, fixture.Err(receipt.Verify(borrowed.Marshal(), fixture.File(t, ca),
		receipt.Options{})), "is not signed by the service certificate")
	m.previous, m.own, m.healing = waitSealed(t, n, 1), "", nil
	s.KillAll()
	fixture.Contains(t, runExpecting(t, 4, "ledger", "verify", n.Files().Ledger,
		"--service-cert", ca), "has not certified")
	runExpecting(t, 4, "recover", "plan", n.Dir, "--service-cert", ca)

	n = s.Recover(n.Files())
	s.Pass(n, s.OpenAction())
	s.WaitOpen()
	s.WriteValues(n, 1)
	verifyUnderAuthority(t, s, n, ca)
}

// checkKeyUnreadable lets the application read the authority's key, now and in the past.
func checkKeyUnreadable(t *testing.T, s *drill.Service, n *drill.Node) {
	t.Helper()
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	for table, readable := range map[string]bool{
		tables.AuthorityTable: true, tables.AuthorityKeyTable: false,
	} {
		_, _, err := n.ReadLatest(c, table, ledger.SingleKey)
		fixture.Equal(t, err == nil, readable, table, err)
		_, _, err = n.ReadHistorical(c, table, ledger.SingleKey, s.Written()[0].ID)
		fixture.Equal(t, err == nil, readable, table, "in the past", err)
	}
}

// verifyCOSEWithCCF shows a COSE receipt with the authority's certificate to CCF's verifier.
func verifyCOSEWithCCF(t *testing.T, s *drill.Service, n *drill.Node) {
	t.Helper()
	python := findPython(t)
	if python == "" {
		return
	}
	c, writes := fixture.Must(n.Client())(t), s.Written()
	defer c.Close()
	a := fixture.Must(c.Do(t.Context(), "GET",
		"/node/receipt?format=cose&transaction_id="+writes[len(writes)-1].ID.String(), nil, nil))(t)
	out, err := exec.CommandContext(t.Context(), python, "-c", `
import sys, ccf.receipt
from cryptography.x509 import load_pem_x509_certificate as load
receipt, cert = (open(name, "rb").read() for name in sys.argv[1:])
ccf.receipt.verify_cose(receipt, load(cert).public_key(), bytes(32))
`, fixture.Save(t, "receipt.cose", a.Body), s.CertFile()).CombinedOutput()
	fixture.Check(t, err, string(out))
}

// afterStrangers returns a file with the certificates of another authority, of another service, and
// of some files.
func afterStrangers(t *testing.T, files ...string) string {
	valid := keys.ValidForDays(time.Now().Add(-time.Hour), 2)
	text := slices.Concat(fixture.Must(keys.AuthorityCert(rand.Reader, pki.Key(t), valid))(t),
		pki.Service(t, valid).PEM)
	for _, name := range files {
		text = append(text, fixture.File(t, name)...)
	}
	return fixture.Save(t, "several.pem", text)
}

// verifyFilesUnderAuthority runs the offline tools on the files of a node that has ended.
func verifyFilesUnderAuthority(t *testing.T, s *drill.Service, n *drill.Node,
	ca, snapshotFile string) {
	t.Helper()
	files := n.Files()
	for _, trusted := range []string{ca, afterStrangers(t, ca), afterStrangers(t, s.CertFile())} {
		backup := filepath.Join(t.TempDir(), "backup")
		copying := []string{"backup", "run", backup, "--ledger", files.Ledger}
		for _, args := range [][]string{
			{"ledger", "verify", files.Ledger},
			{"ledger", "show", files.Ledger, "--governance", "--replay"},
			{"snapshot", "verify", snapshotFile},
			copying, copying, {"backup", "verify", backup}, {"recover", "plan", n.Dir},
		} {
			runExpecting(t, 0, append(args, "--service-cert", trusted)...)
		}
	}
	for _, args := range [][]string{
		{"ledger", "verify", files.Ledger}, {"snapshot", "verify", snapshotFile},
		{"recover", "plan", n.Dir},
	} {
		runExpecting(t, 4, append(args, "--service-cert", afterStrangers(t))...)
	}
	key := fixture.Save(t, "key.pem", fixture.Must(s.Members[0].Encryption.PEM())(t))
	_, shown := service.Run(t, "ledger", "show", files.Ledger, "--recovery-key", key)
	fixture.Contains(t, shown, tables.AuthorityTable)
	if strings.Contains(shown, tables.AuthorityKeyTable) || strings.Contains(shown, "PRIVATE KEY") {
		t.Error("ledger show prints the authority's key")
	}
	if p := findPython(t); p != "" {
		s.Validate(p, n)
	}
}

// TestAuthorityComesAndGoes: it certifies nothing before the service opens. A node joins with its
// certificate, from a snapshot. It outlasts a renewal. Members replace it, and end it.
func TestAuthorityComesAndGoes(t *testing.T) {
	s := newConsortium(t, 1, "")
	first := s.Found()
	s.Pass(first, setAuthority)
	info := fetchAuthority(t, first)
	fixture.Equal(t, info.Endorsement, "", "before the service opens")
	ca := fixture.Save(t, "ca_cert.pem", info.Cert)
	s.Pass(first, drill.App(), s.OpenAction())
	s.WaitOpen()
	s.WriteValues(first, 1)
	service.Wait(t, "a snapshot of the open service", func() bool {
		return len(fixture.Find(t, first.Files().Snapshots, "*.committed")) > 0
	})

	s.Adjust = func(config map[string]any) {
		service.ConfigObject(config, "command")["service_certificate_file"] = afterStrangers(t, ca)
	}
	second := s.Add(first, drill.NodeFiles{Snapshots: first.Files().Snapshots})
	s.WaitOpen()
	fixture.Equal(t, curlTrusts(t, second, ca), true, "a node that began with a snapshot")

	s.Pass(first, drill.Action{Name: "set_service_certificate_validity", Args: map[string]any{
		"valid_from":           time.Now().Add(-time.Hour).UTC().Format(time.RFC3339),
		"validity_period_days": 9,
	}})
	c := fixture.Must(first.Client())(t)
	defer c.Close()
	s.Cert = fixture.Must(c.ServiceCertificate(t.Context()))(t)
	verifyUnderAuthority(t, s, first, ca)

	old, oldCopy := fetchNewestReceipt(t, s, first), t.TempDir()
	fixture.Check(t, os.CopyFS(oldCopy, os.DirFS(first.Files().Ledger)))
	s.Pass(first, setAuthority)
	next := fixture.Save(t, "next.pem", fetchAuthority(t, first).Cert)
	fixture.Equal(t, curlTrusts(t, first, ca), false, "the replaced authority")
	verifyUnderAuthority(t, s, first, next)
	fixture.Fails(t, fixture.Err(receipt.Verify(old, fixture.File(t, next), receipt.Options{})),
		"this authority has not certified")
	runExpecting(t, 4, "ledger", "verify", first.Files().Ledger, "--service-cert", ca)
	// An auditor needs only the new certificate. The old one lets in what its key has vouched for.
	runExpecting(t, 0, "ledger", "verify", first.Files().Ledger, "--service-cert", next)
	runExpecting(t, 4, "ledger", "verify", oldCopy, "--service-cert", next)
	runExpecting(t, 0, "ledger", "verify", oldCopy, "--service-cert", afterStrangers(t, ca, next))

	s.Pass(first, removeAuthority)
	fixture.Equal(t, fetchAuthority(t, first), authorityInfo{})
	fixture.Equal(t, curlTrusts(t, first, next), false, "the removed authority")
	fixture.Equal(t, curlTrusts(t, first, s.CertFile()), true, "the service's certificate")
}
