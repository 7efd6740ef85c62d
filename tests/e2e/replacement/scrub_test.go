//go:build integration

package replacement

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger/snapshot"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func scrubOften(config map[string]any) {
	ledger := service.ConfigObject(config, "ledger")
	ledger["scrub_interval"], ledger["scrub_percent"] = "100ms", 100
	for _, i := range service.Interfaces(config) {
		i.(map[string]any)["enabled_operator_features"] = []string{"SnapshotRead", "LedgerChunkRead"}
	}
}

// waitFile waits until a file matches a pattern, and returns its path and content.
func waitFile(t *testing.T, pattern ...string) (path string, content []byte) {
	service.Wait(t, fmt.Sprint("there is ", pattern), func() bool {
		return len(fixture.Find(t, pattern...)) > 0
	})
	path = fixture.Find(t, pattern...)[0]
	return path, fixture.File(t, path)
}

// replaceFile changes a file in one step, so that the node sees no half of it.
func replaceFile(t *testing.T, path string, content []byte) {
	fixture.Write(t, path+".new", content)
	fixture.Check(t, os.Rename(path+".new", path))
}

func flipped(content []byte) []byte {
	b := bytes.Clone(content)
	b[len(b)/2] ^= 1
	return b
}

func waitContent(t *testing.T, path string, want []byte) {
	t.Helper()
	service.Wait(t, path+" is mended", func() bool {
		got, _ := os.ReadFile(path)
		return bytes.Equal(got, want)
	})
}

func waitStatus(t *testing.T, url, cert string, exit int, parts ...string) {
	t.Helper()
	service.RetryUntil(t, "status tells", func() error {
		code, out := service.Run(t, "status", "--url", url, "--service-cert", cert, "--memory", "none")
		for _, part := range parts {
			if code != exit || !strings.Contains(out, part) {
				return fmt.Errorf("want %q, got exit code %d: %s", part, code, out)
			}
		}
		return nil
	})
}

func TestANodeMendsItsFilesFromAnother(t *testing.T) {
	w := &testService{service.Start(t, service.Options{
		Nodes: 2, App: service.Register,
		Adjust: func(_ int, config map[string]any) { scrubOften(config) },
	})}
	other, n := w.Nodes()[0], w.Nodes()[1]
	old := w.Put(w.Leader(), "old", "value")
	w.Pass(service.Action{Name: "trigger_ledger_chunk"})
	w.waitWholeLedger(n, true)
	path, good := waitFile(t, n.Dir, "ledger", "ledger_1-*.committed")

	obstacle := path + ".unusable" // a folder of this name keeps the bad file in its place
	fixture.Check(t, os.Mkdir(obstacle, 0o755))
	replaceFile(t, path, flipped(good))
	cert := w.File("service_cert.pem")
	waitStatus(t, other.URL, cert, 3, n.ID[:8]+"… has no good copy of "+filepath.Base(path), "a follower")
	w.waitWholeLedger(n, false)
	w.waitSeries(n, `concordat_damaged_files{place="ledger"} 1`)

	fixture.Check(t, os.Remove(obstacle))
	waitContent(t, path, good)
	fixture.Check(t, os.Remove(path))
	waitContent(t, path, good)
	w.waitWholeLedger(n, true)
	mustOutput(w, "backup", "run", t.TempDir(), "--url", n.URL, "--service-cert", cert)
	waitStatus(t, other.URL, cert, 0, "all is well", "no damage is known; the backup")
	w.verifyReceipt(n, old)
}

func (w *testService) waitSeries(n *sandbox.Node, line string) {
	w.Helper()
	w.waitResponse(n, "/node/metrics", "text/plain", "\n"+line+"\n")
}

func TestALoneNodeWithAnArchive(t *testing.T) {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	backup := t.TempDir()
	gateway, _ := s.ServeBackup(nil, backup)
	s.Adjust = func(config map[string]any) {
		scrubOften(config)
		service.ConfigObject(config, "ledger")["archive_url"] = gateway
	}
	n := s.Found()
	s.Pass(n, drill.App(), s.OpenAction())
	s.WaitOpen()
	url, cert := fixture.Must(n.URL())(t), s.CertFile()
	state, content := waitFile(t, n.Dir, "snapshots", "*.committed") // of the opening
	name, _ := snapshot.ParseName(filepath.Base(state))
	s.Pass(n, drill.Action{Name: "trigger_ledger_chunk"})
	waitFile(t, n.Dir, "ledger", fmt.Sprintf("ledger_%d-*.committed", name.Seqno+1))
	code, out := service.Run(t, "backup", "run", backup, "--url", url, "--service-cert", cert)
	fixture.Equal(t, code, 0, out)
	c := service.HTTP(t, s.Cert, nil)
	for _, bad := range []string{"", "x", "1", "99999"} {
		reply := service.Send(t, c, http.MethodPost, url+"/node/backup:report?snapshot="+bad, nil, "")
		fixture.Equal(t, reply.Status, http.StatusBadRequest, bad)
	}

	t.Log("a damaged ledger file comes from the archive")
	path, good := waitFile(t, n.Dir, "ledger", "ledger_1-*.committed")
	replaceFile(t, path, flipped(good))
	waitContent(t, path, good)
	waitStatus(t, url, cert, 0, "the backup's newest snapshot is ", "minute")

	t.Log("nobody has the snapshot, until there is a newer one")
	replaceFile(t, state, flipped(content))
	waitStatus(t, url, cert, 3, "has no good copy of "+name.String(), "trigger_snapshot")
	fixture.Check(t, os.Remove(state))
	waitStatus(t, url, cert, 3, "lacks "+name.String())
	s.Pass(n, drill.Action{Name: "trigger_snapshot"})
	waitStatus(t, url, cert, 0, "all is well")
}
