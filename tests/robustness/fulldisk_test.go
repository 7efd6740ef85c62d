//go:build integration

package robustness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/node/storage/capacity"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/disk"
	"concordat/tests/robustness/oplog"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/robustness/workload"
)

const (
	// smallSize is the size of a node's disk in TestAllDisksFull. The reserve is a fiftieth of it.
	smallSize = "64m"
	// intoReserve is the free space that Fill leaves. It is less than the reserve, and more than
	// the eighth of it that is only for the service.
	intoReserve = 900 << 10
	// inNamespacesEnv is the variable that tells a test that it already runs in namespaces of its
	// own.
	inNamespacesEnv = "ROBUSTNESS_INSIDE"
)

// smallDiskTest is a service under load whose nodes have small disks.
type smallDiskTest struct {
	t       *testing.T
	reserve string // in the configuration; "" means the default
	c       *testcluster.Cluster
	disks   []*disk.Tmpfs
	nodes   []*sandbox.Node
	rec     *oplog.Recorder
	load    *workload.Clients
}

// Fills the disks of all nodes under load. No node ends. When there is free space again the service
// continues by itself, and no committed transaction is lost.
func TestAllDisksFull(t *testing.T) {
	needBinary(t)
	if !mayMount(t) {
		runInNamespaces(t)
		return
	}
	t.Run("without-a-reserve", func(t *testing.T) {
		runWithSmallDisks(t, "0", (*smallDiskTest).fillCompletely)
	})
	t.Run("into-the-reserve", func(t *testing.T) {
		runWithSmallDisks(t, "", (*smallDiskTest).fillToReserve)
	})
}

func runWithSmallDisks(t *testing.T, reserve string, happens func(*smallDiskTest,
	context.Context)) {
	ctx, cancel := context.WithTimeout(context.Background(), runTimeout)
	defer cancel()
	s := &smallDiskTest{t: t, reserve: reserve, rec: oplog.NewRecorder()}
	s.c = startCluster(t, 3, s.useSmallDisks)
	s.nodes = s.c.Nodes()
	s.load = &workload.Clients{
		Cluster: s.c, Recorder: s.rec, Seed: *firstSeed, Count: clients,
		Keys: registers, Delay: clientDelay,
	}
	fixture.Check(t, s.load.Start(ctx))
	time.Sleep(2 * s.c.ElectionTimeout())
	happens(s, ctx)
	answers := s.rec.ResponseCount()
	for s.rec.ResponseCount() < max(minAnswers, answers+minAnswers/4) && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	s.load.Stop()
	if now := s.c.Nodes(); len(now) != len(s.nodes) {
		t.Fatalf("%d of %d nodes are left", len(now), len(s.nodes))
	}
	stopAndCheck(ctx, t, s.c, s.load, s.rec)
}

// fillCompletely fills the disks completely from one moment to the next, as another program may.
func (s *smallDiskTest) fillCompletely(ctx context.Context) {
	s.fill(0)
	s.wait(ctx, "a majority fails to write", s.checkMajorityStalled)
	s.wait(ctx, "the service knows", func() error { return s.checkDiskLevel(ctx, capacity.Full) })
	s.expectNoRoom(s.writeAfterHandOver(ctx))
	time.Sleep(3 * s.c.ElectionTimeout()) // no node may give up
	s.wait(ctx, "it still does", func() error { return s.checkDiskLevel(ctx, capacity.Full) })
	s.empty()
	s.wait(ctx, "the service takes writes again", func() error {
		return s.checkDiskLevel(ctx, capacity.Ample)
	})
}

// fillToReserve leaves only the reserve: users cannot write, and members can govern.
func (s *smallDiskTest) fillToReserve(ctx context.Context) {
	s.fill(intoReserve)
	s.wait(ctx, "the reserve is reached", func() error {
		return s.checkDiskLevel(ctx, capacity.Reserve)
	})
	s.expectNoRoom(s.write(ctx))
	fixture.NoError(s.t, s.c.Pass(ctx, sandbox.Action{Name: "trigger_ledger_chunk"}),
		"members cannot govern")
	s.wait(ctx, "it still is", func() error { return s.checkDiskLevel(ctx, capacity.Reserve) })
	s.empty()
	s.wait(ctx, "the service takes writes again", func() error {
		return s.checkDiskLevel(ctx, capacity.Ample)
	})
}

// mayMount reports whether this process can make small disks.
func mayMount(t *testing.T) bool {
	d, err := disk.Mount(t.TempDir(), "1m")
	if errors.Is(err, disk.ErrNotAllowed) && os.Getenv(inNamespacesEnv) == "" {
		return false
	}
	fixture.Check(t, err, "small disks need root, or a system that lets users have namespaces")
	fixture.Check(t, d.Unmount())
	return true
}

// runInNamespaces runs this test again in a process that may mount.
func runInNamespaces(t *testing.T) {
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$",
		"-test.v", "-binary="+binary, "-keep="+*keepDir)
	cmd.Env = append(os.Environ(), inNamespacesEnv+"=1")
	disk.InNamespaces(cmd)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !bytes.Contains(out, []byte("--- PASS: "+t.Name())) {
		t.Errorf("in namespaces of its own: %v", err)
	}
}

// useSmallDisks puts ledger and state of each node on a small disk.
func (s *smallDiskTest) useSmallDisks(o *testcluster.Options) {
	o.Adjust = func(node int, config map[string]any) {
		dir := filepath.Join(o.Dir, fmt.Sprintf("sandbox_%d", node))
		at := filepath.Join(dir, "disk")
		// The harness looks for the ledger at the place of this link.
		err := errors.Join(os.Mkdir(at, 0o755),
			os.Symlink(filepath.Join("disk", "ledger"), filepath.Join(dir, "ledger")))
		if err != nil {
			s.t.Error(err)
			return
		}
		d, err := disk.Mount(at, smallSize)
		if err != nil {
			s.t.Error(err)
			return
		}
		s.disks = append(s.disks, d)
		s.t.Cleanup(func() {
			if s.t.Failed() {
				_ = os.CopyFS(filepath.Join(dir, "kept"), os.DirFS(filepath.Join(at, "ledger")))
			}
			fixture.NoError(s.t, d.Unmount())
		})
		c := config["ledger"].(map[string]any)
		c["directory"], c["state_directory"] = "disk/ledger", "disk/state"
		if s.reserve != "" {
			c["free_space_reserve"] = s.reserve
		}
	}
}

func (s *smallDiskTest) fill(leave uint64) {
	s.t.Helper()
	for _, d := range s.disks {
		fixture.Check(s.t, d.Fill(leave))
	}
}

func (s *smallDiskTest) empty() {
	s.t.Helper()
	for _, d := range s.disks {
		fixture.Check(s.t, d.Empty())
	}
}

// diskLevelTimeout bounds the time in which nodes must notice how full their disks are.
const diskLevelTimeout = 30 * time.Second

// wait waits until holds returns nil. No node may end meanwhile.
func (s *smallDiskTest) wait(ctx context.Context, what string, holds func() error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, diskLevelTimeout)
	defer cancel()
	for {
		why := holds()
		if why == nil {
			return
		}
		for _, n := range s.nodes {
			if !n.Alive() {
				s.t.Fatalf("%s: node %d has ended: %v", what, n.Index, n.Err())
			}
		}
		select {
		case <-ctx.Done():
			s.t.Fatalf("in vain: %s: %v", what, why)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// checkMajorityStalled returns nil if a majority of the nodes has failed to write because the disk
// is full. Then nothing is committed, and the last node may have enough space for everything that
// it gets.
func (s *smallDiskTest) checkMajorityStalled() error {
	count := 0
	for _, n := range s.nodes {
		text, err := os.ReadFile(filepath.Join(n.Dir, "node.log"))
		if err != nil {
			return err
		}
		if bytes.Contains(text, []byte("until there is room for the ledger")) {
			count++
		}
	}
	if count <= len(s.nodes)/2 {
		return fmt.Errorf("only %d nodes did", count)
	}
	return nil
}

// checkDiskLevel compares the primary's report about a majority's disks with the expected levels.
func (s *smallDiskTest) checkDiskLevel(ctx context.Context, want ...capacity.Level) error {
	var m struct {
		Disks capacity.Status `json:"disks"`
	}
	leader, err := s.c.Leader(ctx)
	if err != nil {
		return err
	}
	k, err := s.c.Client(leader)
	if err != nil {
		return err
	}
	defer k.Close()
	if err := k.GetJSON(ctx, "/node/metrics", &m); err != nil {
		return err
	}
	if l := m.Disks.Service; l == nil || !slices.Contains(want, *l) {
		return fmt.Errorf("node %d says %+v, want %v", leader.Index, m.Disks, want)
	}
	return nil
}

// write returns the primary's response to a user who wants to write.
func (s *smallDiskTest) write(ctx context.Context) *client.Answer {
	s.t.Helper()
	leader := fixture.Must(s.c.Leader(ctx))(s.t)
	k := fixture.Must(s.c.Client(leader))(s.t)
	defer k.Close()
	return fixture.Must(k.Do(ctx, http.MethodPut, "/app/fence", nil, []byte("x")))(s.t)
}

// writeAfterHandOver is write for a primary whose disk has stalled. If it has not yet heard that
// the others' disks have too, it tries to hand over, and runs no write for an election timeout
// (consensus/DESIGN.md, Health).
func (s *smallDiskTest) writeAfterHandOver(ctx context.Context) (a *client.Answer) {
	s.t.Helper()
	s.wait(ctx, "the primary gives up handing over", func() error {
		if a = s.write(ctx); !isRefusedForHandOver(a) {
			return nil
		}
		s.t.Logf("the primary hands over: %v", a.Err())
		return a.Err()
	})
	return a
}

// isRefusedForHandOver reports whether a response is that of a primary that began to hand over
// before the request came, or while it ran.
func isRefusedForHandOver(a *client.Answer) bool {
	told, ok := errors.AsType[*client.ServiceError](a.Err())
	return ok && a.Status == http.StatusServiceUnavailable &&
		(told.Message == "Unable to establish channel to forward to primary." ||
			told.Code == "TransactionReplicationFailed")
}

// expectNoRoom checks that a user is told of the full disks, and when to try again.
func (s *smallDiskTest) expectNoRoom(a *client.Answer) {
	s.t.Helper()
	var told *client.ServiceError
	if !errors.As(a.Err(), &told) || a.Status != http.StatusServiceUnavailable ||
		told.Code != "InsufficientStorage" || a.Header.Get("Retry-After") == "" {
		s.t.Errorf("a user who writes is told %d %v", a.Status, a.Err())
	}
}
