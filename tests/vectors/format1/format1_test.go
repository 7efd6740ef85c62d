// Package format1 tests the promise of data format 1: today's code can open all data of services
// that the first release stored. testdata has their files.
package format1

import (
	"archive/zip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	tests "concordat/tests/service"
)

func TestMain(m *testing.M) { tests.Main(m) }

// Names in the folder of a stored service.
const (
	factsFile  = "facts.json"
	machineKey = "machine.key" // seals ledger secrets, as a machine's processor does
)

// facts is what the released version reported about a service, besides its files.
type facts struct {
	Services []string      `json:"services"` // certificates, oldest first
	Writes   []storedWrite `json:"writes"`   // committed, oldest first
}

// storedWrite is a write with its receipts, and the service's certificate at that time.
type storedWrite struct {
	Tx      string `json:"transaction"`
	Table   string `json:"table"`
	Key     string `json:"key"`
	Value   string `json:"value"`
	Service string `json:"service_certificate"`
	JSON    []byte `json:"receipt"`
	COSE    []byte `json:"cose_receipt"`
}

// storedService is a stored service, in a folder of this test.
type storedService struct {
	*testing.T
	dir string
	facts
}

func extractService(t *testing.T, name string) *storedService {
	t.Helper()
	z := fixture.Must(zip.OpenReader(filepath.Join("testdata", name+".zip")))(t)
	defer z.Close()
	s := &storedService{T: t, dir: filepath.Join(t.TempDir(), "stored")}
	fixture.Check(t, os.CopyFS(s.dir, z))
	fixture.Decode(t, fixture.File(t, s.file(factsFile)), &s.facts)
	if len(s.Writes) == 0 || len(s.Services) == 0 {
		t.Fatal("nothing is stored")
	}
	return s
}

func (s *storedService) file(parts ...string) string {
	return filepath.Join(append([]string{s.dir}, parts...)...)
}

// cert returns the path of a file with the newest certificate of the service.
func (s *storedService) cert() string {
	path := s.file("service_cert.pem")
	fixture.Write(s.T, path, s.Services[len(s.Services)-1])
	return path
}

// run runs a command of the product, which must succeed.
func (s *storedService) run(args ...string) string {
	s.Helper()
	out, err := exec.CommandContext(s.Context(), testBinary(s.T), args...).CombinedOutput()
	if err != nil {
		s.Errorf("%s: %v\n%s", strings.Join(args[:2], " "), err, out)
	}
	return string(out)
}

// ledgers has the folder with ledger and snapshots for each stored service.
var ledgers = map[string]string{"p384": "", "p256": "backup"}

// Checks every entry, snapshot and receipt, and the private tables with the members' keys.
func TestLedgersVerify(t *testing.T) {
	for name, folder := range ledgers {
		t.Run(name, func(t *testing.T) {
			s := extractService(t, name)
			args := []string{
				"ledger", "verify", s.file(folder, "ledger"), "--service-cert", s.cert(),
			}
			for i := range 2 {
				args = append(args, "--recovery-key",
					s.file("common", "member"+string(rune('0'+i))+"_enc_privk.pem"))
			}
			snapshots := glob(t, s.file(folder, "snapshots", "*.committed"))
			if len(snapshots) == 0 {
				t.Error("there is no snapshot")
			}
			for _, path := range snapshots {
				args = append(args, "--snapshot", path)
			}
			for _, w := range s.Writes {
				path := s.file(w.Tx + ".json")
				fixture.Write(t, path, w.JSON)
				args = append(args, "--receipt", path)
			}
			t.Log(s.run(args...))
		})
	}
}

// Runs the old constitution and the members' ballots again.
func TestGovernanceIsReplayed(t *testing.T) {
	for name, folder := range ledgers {
		s := extractService(t, name)
		fixture.Contains(t, s.run("ledger", "show", s.file(folder, "ledger"), "--governance",
			"--replay", "--service-cert", s.cert()), "discrepancies: 0")
	}
}

// Checks both forms with only the old certificate.
func TestReceiptsVerify(t *testing.T) {
	for name := range ledgers {
		s := extractService(t, name)
		for _, w := range s.Writes {
			id := fixture.Must(ledger.ParseTxID(w.Tx))(t)
			for form, text := range map[string][]byte{"JSON": w.JSON, "COSE": w.COSE} {
				if _, err := receipt.Verify(text, []byte(w.Service),
					receipt.Options{TxID: id}); err != nil {
					t.Errorf("%s: the %s receipt of %s: %v", name, form, w.Tx, err)
				}
			}
		}
	}
}

func TestTheBackupVerifies(t *testing.T) {
	s := extractService(t, "p256")
	t.Log(s.run("backup", "verify", s.file("backup"), "--service-cert", s.cert()))
}

// adopt returns the stored service, as it was after its nodes died.
func (s *storedService) adopt() *drill.Service {
	return drill.Adopt(s.T, testBinary(s.T), s.TempDir(), drill.RecordedMembers(s.T, s.dir),
		[]byte(s.Services[len(s.Services)-1]))
}

// checkAllWrites checks that every old write is there, with its transaction id, and has a new
// receipt.
func (s *storedService) checkAllWrites(d *drill.Service, n *drill.Node) {
	s.Helper()
	var list []drill.Write
	for _, w := range s.Writes {
		list = append(list, drill.Write{
			ID: fixture.Must(ledger.ParseTxID(w.Tx))(s.T), Table: w.Table,
			Key: w.Key, Value: w.Value,
		})
	}
	d.VerifyWrites(n, list, "")
}

// Replays the whole ledger.
func TestRecoveryByShares(t *testing.T) {
	s := extractService(t, "p384")
	d := s.adopt()
	n := d.Recover(drill.NodeFiles{Ledger: s.file("ledger")})
	d.Reopen(n, d.Members[0], d.Members[1])
	s.checkAllWrites(d, n)
	d.WriteValues(n, 2)
	n.Stop()
	d.Verify(filepath.Join(n.Dir, "ledger"))
}

// Begins with the snapshot and needs no member's share. Then a node joins from the snapshot too.
func TestRecoveryBySealedSecrets(t *testing.T) {
	s := extractService(t, "p384")
	d := s.adopt()
	d.Adjust = func(config map[string]any) {
		enableSealing(config, s.file("common", machineKey))
		if c, ok := config["command"].(map[string]any)["recover"].(map[string]any); ok {
			c["previous_sealed_ledger_secret_location"] = s.file("sealed")
		}
	}
	files := drill.NodeFiles{Ledger: s.file("ledger"), Snapshots: s.file("snapshots")}
	n := d.Recover(files)
	d.Pass(n, d.OpenAction())
	d.WaitOpen()
	s.checkAllWrites(d, n)
	joined := d.Add(n, files)
	for _, n := range []*drill.Node{n, joined} {
		if !strings.Contains(n.Log(), "starting from a snapshot") {
			t.Errorf("%s did not start from the snapshot:\n%s", n.Dir, n.Log())
		}
	}
	s.checkAllWrites(d, joined)
}

// Uses the backup's snapshot and ledger. The next backup of the recovered service continues where
// the stored one ends.
func TestRecoveryFromTheBackup(t *testing.T) {
	s := extractService(t, "p256")
	before := glob(t, s.file("backup", "ledger", "*.committed"))
	d := s.adopt()
	n := d.Recover(drill.NodeFiles{
		Ledger: s.file("backup", "ledger"), Snapshots: s.file("backup", "snapshots"),
	})
	d.Reopen(n, d.Members[1], d.Members[2])
	s.checkAllWrites(d, n)
	n.Stop()
	s.run("backup", "run", s.file("backup"), "--ledger", filepath.Join(n.Dir, "ledger"),
		"--service-cert", d.CertFile())
	if later := glob(t, s.file("backup", "ledger", "*.committed")); len(later) <= len(before) {
		t.Errorf("the backup did not go on: %v", later)
	}
	s.run("backup", "verify", s.file("backup"), "--service-cert", d.CertFile())
}

// enableSealing lets a node seal its ledger secrets under a machine's key.
func enableSealing(config map[string]any, key string) {
	config["attestation"] = map[string]any{"virtual_sealing_key_file": key}
	config["output_files"].(map[string]any)["sealed_ledger_secret_location"] = "sealed"
}

func testBinary(t *testing.T) string {
	t.Helper()
	return fixture.Must(os.Executable())(t)
}

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	return fixture.Find(t, pattern)
}
