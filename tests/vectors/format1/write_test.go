//go:build integration

package format1

import (
	"archive/zip"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/revision"
)

var write = flag.Bool("write", false,
	"write the stored services that are not there, with the released version")

var curves = map[string]string{"p384": "Secp384R1", "p256": "Secp256R1"}

// days is the validity of the certificates, long enough that the files do not expire.
const days = 36500

// Writes the services in testdata, which the released version runs.
func TestWrite(t *testing.T) {
	if !*write {
		t.Skip("the stored services stay as they are, without -write")
	}
	program := fixture.Must(revision.Build(fixture.Root(t), revision.First,
		"./node/cmd/concordat"))(t)
	for name, life := range map[string]func(*writer){"p384": writeLong, "p256": writeShort} {
		if _, err := os.Stat(archivePath(name)); err == nil {
			t.Logf("%s is there and stays", archivePath(name))
			continue
		}
		t.Run(name, func(t *testing.T) { life(newWriter(t, program, curves[name])) })
	}
}

// writer collects the files of a service that the released version runs.
type writer struct {
	*drill.Service
	t    *testing.T
	kept string // the folder to store
	facts
}

func newWriter(t *testing.T, program, curve string) *writer {
	w, constitution := &writer{t: t, kept: t.TempDir()}, releasedConstitution(t)
	common := filepath.Join(w.kept, "common")
	fixture.Check(t, os.Mkdir(common, 0o755))
	fixture.Write(t, filepath.Join(common, "README"), "TEST KEYS: made for these files, known to everybody. They protect nothing.\n")
	for i, c := range []elliptic.Curve{elliptic.P384(), elliptic.P256(), elliptic.P384()} {
		writeMember(t, filepath.Join(common, fmt.Sprintf("member%d_", i)), c)
	}
	w.Service = drill.New(t, program, t.TempDir(), drill.RecordedMembers(t, w.kept))
	w.Threshold = 2
	w.Adjust = func(config map[string]any) {
		config["node_certificate"].(map[string]any)["curve_id"] = curve
		config["node_certificate"].(map[string]any)["initial_validity_days"] = days
		config["ledger"].(map[string]any)["chunk_size"] = "30KB"
		enableSealing(config, filepath.Join(common, machineKey))
		command := config["command"].(map[string]any)
		for _, kind := range []string{"start", "recover"} {
			if c, ok := command[kind].(map[string]any); ok {
				c["initial_service_certificate_validity_days"] = days
			}
		}
		if start, ok := command["start"].(map[string]any); ok {
			rules := start["service_configuration"].(map[string]any)
			rules["maximum_node_certificate_validity_days"],
				rules["maximum_service_certificate_validity_days"] = days, days
			start["constitution_files"] = constitution
		}
	}
	return w
}

// releasedConstitution returns the files of the constitution in the released version.
func releasedConstitution(t *testing.T) (files []string) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{
		"validate.js", "apply.js", "resolve.js", "actions.js", "virtual.js",
	} {
		path := filepath.Join(dir, name)
		fixture.Write(t, path, fixture.Must(exec.Command("git", "-C", fixture.Root(t),
			"show", revision.First+":governance/constitution/js/"+name).Output())(t))
		files = append(files, path)
	}
	return files
}

func writeMember(t *testing.T, prefix string, curve elliptic.Curve) {
	t.Helper()
	window := keys.ValidForDays(time.Now(), days)
	m := fixture.Must(keys.NewMember(rand.Reader, "test key", window))(t)
	key, cert, err := keys.NewIdentity(rand.Reader, curve, "test key", window)
	fixture.Check(t, err)
	for name, text := range map[string][]byte{
		"cert": cert, "privk": fixture.Must(key.PEM())(t), "enc_privk": m.EncryptionKey,
	} {
		fixture.Write(t, prefix+name+".pem", text)
	}
}

// writeLong makes a service with every kind of change of keys: a rekey, new certificates, a
// recovery.
func writeLong(w *writer) {
	n := w.Found()
	w.Pass(n, drill.App(), w.OpenAction())
	w.WaitOpen()
	w.WriteValues(n, 4)
	person := w.Members[0]
	w.Pass(n, drill.Action{
		Name: "set_user", Args: map[string]any{
			"cert": string(person.Cert), "user_data": map[string]any{"team": "gold"},
		},
	},
		drill.Action{
			Name: "set_member_data", Args: map[string]any{
				"member_id": person.ID, "member_data": map[string]any{"name": "first"},
			},
		})
	w.Pass(n, drill.Action{Name: "trigger_ledger_rekey"})
	w.WriteValues(n, 3)
	renewed := map[string]any{
		"valid_from": time.Now().UTC().Format("060102150405Z"), "validity_period_days": days,
	}
	w.Pass(n, drill.Action{Name: "set_service_certificate_validity", Args: renewed},
		drill.Action{Name: "set_all_nodes_certificate_validity", Args: renewed})
	w.storeRenewedCert(n)
	w.WriteValues(n, 3)
	w.takeSnapshot(n)
	w.WriteValues(n, 2)
	w.storeReceipts(n, 0)
	n.Kill()

	before := len(w.Written())
	n = w.Recover(n.Files())
	w.Reopen(n, w.Members[1], w.Members[2])
	w.WriteValues(n, 3)
	w.takeSnapshot(n)
	w.WriteValues(n, 2)
	w.storeReceipts(n, before)
	w.waitForSealedSecret(n)
	n.Kill()
	for _, name := range []string{"ledger", "snapshots", "sealed"} {
		fixture.Check(w.t, os.CopyFS(filepath.Join(w.kept, name),
			os.DirFS(filepath.Join(n.Dir, name))))
	}
	w.store()
}

// writeShort makes a young service. Only its backup is stored.
func writeShort(w *writer) {
	n := w.Found()
	w.Pass(n, drill.App(), w.OpenAction())
	w.WaitOpen()
	w.WriteValues(n, 3)
	w.takeSnapshot(n)
	w.WriteValues(n, 2)
	w.takeSnapshot(n) // it ends a chunk, and a backup copies only whole ones
	w.storeReceipts(n, 0)
	n.Stop()
	place := filepath.Join(w.kept, "backup")
	out, err := exec.CommandContext(w.t.Context(), w.Binary, "backup", "run", place,
		"--ledger", filepath.Join(n.Dir, "ledger"),
		"--snapshots", filepath.Join(n.Dir, "snapshots"),
		"--service-cert", w.CertFile()).CombinedOutput()
	if err != nil {
		w.t.Fatalf("backup run: %v\n%s", err, out)
	}
	w.store()
}

// takeSnapshot lets the members ask for one, and waits for the file.
func (w *writer) takeSnapshot(n *drill.Node) {
	w.t.Helper()
	pattern := filepath.Join(n.Dir, "snapshots", "*.committed")
	before := len(glob(w.t, pattern))
	w.Pass(n, drill.Action{Name: "trigger_snapshot"})
	for end := time.Now().Add(drill.Timeout); len(glob(w.t, pattern)) == before; time.Sleep(50 *
		time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatal("there is no snapshot")
		}
	}
}

// storeReceipts stores those of the writes from one on, in both forms.
func (w *writer) storeReceipts(n *drill.Node, from int) {
	w.t.Helper()
	c := fixture.Must(n.Client())(w.t)
	defer c.Close()
	for _, x := range w.Written()[from:] {
		r := storedWrite{
			Tx: x.ID.String(), Table: x.Table, Key: x.Key, Value: x.Value, Service: string(w.Cert),
		}
		for form, to := range map[string]*[]byte{"": &r.JSON, "&format=cose": &r.COSE} {
			*to = w.receipt(n, x.ID, form)
		}
		w.Writes = append(w.Writes, r)
	}
}

func (w *writer) receipt(n *drill.Node, id ledger.TxID, form string) []byte {
	w.t.Helper()
	c := fixture.Must(n.Client())(w.t)
	defer c.Close()
	for end := time.Now().Add(drill.Timeout); ; time.Sleep(50 * time.Millisecond) {
		a, err := c.Do(w.t.Context(), http.MethodGet,
			"/node/receipt?transaction_id="+id.String()+form, nil, nil)
		if err == nil && a.Status == http.StatusOK {
			return a.Body
		}
		if time.Now().After(end) {
			w.t.Fatalf("the receipt of %s: %+v, %v", id, a, err)
		}
	}
}

// storeRenewedCert stores the service's new certificate, which has the same key.
func (w *writer) storeRenewedCert(n *drill.Node) {
	w.t.Helper()
	var v struct {
		Cert string `json:"service_certificate"`
	}
	fixture.Check(w.t, n.Get("/node/network", &v))
	if v.Cert == string(w.Cert) {
		w.t.Fatal("the service has its old certificate")
	}
	w.Cert = []byte(v.Cert)
	w.CertHistory = [][]byte{w.Cert}
}

// waitForSealedSecret waits until the node has sealed a ledger secret.
func (w *writer) waitForSealedSecret(n *drill.Node) {
	w.t.Helper()
	for end := time.Now().Add(drill.Timeout); len(glob(w.t,
		filepath.Join(n.Dir, "sealed", "*.json"))) == 0; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatal("nothing is sealed")
		}
	}
}

// store writes all collected files into one file of testdata.
func (w *writer) store() {
	w.t.Helper()
	for _, cert := range w.CertHistory {
		w.Services = append(w.Services, string(cert))
	}
	text := fixture.Must(json.MarshalIndent(w.facts, "", " "))(w.t)
	fixture.Write(w.t, filepath.Join(w.kept, factsFile), text)
	// stored files are never replaced
	f := fixture.Must(os.OpenFile(archivePath(filepath.Base(w.t.Name())),
		os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644))(w.t)
	defer f.Close()
	z := zip.NewWriter(f)
	fixture.Check(w.t, z.AddFS(os.DirFS(w.kept)))
	fixture.Check(w.t, z.Close())
}
