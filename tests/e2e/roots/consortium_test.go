//go:build integration

// Package roots runs followers of three organisations beside a service that is recovered from old
// copies, and made into two.
package roots

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// consortium is a service of one node, and its organisations.
type consortium struct {
	*drill.Service
	first *drill.Node
	orgs  []*org
}

func foundConsortium(t *testing.T) *consortium {
	t.Parallel()
	c := &consortium{
		Service: drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "", "", "")),
	}
	c.Threshold = 2
	c.Adjust = func(config map[string]any) {
		for _, i := range service.Interfaces(config) {
			i.(map[string]any)["enabled_operator_features"] = []string{"LedgerChunkRead"}
		}
	}
	c.first = c.Found()
	c.Pass(c.first, drill.App(), c.OpenAction())
	c.WaitOpen()
	for _, m := range c.Members {
		o := &org{consortium: c, Member: m, home: t.TempDir()}
		fixture.Write(t, o.file("key.pem"), m.Key)
		fixture.Write(t, o.file("enc.pem"), fixture.Must(m.Encryption.PEM())(t))
		c.orgs = append(c.orgs, o)
	}
	c.WriteValues(c.first, 5)
	return c
}

// copyLedger returns the ledger as it is now, and the first transaction that a recovery from it
// lacks.
func (c *consortium) copyLedger() (_ drill.NodeFiles, first ledger.TxID) {
	dir := filepath.Join(c.TempDir(), "ledger")
	c.first.CopyLedger(dir)
	c.WriteValues(c.first, 5)
	for _, e := range service.Ledger(c, dir) {
		if receipt.IsSignature(e.Public.Writes) {
			first = ledger.TxID{View: e.ID().View, Seqno: e.Seqno + 1}
		}
	}
	return drill.NodeFiles{Ledger: dir}, first
}

// serviceEndpoint is a node, with the certificate of its service.
type serviceEndpoint struct{ url, cert string }

func (c *consortium) endpointAt(n *drill.Node) serviceEndpoint {
	cert := fixture.Save(c, "service_cert.pem", c.Cert)
	return serviceEndpoint{fixture.Must(n.URL())(c), cert}
}

// openingProposalFile returns the file of the proposal that opens the newest service.
func (c *consortium) openingProposalFile() string {
	file := filepath.Join(c.TempDir(), "open.json")
	fixture.Write(c, file, fixture.Encode(c, map[string]any{
		"actions": []drill.Action{c.OpenAction()},
	}))
	return file
}

// org is a member, with a machine of its own.
type org struct {
	*consortium
	*drill.Member
	home     string
	follower *exec.Cmd
}

func (o *org) file(name string) string { return filepath.Join(o.home, name) }
func (o *org) dir() string             { return o.file("copy") }
func (o *org) cert() string            { return o.File(o.Member.Name + "_cert.pem") }

func (o *org) command(args ...string) *exec.Cmd {
	c := service.Command(o.TB, args...)
	c.Dir, c.Env = o.home, append(os.Environ(), "XDG_STATE_HOME="+o.home, "CONCORDAT_MEMORY=")
	return c
}

// run checks the exit code of a command and words in its output, and returns the output.
func (o *org) run(code int, words string, args ...string) string {
	o.Helper()
	c := o.command(args...)
	out, _ := c.CombinedOutput()
	if c.ProcessState.ExitCode() != code || !strings.Contains(string(out), words) {
		o.Fatalf("%v: exit code %d, want %d and %q:\n%s", args, c.ProcessState.ExitCode(), code,
			words, out)
	}
	return string(out)
}

// runAsMember runs a command as this member at a site. The member knows that silent nodes are off.
func (o *org) runAsMember(at serviceEndpoint, code int, words string, args ...string) string {
	o.Helper()
	return o.run(code, words, append(args, "--url", at.url, "--service-cert", at.cert,
		"--member-cert", o.cert(), "--member-key", "key.pem", "--accept", "SilentNodes")...)
}

func (o *org) submitShare(at serviceEndpoint, code int, words string, more ...string) {
	o.Helper()
	o.runAsMember(at, code, words,
		append([]string{"recover", "submit-share", "--recovery-key", "enc.pem"}, more...)...)
}

var proposalID = regexp.MustCompile(`(?m)^[0-9a-f]{64}`)

// startFollower starts the organisation's follower, in place of one that runs.
func (o *org) startFollower(at serviceEndpoint, more ...string) {
	o.stop()
	c := o.command(append([]string{
		"follow", at.url, "--service-cert", at.cert, "--into", "copy", "--member-cert", o.cert(),
		"--member-key", "key.pem", "--remember-every", "200ms", "--allow", "virtual",
	}, more...)...)
	log := fixture.Must(os.Create(o.file("log")))(o.TB)
	defer log.Close()
	c.Stderr = log
	fixture.Check(o.TB, c.Start())
	o.follower = c
	o.Cleanup(func() {
		_ = c.Wait() // the end of the test killed it
		if o.Failed() && o.follower == c {
			o.Logf("follower of %s:\n%s", o.Member.Name, o.log())
		}
	})
}

func (o *org) log() string { return string(fixture.File(o.TB, o.file("log"))) }

func (o *org) stop() {
	if c := o.follower; c != nil {
		fixture.Check(o.TB, c.Process.Signal(syscall.SIGTERM))
		if err := c.Wait(); err != nil {
			o.Fatalf("the follower ended with %v:\n%s", err, o.log())
		}
		o.follower = nil
	}
}

// waitRemembered waits until the memory has a node's commit, with the member's signature and the
// evidence of the commit.
func (o *org) waitRemembered(n *drill.Node) {
	o.Helper()
	want := n.Commit()
	service.RetryUntil(o.TB, "the follower remembers "+want.String(), func() error {
		r, err := memdir.In(o.dir()).Root()
		if err == nil && (r.ID.View < want.View || r.ID.Seqno < want.Seqno || r.Member != o.ID ||
			!r.Committed()) {
			err = fmt.Errorf("it has %s", r.ID)
		}
		return err
	})
}

// waitStatus waits until `follow status` has an exit code and words.
func (o *org) waitStatus(code int, words ...string) {
	o.Helper()
	service.RetryUntil(o.TB, fmt.Sprintf("the status has %q", words), func() error {
		c := o.command("follow", "status", "copy")
		out, _ := c.CombinedOutput()
		missing := func(w string) bool { return !strings.Contains(string(out), w) }
		if c.ProcessState.ExitCode() != code || slices.ContainsFunc(words, missing) {
			time.Sleep(300 * time.Millisecond) // each try is a process
			return fmt.Errorf("exit code %d:\n%s", c.ProcessState.ExitCode(), out)
		}
		return nil
	})
}
