//go:build integration

// Package interop shows that other programs can read what is written here. The pages of docs/spec
// are right, and a program that was written from them alone verifies ledgers and receipts. In
// interop.py, which `make interop` runs, the public package ccf does the same.
package interop

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/snapshot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// TestIndependentVerifier: a service renews certificates, changes its secret, loses all nodes and
// is recovered, twice. Then a program written only from docs/spec verifies all of it, and notices
// each changed byte.
func TestIndependentVerifier(t *testing.T) {
	findPython(t)
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "", "", "Owner"))
	s.Threshold = 2
	n := s.Found()
	s.Pass(n, drill.App(), s.OpenAction())
	s.WaitOpen()
	var forged []snapshot.Name // the drill puts one among the files each time
	for range 2 {
		runWorkload(s, n)
		s.KillAll()
		n = s.Recover(n.Files())
		forged = append(forged, s.Forged())
		s.Reopen(n, s.Members[:2]...)
		s.WaitOpen()
	}
	runWorkload(s, n)
	receipts := saveReceipts(t, s, n)
	n.Stop()

	args := []string{s.CertFile(), filepath.Join(n.Dir, "ledger"), "--receipts", receipts}
	expectVerified(t, append(args, "--flips", "200")...)
	args = append(args, "--snapshots", filepath.Join(n.Dir, "snapshots"), "--flips", "50")
	for _, m := range s.Members[:2] {
		key := fixture.Must(m.Encryption.PEM())(t)
		args = append(args, "--key", writeFile(t, t.TempDir(), "key.pem", key))
	}
	said := expectVerified(t, args...)
	for _, name := range forged {
		if want := name.String() + " is refused: no node made it"; !strings.Contains(said, want) {
			t.Errorf("the verifier did not say %q", want)
		}
	}
	if refused := strings.Count(said, " is refused"); refused != len(forged) ||
		!strings.Contains(said, " is the state of the ledger") {
		t.Errorf("%d snapshots are refused, and %d are forged", refused, len(forged))
	}
}

// The program refuses ledgers that were written without the keys of the service.
func TestForgedLedgers(t *testing.T) {
	findPython(t)
	for _, f := range fixture.ForgedLedgers(t) {
		dir, cert := f.Folders(t)
		if out, err := runVerifier(t, cert, dir); err == nil {
			t.Errorf("%s: it is taken for the service's: %s", f.Name, out)
		} else if !strings.Contains(out, "the ledger is refused: ") {
			t.Errorf("%s: %v\n%s", f.Name, err, out)
		}
	}
}

// runWorkload makes a service work for a while: writes, a renewal, a rekey, more writes.
func runWorkload(s *drill.Service, n *drill.Node) {
	s.Helper()
	from := map[string]any{
		"valid_from":           time.Now().Add(-time.Hour).UTC().Format("060102150405Z"),
		"validity_period_days": 30,
	}
	s.WriteValues(n, 5)
	s.Pass(n, drill.Action{Name: "set_service_certificate_validity", Args: from},
		drill.Action{Name: "set_all_nodes_certificate_validity", Args: from})
	var now struct {
		Cert string `json:"service_certificate"`
	}
	fixture.Check(s, n.Get("/node/network", &now))
	if now.Cert == string(s.Cert) {
		s.Error("the certificate was not renewed")
	}
	s.Cert = []byte(now.Cert)
	s.CertHistory[len(s.CertHistory)-1] = s.Cert
	s.Pass(n, drill.Action{Name: "trigger_ledger_rekey"}, drill.Action{Name: "trigger_snapshot"})
	s.WriteValues(n, 5)
}

// saveReceipts writes receipts of both forms into a folder.
func saveReceipts(t *testing.T, s *drill.Service, n *drill.Node) (dir string) {
	t.Helper()
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	dir = t.TempDir()
	ids := []ledger.TxID{{View: 2, Seqno: 1}}
	for _, w := range s.Written() {
		ids = append(ids, w.ID)
	}
	for _, id := range ids {
		for _, form := range []string{"json", "cose"} {
			service.RetryUntil(t, fmt.Sprintf("the %s receipt of %s", form, id), func() error {
				a, err := c.Do(t.Context(), http.MethodGet,
					"/node/receipt?transaction_id="+id.String()+"&format="+form, nil, nil)
				if err == nil && a.Status != http.StatusOK {
					err = fmt.Errorf("%d %s", a.Status, a.Body)
				}
				if err == nil {
					writeFile(t, dir, id.String()+"."+form, a.Body)
				}
				return err
			})
		}
	}
	return dir
}

func TestTheProofOfAForkIsCheckedByItsPageAlone(t *testing.T) {
	root := fixture.Root(t)
	out, err := exec.CommandContext(t.Context(), findPython(t), "-B",
		filepath.Join(root, "tests", "interop", "independent", "fork.py"),
		filepath.Join(root, "ledger", "witness", "testdata", "fork.json")).CombinedOutput()
	fixture.Equal(t, string(out), "a fork before 7\n", err)
}

func TestProofsOfAnswersAreCheckedByTheirPage(t *testing.T) {
	root := fixture.Root(t)
	out, err := exec.CommandContext(t.Context(), findPython(t), "-B",
		filepath.Join(root, "tests", "interop", "independent", "answers.py"),
		filepath.Join(root, "tests", "vectors", "testdata", "proofs.json")).CombinedOutput()
	fixture.Equal(t, string(out), "40 verdicts agree\n", err)
}

// expectVerified checks that the verifier accepts some files, and returns its output.
func expectVerified(t *testing.T, args ...string) string {
	t.Helper()
	out, err := runVerifier(t, args...)
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	t.Log(out)
	return out
}

// findPython returns a Python with the packages that the verifier needs.
func findPython(t *testing.T) string {
	t.Helper()
	p := drill.FindCCFPython(fixture.Root(t))
	if p == "" {
		fixture.Missing(t, "Python with cryptography and cbor2, which tests/run/ccf-python installs")
	}
	return p
}

func runVerifier(t *testing.T, args ...string) (string, error) {
	t.Helper()
	program := filepath.Join(fixture.Root(t), "tests", "interop", "independent")
	out, err := exec.CommandContext(t.Context(), findPython(t),
		append([]string{"-B", program}, args...)...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func writeFile(t *testing.T, dir, name string, content []byte) (path string) {
	t.Helper()
	path = filepath.Join(dir, name)
	fixture.Write(t, path, content)
	return path
}
