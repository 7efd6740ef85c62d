package browser

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"concordat/node/tools/follow/memdir"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The operator recovers from an older copy. The console says so, and signs no vote for it.
func TestConsoleRefusesVoteForRollback(t *testing.T) {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "", ""))
	s.Adjust = func(config map[string]any) {
		for _, i := range service.Interfaces(config) {
			i.(map[string]any)["enabled_operator_features"] = []string{"LedgerChunkRead"}
		}
	}
	n := s.Found()
	s.Pass(n, drill.App(), s.OpenAction())
	s.WaitOpen()
	older, dir, shared := filepath.Join(t.TempDir(), "ledger"), t.TempDir(), t.TempDir()
	n.CopyLedger(older)
	s.WriteValues(n, 3)
	me, key := s.Members[0], filepath.Join(t.TempDir(), "key.pem")
	fixture.Write(t, key, me.Key)
	fixture.Write(t, filepath.Join(shared, "<img src=x>.json"), "{")
	as := []string{"--member-cert", s.File(me.Name + "_cert.pem"), "--member-key", key}
	follower := func(urls, cert string) (stop func()) {
		c := service.Command(t, append([]string{
			"follow", urls, "--service-cert", cert, "--into", dir, "--roots", shared,
			"--alert-after", "1s", "--allow", "virtual",
		}, as...)...)
		c.Env = append(os.Environ(), "XDG_STATE_HOME="+t.TempDir())
		fixture.Check(t, c.Start())
		stop = func() { c.Process.Kill(); c.Wait() }
		t.Cleanup(stop)
		return stop
	}
	pages := func(n *drill.Node) *tab {
		return openTab(t, startPageServer(t, append([]string{
			"console", "--url", fixture.Must(n.URL())(t), "--service-cert", s.CertFile(),
			"--memory", dir,
		}, as...)...))
	}
	first := s.CertFile()
	stop := follower(fixture.Must(n.URL())(t), first)
	service.Wait(t, "the follower remembers the end", func() bool {
		status, err := memdir.In(dir).Status()
		return err == nil && status.Remembered == n.Commit().String()
	})
	p := pages(n)
	p.press("Follower")
	p.waitText("No alerts")
	n.Kill()
	p.waitText("Stalled") // the page needs no node

	stop()
	n = s.Recover(drill.NodeFiles{Ledger: older})
	follower(fixture.Must(n.URL())(t), first)
	text := fixture.Must(json.Marshal(map[string]any{"actions": []drill.Action{s.OpenAction()}}))(t)
	fixture.Must(fixture.Must(n.Client())(t).Propose(t.Context(), s.Members[1].Member, text))(t)
	p = pages(n)
	p.press("Proposals")
	p.press("Open the service")
	p.press("Vote yes")
	p.waitText("are missing. Nothing was sent")
	p.waitText("Rollback detected")
	p.press("see what your follower found")
	p.waitText("<img src=x>.json")
	p.auditAccessibility("console-follower")
}
