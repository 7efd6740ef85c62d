//go:build integration

package jobs

import (
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/watchdog"
	"concordat/tests/service"
)

var floodJobs = flag.Int("jobs", 10_000, "the number of jobs that are due at once: a multiple of 1000")

func waitForOutput(t *testing.T, words string, args ...string) {
	t.Helper()
	service.RetryUntil(t, words, func() error {
		if code, out := service.Run(t, args...); code == 0 || !strings.Contains(out, words) {
			return fmt.Errorf("exit code %d: %s", code, out)
		}
		return nil
	})
}

func statusCommand(url, cert string) []string {
	return []string{"status", "--url", url, "--service-cert", cert, "--memory", "none"}
}

// Jobs are in the snapshot from which the service is recovered, and after it.
func TestRecovery(t *testing.T) {
	t.Parallel()
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	s.Threshold = 1
	old := s.Found()
	s.Pass(old, s.OpenAction())
	s.WaitOpen()
	c := caller{t, service.HTTP(t, s.Cert, nil), fixture.Must(old.URL())(t)}
	c.send("POST", "/schedule/before/3/0").Must(200)
	c.send("POST", "/schedule/recovered/2/0").Must(200)
	waitForOutput(t, "2 jobs fail at /app/count/{name}", statusCommand(c.url, s.CertFile())...)
	service.Send(t, c.http, "GET", c.url+"/node/metrics", http.Header{"Accept": {"text/plain"}}, "").
		Contains("concordat_jobs_failing 2")
	snapshots := func() int { return len(fixture.Find(t, old.Files().Snapshots, "*.committed")) }
	before := snapshots()
	s.Pass(old, drill.Action{Name: "trigger_snapshot"})
	service.Wait(t, "a snapshot", func() bool { return snapshots() > before })
	c.send("POST", "/schedule/recovered/2/%d", time.Now().Add(time.Second).UnixMilli()).Must(200)
	s.KillAll()

	n := s.Recover(old.Files())
	s.Reopen(n, s.Members[0])
	c = caller{t, service.HTTP(t, s.Cert, nil), fixture.Must(n.URL())(t)}
	service.Wait(t, "the jobs", func() bool { return c.runs("recovered") >= 4 })
	c.send("POST", "/schedule/after/1/0").Must(200)
	service.Wait(t, "a later job", func() bool { return c.runs("after") == 1 })
	fixture.Equal(t, c.runs("before"), 3)
	fixture.Equal(t, c.runs("recovered"), 4)
	n.WaitWholeLedger()
	n.Stop()
	checkLedger(t, n.Files().Ledger)
}

func TestRequestsAndVotesPassAFloodOfJobs(t *testing.T) {
	t.Parallel()
	s := service.Start(t, service.Options{Nodes: 1, Bare: true, ChunkSize: "20MB"})
	c := caller{t, s.HTTP(""), s.Leader().URL}
	due := time.Now().Add(time.Hour).UnixMilli()
	for i := range *floodJobs / 1000 {
		c.send("POST", "/schedule/flood/1000/%d?%d", due, i).Must(200)
	}
	c.send("POST", "/stamp/%d", due).Must(200)
	c.send("POST", "/schedule/waker/1/0").Must(200)
	service.Wait(t, "the first job", func() bool { return c.runs("put-back") > 0 })
	began := time.Now()
	c.send("POST", "/schedule/meanwhile/1/0").Must(200)
	s.Pass(service.Action{Name: "trigger_ledger_chunk"})
	t.Logf("a write and a vote took %v, and ended after %d jobs", time.Since(began),
		c.runs("put-back"))
	done := c.runs("flood")
	fixture.Equal(t, done, 0, "all jobs are still due")
	c.send("PUT", "/count/ebb").Must(200)
	for done < *floodJobs {
		service.Wait(t, "further jobs", func() bool {
			return c.runs("flood") >= min(done+1000, *floodJobs)
		})
		done = c.runs("flood")
		watchdog.Progress()
	}
	t.Logf("all jobs took %v", time.Since(began))
	fixture.Equal(t, done, *floodJobs)
}

func TestAFollowerAlertsWhileTheTimeStrays(t *testing.T) {
	t.Parallel()
	s := service.Start(t, service.Options{Nodes: 1, Bare: true, Adjust: sandbox.ServeFiles})
	c := caller{t, s.HTTP(""), s.Leader().URL}
	stamp := func(skew time.Duration) {
		c.send("POST", "/stamp/%d", time.Now().Add(skew).UnixMilli()).Must(200)
	}
	stamp(-time.Hour)
	cert, folder := fixture.Save(t, "cert.pem", s.Cert()), filepath.Join(t.TempDir(), "copy")
	follower := service.Command(t, "follow", c.url, "--service-cert", cert, "--into", folder)
	follower.Stderr = t.Output()
	fixture.Check(t, follower.Start())
	defer follower.Wait()
	defer follower.Process.Kill()
	service.Wait(t, "the alert about a time that is behind", func() bool {
		stamp(-time.Hour)
		_, out := service.Run(t, "follow", "status", folder)
		return strings.Contains(out, "behind this machine's clock")
	})
	stamp(time.Hour)
	waitForOutput(t, "ahead of this machine's clock", "follow", "status", folder)
}

func TestABackupAlertsWhileTheTimeStrays(t *testing.T) {
	t.Parallel()
	s := service.Start(t, service.Options{Nodes: 2, Bare: true})
	c, backup := caller{t, s.HTTP(""), s.Leader().URL}, s.Backups()[0]
	service.Wait(t, "the false time", func() bool {
		return c.send("POST", "/stamp/%d", time.Now().AddDate(3, 0, 0).UnixMilli()).Status == 200
	})
	s.WaitLogLine(backup, "strays from this node's clock")
	waitForOutput(t, "days ahead of", statusCommand(c.url, fixture.Save(t, "cert.pem", s.Cert()))...)
}
