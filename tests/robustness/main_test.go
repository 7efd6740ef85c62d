//go:build integration

package robustness

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
	"concordat/tests/fixture/soak"
	"concordat/tests/robustness/disk"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
	"concordat/tests/wan/wantest"
)

var (
	histories = flag.Int("histories", len(plans),
		"how many histories; those after the planned ones are random")
	onlyFault = flag.String("fault", "", "the only fault of each history, by its text")
	firstSeed = flag.Uint64("seed", 1, "seed of the first history")
	pauseTime = flag.Duration("pause", 0,
		"how long a paused process stands still; 0 is two and a half election timeouts")
	keepDir  = flag.String("keep", "", "keep all ledgers and logs in this folder")
	election = flag.Duration("election", testcluster.DefaultElectionTimeout,
		"election timeout of the nodes")
	rounds = flag.Int("leaders", soak.Choose(3, 10), "how many leaders are killed in a row")
	dying  = flag.Duration("deaths", 0,
		"how long nodes go on dying at random, after each kind of death")
	steadyTime = flag.Duration("steady", 10*time.Second,
		"how long a healthy service under full load must keep its primary")
)

// binary is the path of the node's program.
var binary string

func init() { flag.StringVar(&binary, "binary", "", "run this node instead of building one") }

func TestMain(m *testing.M) {
	disk.Main()
	wantest.Isolate()
	service.Main(m)
}

func needBinary(t *testing.T) {
	t.Helper()
	if binary == "" { // built once, as it is shipped
		binary = engine.Build(service.PackageScoped(t), "./node/cmd/concordat")
	}
	binary = fixture.Must(filepath.Abs(binary))(t) // nodes run in folders of their own
}

// workspace makes a folder for one service. It is kept if the test fails, because it is the only
// record of what happened.
func workspace(t *testing.T) string {
	t.Helper()
	if *keepDir != "" {
		dir := filepath.Join(*keepDir, filepath.Base(t.Name()))
		fixture.Check(t, os.RemoveAll(dir))
		return dir
	}
	parent := fixture.Must(os.MkdirTemp("", "concordat-robustness-"))(t)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("ledgers and logs are kept in %s", parent)
			return
		}
		_ = os.RemoveAll(parent)
	})
	return filepath.Join(parent, "workspace")
}

// startCluster starts a service with the register app. The end of the test stops it, if the test
// did not.
func startCluster(t *testing.T, nodes int,
	change ...func(*testcluster.Options)) *testcluster.Cluster {
	t.Helper()
	started := time.Now()
	o := testcluster.Options{
		Binary: binary, Dir: workspace(t), App: filepath.Join(fixture.Root(t), service.Register),
		Nodes: nodes, ElectionTimeout: *election,
		Log: func(string, ...any) {},
	}
	o.Sites, o.Link = wantest.Chosen(t)
	for _, f := range change {
		f(&o)
	}
	c := fixture.Must(testcluster.Start(context.Background(), o))(t)
	t.Cleanup(func() {
		_ = c.Stop()
		if o.Sites != nil && nodes > 1 && o.Sites.Sent() == 0 {
			t.Error("nothing passed the links")
		}
	})
	service.CheckEngines(t, c)
	t.Logf("%d nodes are up after %.1f s", nodes, time.Since(started).Seconds())
	return c
}
