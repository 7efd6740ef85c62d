//go:build integration

// Package follow tests `concordat follow` with real nodes.
package follow

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// organisation runs a follower, with a feed in a file.
type organisation struct {
	*testing.T
	dir   string
	flags []string
	cmd   *exec.Cmd // nil while no follower runs
}

// newOrganisation keeps the certificate that the service has now.
func newOrganisation(t *testing.T, cert []byte, flags ...string) *organisation {
	o := &organisation{T: t, dir: t.TempDir()}
	fixture.Write(t, o.file("cert.pem"), cert)
	fixture.Write(t, o.file("log"), "")
	o.flags = append(flags, "--service-cert", o.file("cert.pem"), "--into", o.file("copy"),
		"--feed", o.file("feed"), "--allow", "virtual")
	t.Cleanup(func() {
		if o.kill(); t.Failed() {
			t.Logf("log of a follower:\n%s", o.log())
		}
	})
	return o
}

func (o *organisation) file(name string) string { return filepath.Join(o.dir, name) }
func (o *organisation) log() string             { return string(fixture.File(o, o.file("log"))) }

func (o *organisation) args(sources ...string) []string {
	return append([]string{"follow", strings.Join(sources, ",")}, o.flags...)
}

func (o *organisation) start(sources ...string) {
	log := fixture.Must(os.OpenFile(o.file("log"), os.O_WRONLY|os.O_APPEND, 0))(o)
	defer log.Close()
	o.cmd = service.Command(o, o.args(sources...)...)
	o.cmd.Stderr = log
	fixture.Check(o, o.cmd.Start())
}

// kill ends the follower as kill -9 does. It must not have ended by itself.
func (o *organisation) kill() {
	if o.cmd == nil {
		return
	}
	_, _ = o.cmd.Process.Kill(), o.cmd.Wait()
	if o.cmd.ProcessState.Exited() {
		o.Errorf("the follower ended with exit code %d", o.cmd.ProcessState.ExitCode())
	}
	o.cmd = nil
}

func (o *organisation) stop() {
	fixture.Check(o, o.cmd.Process.Signal(os.Interrupt))
	err := o.cmd.Wait()
	o.cmd = nil
	fixture.Check(o, err)
}

func (o *organisation) waitLog(words string) {
	o.Helper()
	service.Wait(o, "the follower says "+words,
		func() bool { return strings.Contains(o.log(), words) })
}

// waitFeedThrough waits until the feed has a transaction, and returns it up to there.
func (o *organisation) waitFeedThrough(id ledger.TxID) (feed string) {
	o.Helper()
	service.Wait(o, fmt.Sprint("the feed has ", id), func() bool {
		text, _ := os.ReadFile(o.file("feed")) // it may not be there yet
		feed = feedThrough(string(text), id)
		return feed != ""
	})
	return feed
}

// feedThrough returns a feed up to the last line of a transaction, "" if it has none.
func feedThrough(feed string, id ledger.TxID) string {
	start := strings.LastIndex(feed, fmt.Sprintf(`{"id":"%s"`, id))
	if start < 0 || !strings.Contains(feed[start:], "\n") {
		return ""
	}
	return feed[:start+strings.Index(feed[start:], "\n")+1]
}

// feedLine is a line of a feed.
type feedLine struct {
	ID, After, Kind string
	FirstLost       string `json:"first_lost"`
	Governance      struct{ Discrepancies []string }
	Nodes           []struct{ Fault string }
	Tables          []struct {
		Name   string
		Writes []struct{ Key, Value string }
	}
}

// checkFeedComplete checks that a feed has every transaction once and in order, and nothing that is
// wrong. It returns the lines by their ids.
func checkFeedComplete(t *testing.T, feed string) map[string]feedLine {
	t.Helper()
	lines, last := map[string]feedLine{}, ledger.TxID{}
	for text := range strings.Lines(feed) {
		var l feedLine
		fixture.Check(t, json.Unmarshal([]byte(text), &l))
		id := fixture.Must(ledger.ParseTxID(l.ID))(t)
		if l.Kind != "loss" && id.Seqno != last.Seqno+1 || last.Seqno > 0 && l.After != last.String() {
			t.Fatalf("after %v comes %.100s", last, text)
		}
		if len(l.Governance.Discrepancies) > 0 || len(l.Nodes) > 0 && l.Nodes[0].Fault != "" {
			t.Errorf("%s: %v %v", l.ID, l.Governance, l.Nodes)
		}
		lines[l.ID], last = l, id
	}
	return lines
}

// expectRow checks that a line has one row.
func (l feedLine) expectRow(t *testing.T, table, key, value string) {
	t.Helper()
	if len(l.Tables) != 1 || l.Tables[0].Name != table || len(l.Tables[0].Writes) != 1 ||
		l.Tables[0].Writes[0].Key != key || l.Tables[0].Writes[0].Value != value {
		t.Errorf("%s %s = %s was written, and the feed has %+v", table, key, value, l)
	}
}

// The command reads a ledger that CCF wrote, with its recoveries and private rows.
func TestALedgerOfCCF(t *testing.T) {
	from := fixture.Dir(t, "ccf-services", "recover_twice_log")
	common := func(name string) string { return filepath.Join(from, "common", name) }
	o := newOrganisation(t, fixture.File(t, common("service_cert_0.pem")), "--once", "--uncommitted",
		"--recovery-key", common("member0_enc_privk.pem"),
		"--recovery-key", common("member1_enc_privk.pem"))
	for range 2 { // the second run adds nothing
		code, out := service.Run(t, o.args(filepath.Join(from, "ledger"))...)
		if code != 0 || !strings.Contains(out, "up_to=6.89") {
			t.Fatalf("exit code %d\n%s", code, out)
		}
		feed := string(fixture.File(t, o.file("feed")))
		fixture.Equal(t, len(checkFeedComplete(t, feed)), 89)
		fixture.Equal(t, strings.Contains(feed, `{"name":"records"`), true)
		fixture.Equal(t, strings.Count(feed, "the service was opened by"), 3)
	}
	service.Verify(t, common("service_cert.pem"), o.file("copy/ledger"))
	code, out := service.Run(t, o.args(fixture.Dir(t, "ccf-services", "trio_log", "ledger"))...)
	if code != 4 || !strings.Contains(out, "is not the transaction 6.89 that this follower verified") {
		t.Errorf("another ledger: exit code %d\n%s", code, out)
	}
}

// A wrong command line is refused before anything is written.
func TestBadCommandLineIsRefused(t *testing.T) {
	o := newOrganisation(t, fixture.Read(t, "ccf-services", "solo_js", "common", "service_cert.pem"))
	fixture.Write(t, o.file("short"), "short")
	for words, flags := range map[string][]string{
		"no folder of ledger files": {o.file("nowhere")},
		"want https://HOST:PORT":    {"http://127.0.0.1:1"},
		"want app, governance":      {"--kind", "apps"},
		"--after":                   {"--after", "7"},
		"needs --webhook-secret":    {"--webhook", "http://127.0.0.1:1"},
		"at least 24 bytes":         {"--webhook", "http://127.0.0.1:1", "--webhook-secret", o.file("short")},
		"needs --listen-token":      {"--listen", "127.0.0.1:0", "--recovery-key", "key.pem"},
		"--allow":                   {"--allow", "anything"},
	} {
		if code, out := service.Run(t, append(o.args(o.dir), flags...)...); code != 2 ||
			!strings.Contains(out, words) {
			t.Errorf("%q: exit code %d\n%s", flags, code, out)
		}
	}
	fixture.Equal(t, len(fixture.Must(filepath.Glob(o.file("copy*")))(t)), 0)
}
