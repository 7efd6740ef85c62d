//go:build integration

package recovery

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"concordat/ledger/keyring"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// swapSource seals the body of a request, and responds with the one before it.
const swapSource = `export function swap(request) {
  const table = ccf.kv.notes, key = ccf.strToBuf("note");
  const before = table.has(key) && concordat.erasure.open(table.get(key));
  table.set(key, concordat.erasure.seal("ada", request.body.arrayBuffer()));
  return { body: before ? ccf.bufToStr(before) : "nothing" };
}`

var swapApp = drill.Action{Name: "set_js_app", Args: service.Args{"bundle": service.Args{
	"modules": []any{service.Args{"name": "app.js", "module": swapSource}},
	"metadata": service.Args{"endpoints": service.Args{"/swap": service.Args{"post": service.Args{
		"js_module": "app.js", "js_function": "swap", "mode": "readwrite",
		"forwarding_required": "always", "authn_policies": []string{"no_auth"},
		"openapi": service.Args{},
	}}}},
}}}

func (s *approvingService) send(n *drill.Node, method, path, body string) *service.Reply {
	return service.Send(s.t, service.HTTP(s.t, s.Cert, nil), method,
		fixture.Must(n.URL())(s.t)+path,
		http.Header{"Accept": {"text/plain"}}, body)
}

func (s *approvingService) swap(n *drill.Node, note string) *service.Reply {
	return s.send(n, http.MethodPost, "/app/swap", note)
}

func (s *approvingService) awaitKeyring(n *drill.Node) (status keyring.Status) {
	service.Wait(s.t, "the node has its keyring", func() bool {
		return n.Get("/node/keyring", &status) == nil && status.Current != nil
	})
	return status
}

func (s *approvingService) expect(code int, text string, args ...string) {
	s.t.Helper()
	if got, out := service.Run(s.t, args...); got != code || !strings.Contains(out, text) {
		s.t.Errorf("%v: exit code %d, want %d and %q:\n%s", args, got, code, text, out)
	}
}

func TestARecoveryWithoutTheKeyringNeedsAnOverrideAndAVote(t *testing.T) {
	t.Parallel()
	s := newApprovingService(t)
	s.Pass(s.first, drill.Action{Name: "set_erasure"}, swapApp)
	lossID := s.awaitKeyring(s.first).Record.LossID()
	vote := "accept_keyring_loss --keyring " + lossID
	s.swap(s.first, "first").Text("nothing")
	sealed := s.swap(s.first, "second").Text("first").TxID()
	service.Wait(t, "the commit", func() bool { return s.first.Commit().Seqno >= sealed.Seqno })
	s.KillAll()

	own, elsewhere := filepath.Join(s.first.Dir, "keyring"), filepath.Join(s.Dir, "elsewhere")
	files, sandbox := s.Fingerprint(own), t.TempDir()
	plan := []string{"recover", "plan", s.first.Dir, "--service-cert", s.old}
	rehearse := []string{
		"recover", "rehearse", s.first.Dir, "--service-cert", s.old, "--staging", sandbox,
		"--member", s.File(s.Members[0].Name), "--member", s.File(s.Members[1].Name),
	}
	s.expect(cmdutil.ExitOK, "keyring: "+own, plan...)
	s.expect(cmdutil.ExitOK, "keyring, proven", rehearse...)
	fixture.Equal(t, maps.Equal(s.Fingerprint(own), files), true, "the copy is as it was")
	fixture.Equal(t, len(fixture.Must(os.ReadDir(sandbox))(t)), 0, "files of the rehearsal")

	fixture.Check(t, os.Rename(own, elsewhere))
	s.expect(cmdutil.ExitRefused, "no copy has the keyring", plan...)
	s.expect(cmdutil.ExitRefused, "no copy has the keyring", rehearse...)
	s.expect(cmdutil.ExitOK, elsewhere, append(slices.Clip(plan), "--keyring", elsewhere)...)
	s.expect(cmdutil.ExitOK, vote, append(slices.Clip(plan), "--accept-keyring-loss")...)

	n := s.Recover(s.first.Files())
	cert := s.CertFile()
	s.approve(n, 0, cert, cmdutil.ExitRefused, "--accept-keyring-loss")
	fixture.Equal(t, s.countOpenProposals(n), 0)
	var members sync.WaitGroup
	for i := range 2 {
		members.Go(func() { s.approve(n, i, cert, cmdutil.ExitOK, vote, "--accept-keyring-loss") })
	}
	members.Wait()
	s.WaitOpen()
	status := []string{"status", "--url", fixture.Must(n.URL())(t), "--service-cert", cert}
	s.swap(n, "refused").Must(http.StatusServiceUnavailable)
	s.expect(cmdutil.ExitNotReady, vote, status...)
	s.send(n, http.MethodGet, "/node/metrics", "").Contains("keyring_loaded 0", "keyring_stored 0")

	s.Pass(n, drill.Action{Name: "accept_keyring_loss", Args: service.Args{"keyring": lossID}})
	s.awaitKeyring(n)
	s.swap(n, "third").Text("nothing")
	s.swap(n, "fourth").Text("third")
	s.expect(cmdutil.ExitOK, "on 1 of 1 nodes; NO follower or backup", status...)
	s.send(n, http.MethodGet, "/node/metrics", "").Contains("keyring_loaded 1", "keyring_stored 1")
	s.send(n, http.MethodGet, "/gov/service/rules?api-version=2024-07-01", "").
		Contains(`"set_erasure":{"grace_seconds":604800}`)
}

// Only a folder that no command has named yet has the keyring.
func TestRecoverStartLooksForTheKeyring(t *testing.T) {
	t.Parallel()
	alice := orgs.FoundAlone(t)
	hasKeyring := func() bool {
		return strings.Contains(alice.Run("concordat status").Out, "on 1 of 1 nodes")
	}
	alice.Run("concordat gov new set_erasure --grace 2d --vote").Exits(0)
	alice.Run("concordat gov new set_erasure").Exits(0).Prints("172800")
	service.Wait(t, "the follower has the keyring", func() bool {
		return strings.Contains(alice.Run("concordat status").Out, "backup has a copy")
	})
	alice.Run("concordat backup run backup").Exits(0)
	alice.Node.Kill()
	fixture.Check(t, os.Rename(alice.Path("backup/keyring"), alice.Path("offsite")))
	for _, lost := range []string{"node", "follower"} {
		fixture.Check(t, os.RemoveAll(alice.Path(lost)))
	}

	const start, started = "concordat recover start backup", "the public ledger is read"
	alice.Run(start).Exits(cmdutil.ExitRefused).PrintsStderr("no copy has the keyring")
	without := alice.Start(start + " --accept-keyring-loss")
	without.WaitOutput(started)
	without.Kill()
	alice.Start(start + " --keyring offsite").WaitOutput(started)
	alice.Run("concordat recover approve --yes --accept SilentNodes").Exits(0).Prints("the service is open")
	service.Wait(t, "the node has the keyring", hasKeyring)
	fixture.Fails(t, fixture.Err(os.Stat(alice.Path(".recover-start"))), os.ErrNotExist)
}
