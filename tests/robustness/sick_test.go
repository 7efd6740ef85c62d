//go:build integration

package robustness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/fixture/soak"
	"concordat/tests/robustness/oplog"
	"concordat/tests/robustness/sick"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/robustness/workload"
	"concordat/tests/service"
	"concordat/tests/wan/wantest"
)

// What a service promises while one node is sick.
const (
	maxPauseTimeouts = 3 // election timeouts without a commit
	statusTimeout    = 30 * time.Second
	notReadyCode     = 3 // of status
)

// leastSickTime is how long a fault lasts although its checks hold.
var leastSickTime = soak.Choose(0, time.Minute)

// sickService is a service on hosts that can fall ill.
type sickService struct {
	*testcluster.Cluster
	hosts sick.Hosts
	users testcluster.Users
}

// TestSickNodes gives each fault to the primary and to a backup, all in one history.
func TestSickNodes(t *testing.T) {
	needBinary(t)
	s, rec := startSickService(t), oplog.NewRecorder()
	l := &workload.Clients{
		Cluster: s.Cluster, Recorder: rec, Seed: *firstSeed, Count: clients / 2, Waiting: waiters,
		Keys: registers, Delay: 20 * clientDelay,
	}
	fixture.Check(t, l.Start(t.Context()))
	defer l.Stop()
	for _, f := range sick.Faults {
		t.Run(f.Name+" at the primary", func(t *testing.T) { s.suffer(t, f, true) })
		t.Run(f.Name+" at a backup", func(t *testing.T) { s.suffer(t, f, false) })
	}
	disabling := slices.DeleteFunc(slices.Clone(sick.Faults),
		func(f sick.Fault) bool { return !f.Disables })
	sample := rand.New(rand.NewPCG(*firstSeed, 0)).Perm(len(disabling))
	for _, i := range sample[:soak.Choose(1, len(sample))] {
		f := disabling[i]
		t.Run(f.Name+" beside a late backup", func(t *testing.T) { s.sufferBesideLateBackup(t, f) })
	}
	service.Wait(t, "the history is long enough", func() bool {
		return rec.ResponseCount() >= minAnswers
	})
	l.Stop()
	stopAndCheck(t.Context(), t, s.Cluster, l, rec)
	checkCoverage(t, rec.History(), registerApp)
}

func startSickService(t *testing.T) *sickService {
	s := &sickService{}
	s.Cluster = startCluster(t, 3, func(o *testcluster.Options) {
		if o.Sites == nil {
			o.Sites, o.Link = wantest.Attached(t), sick.NearLink
		}
		hosts, err := sick.NewHosts(o.Sites, o.Link, o.Dir+"-hosts", o.Nodes)
		if errors.Is(err, sick.ErrUnsupported) {
			fixture.Missing(t, err)
		}
		wantest.Check(t, err)
		t.Cleanup(func() { fixture.NoError(t, hosts.Close()) })
		s.hosts, o.Hosts, o.Bare, o.ChunkSize = hosts, hosts, true, "1MB"
		o.ElectionTimeout = testcluster.NodeElectionTimeout
		o.Adjust = testcluster.DefaultMessageTimeout
	})
	s.users = fixture.Must(s.Users())(t)
	t.Cleanup(s.users.Close)
	return s
}

// suffer lets a fault last until the service has done all that it must.
func (s *sickService) suffer(t *testing.T, f sick.Fault, atPrimary bool) {
	primary := s.awaitWell(t)
	victim := primary
	if !atPrimary {
		victim = s.Nodes()[(primary.Index+1)%len(s.hosts)]
	}
	witness := s.Nodes()[(victim.Index+1)%len(s.hosts)]
	before := fixture.Must(s.Network(t.Context(), witness))(t)
	e := fixture.Must(f.Begin(s.users, s.hosts, victim.Index, primary.Index))(t)
	began := time.Now()
	defer func() { fixture.NoError(t, e.End()) }()

	line := s.awaitNamed(t, witness, victim, began)
	t.Logf("after %.1f s status says: %s", time.Since(began).Seconds(), line)
	mustGiveWay := atPrimary && f.Disables
	if mustGiveWay {
		service.Wait(t, "another node leads", func() bool {
			now, err := s.Network(t.Context(), witness)
			return err == nil && now.Primary != "" && now.Primary != victim.ID
		})
	}
	time.Sleep(time.Until(began.Add(leastSickTime)))
	settled, maxPause := time.Now(), maxPauseTimeouts*s.ElectionTimeout()
	service.Wait(t, "a new write is committed", func() bool {
		pause, _ := e.LongestPause()
		return e.CommittedSince(settled) || pause > maxPause
	})
	pause, _ := e.LongestPause()
	t.Logf("the longest pause in commits was %.1f s", pause.Seconds())
	if pause > maxPause {
		t.Errorf("commits paused for more than %v", maxPause)
	}
	after := fixture.Must(s.Network(t.Context(), witness))(t)
	if mustGiveWay && after.Primary == victim.ID || !mustGiveWay && after != before {
		t.Errorf("node %s is sick, and the lead went from %+v to %+v", victim.ID, before, after)
	}
}

// sufferBesideLateBackup holds a pair of faults to the oracle of tests/sim. If the primary were
// off, the others would stand within one and a half timeouts.
func (s *sickService) sufferBesideLateBackup(t *testing.T, f sick.Fault) {
	primary := s.awaitWell(t)
	late := s.Nodes()[(primary.Index+1)%len(s.hosts)]
	fixture.Check(t, s.Pause(late))
	time.Sleep(s.ElectionTimeout())
	fixture.Check(t, s.Resume(late))
	e := fixture.Must(f.Begin(s.users, s.hosts, primary.Index, primary.Index))(t)
	defer func() { fixture.NoError(t, e.End()) }()
	service.Wait(t, "another node leads", func() bool {
		now, err := s.Network(t.Context(), late)
		return err == nil && now.Primary != "" && now.Primary != primary.ID
	})
	settled := time.Now()
	service.Wait(t, "a new write is committed", func() bool { return e.CommittedSince(settled) })
	pause, _ := e.LongestPause()
	t.Logf("the longest pause in commits was %.1f s", pause.Seconds())
	if limit := s.ElectionTimeout()*3/2 + maxPauseTimeouts*s.ElectionTimeout(); pause > limit {
		t.Errorf("commits paused for more than %v", limit)
	}
}

// awaitWell returns the primary once status is content. What it says next is due to the next fault.
func (s *sickService) awaitWell(t *testing.T) *sandbox.Node {
	t.Helper()
	service.RetryUntil(t, "all is well", func() error {
		time.Sleep(statusInterval)
		if code, text := s.runStatus(t, s.Nodes()[0], time.Now().Add(statusTimeout)); code != 0 {
			return fmt.Errorf("status exits with %d:\n%s", code, text)
		}
		return nil
	})
	return fixture.Must(s.WaitHealthy(t.Context()))(t)
}

const statusInterval = 500 * time.Millisecond

// awaitNamed returns the line in which status names the victim.
func (s *sickService) awaitNamed(t *testing.T, witness, victim *sandbox.Node,
	began time.Time) string {
	t.Helper()
	const shortID = 8
	var said []string
	for deadline := began.Add(statusTimeout); time.Now().Before(deadline); {
		time.Sleep(statusInterval)
		code, text := s.runStatus(t, witness, deadline)
		for line := range strings.Lines(text) {
			if code == notReadyCode && strings.Contains(line, victim.ID[:shortID]) {
				return strings.Join(strings.Fields(line), " ")
			}
		}
		said = slices.Compact(append(said, fmt.Sprintf("exit code %d:\n%s", code, text)))
	}
	t.Errorf("in %v status did not exit with %d and name node %s:\n%s", statusTimeout,
		notReadyCode, victim.ID, strings.Join(said, "\n"))
	return "nothing of it"
}

// runStatus runs the command on a node's host, as that node's operator would.
func (s *sickService) runStatus(t *testing.T, at *sandbox.Node,
	deadline time.Time) (code int, text string) {
	t.Helper()
	ctx, cancel := context.WithDeadline(t.Context(), deadline)
	defer cancel()
	var out strings.Builder
	cmd := exec.CommandContext(ctx, binary, "status", "--url", at.URL, "--profile", "none",
		"--memory", "none", "--service-cert", s.File("service_cert.pem"))
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := s.hosts[at.Index].Site.Start(cmd); err != nil {
		return -1, err.Error()
	}
	_ = cmd.Wait() // the code tells
	return cmd.ProcessState.ExitCode(), out.String()
}
