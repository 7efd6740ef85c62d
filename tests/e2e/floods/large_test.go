//go:build integration && linux

package floods

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/tests/bench/hardware"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var (
	limitMiB   = flag.Int("limit", 512, "the hard memory limit of nodes with a large state, in MiB")
	stateTimes = flag.Float64("state", 0.3, "the size of a large state ÷ that limit")
	valueSize  = flag.Int("value", 64<<10, "the bytes of each of its values")
)

// limitEnv has another hard limit for the processes of a test, in MiB.
const limitEnv = "FLOODS_LIMIT_MIB"

func processLimit() uint64 {
	if mib, err := strconv.ParseUint(os.Getenv(limitEnv), 10, 32); err == nil {
		return mib << 20
	}
	return hardLimit
}

// maxAdded is the most memory that a step may add, at any size.
const maxAdded = 128 << 20

// rowsApp writes and compares batches of private rows. Each value has its own number.
const rowsApp = `
function forEachRow(request, visit) {
  const { batch, rows, size } = request.params;
  const value = new Uint32Array(size / 4).fill(7);
  for (let n = batch * rows; n < batch * rows + Number(rows); n++) {
    value[0] = n;
    visit(ccf.strToBuf(String(n)), value);
  }
  return { statusCode: 204 };
}
export const put = (request) =>
  forEachRow(request, (key, value) => ccf.kv.rows.set(key, value.buffer));
export const get = (request) =>
  forEachRow(request, (key, value) => {
    const got = new Uint32Array(ccf.kv.rows.get(key));
    if (got.length !== value.length || got[0] !== value[0] || got.at(-1) !== 7) throw Error("lost");
  });
`

func setRowsApp() drill.Action {
	methods := map[string]any{}
	for method, mode := range map[string]string{"put": "readwrite", "get": "readonly"} {
		methods[method] = map[string]any{
			"js_module": "rows.js", "js_function": method, "mode": mode, "openapi": map[string]any{},
			"forwarding_required": "never", "authn_policies": []string{"no_auth"},
		}
	}
	return drill.Action{Name: "set_js_app", Args: map[string]any{"bundle": map[string]any{
		"metadata": map[string]any{"endpoints": map[string]any{"/{batch}/{rows}/{size}": methods}},
		"modules":  []any{map[string]any{"name": "rows.js", "module": rowsApp}},
	}}}
}

// largeService has a state of batches of 1 MiB.
type largeService struct {
	*drill.Service
	batches int
}

// Nodes under a hard limit hold a state of -state times that limit. One makes a snapshot, one joins
// from it, the tool verifies it, and a service recovers from it. It takes five times as much disk.
func TestSnapshotsOfALargeState(t *testing.T) {
	t.Setenv(limitEnv, strconv.Itoa(*limitMiB))
	dir := t.TempDir()
	s := largeService{
		drill.New(t, service.Binary(t), dir, drill.NewMembers(t, "")),
		int(*stateTimes * float64(*limitMiB)),
	}
	service.SkipAudit(t, dir, "old ledger files are removed, and the state may not fit in memory")
	s.Adjust = func(config map[string]any) {
		service.ConfigObject(config, "ledger")["chunk_size"] = "20MB"
		service.ConfigObject(config, "snapshots")["tx_count"] = 1 << 30
		service.ConfigObject(config, "consensus")["election_timeout"] = "10s"
		if join, ok := service.ConfigObject(config, "command")["join"].(map[string]any); ok {
			join["fetch_ledger"], join["fetch_snapshot_max_size"] = false, "64GB"
		}
	}
	first := s.Found()
	s.Pass(first, setRowsApp(), s.OpenAction())
	s.WaitOpen()
	empty := hardware.ResidentMemory(first.PID())
	s.writeState(first)
	s.Logf("%d MiB under a limit of %d: a node has %d MiB when it is empty, and had up to %d",
		s.batches, *limitMiB, empty>>20, hardware.PeakMemory(first.PID())>>20)

	file := s.makeSnapshot(first)
	s.verifySnapshot(file)

	joiner := s.Join(first, drill.NodeFiles{})
	s.awaitLog(joiner, "prefetch: the ledger is needed after a snapshot only")
	s.checkAdded("fetch while Pending", joiner, empty)
	s.Pass(first, drill.Trust(joiner.ID))
	s.awaitLog(joiner, "catch-up: starting from a snapshot")
	s.WaitOpenAt(joiner)
	s.checkAdded("join", joiner, empty)
	s.checkState(joiner)

	s.KillAll()
	for _, n := range s.Nodes {
		fixture.Check(t, os.RemoveAll(filepath.Join(n.Dir, "state")))
	}
	fixture.Check(t, os.RemoveAll(joiner.Files().Snapshots))
	s.Adjust = func(config map[string]any) {
		service.ConfigObject(config, "snapshots")["read_only_directory"] = filepath.Dir(file)
	}
	recovered := s.Recover(drill.NodeFiles{Ledger: joiner.Files().Ledger})
	fixture.Contains(t, recovered.Log(), "recovery: starting from a snapshot")
	s.VoteToOpen(recovered)
	s.SubmitOwn(s.Members[0], recovered)
	s.await(recovered, func() bool { return recovered.State() == "PartOfNetwork" })
	s.WaitOpen()
	s.checkAdded("recover", recovered, empty)
	s.checkState(recovered)
}

// send writes or reads one batch. A node may refuse a write until it has flushed.
func (s largeService) send(c *http.Client, n *drill.Node, method string, batch int) {
	url := fmt.Sprintf("%s/app/%d/%d/%d", fixture.Must(n.URL())(s), batch, 1<<20 / *valueSize, *valueSize)
	service.RetryUntil(s, method+" "+url, func() error {
		r := service.Send(s, c, method, url, nil, "")
		if r.Status == http.StatusServiceUnavailable {
			return fmt.Errorf("refused: %s", r.Body)
		}
		r.Must(http.StatusNoContent)
		return nil
	})
}

// writeState writes all batches, and removes their ledger files: only a snapshot can bring them to
// another node.
func (s largeService) writeState(n *drill.Node) {
	c := service.HTTP(s, s.Cert, nil)
	for batch := range s.batches {
		s.send(c, n, http.MethodPut, batch)
	}
	files := fixture.Must(chunk.DirOptions{CommittedOnly: true}.Open(n.Files().Ledger))(s).Chunks()
	for _, file := range files[:len(files)-1] {
		fixture.Check(s, os.Remove(file.Path))
	}
}

// checkState reads fifty batches from all over the state.
func (s largeService) checkState(n *drill.Node) {
	c := service.HTTP(s, s.Cert, nil)
	for i := range 50 {
		s.send(c, n, http.MethodGet, i*(s.batches-1)/49)
	}
}

// makeSnapshot returns the path of a snapshot of the whole state. Memory that the writes left and
// that it reuses does not count as added.
func (s largeService) makeSnapshot(n *drill.Node) (path string) {
	written := n.Commit().Seqno
	fixture.Check(s, hardware.ResetPeak(n.PID()))
	before := hardware.ResidentMemory(n.PID())
	s.Pass(n, drill.Action{Name: "trigger_snapshot"})
	s.await(n, func() bool {
		if strings.Contains(n.Log(), "a snapshot could not be made") {
			s.Fatal(n.Log())
		}
		for _, file := range fixture.Must(os.ReadDir(n.Files().Snapshots))(s) {
			if name, _ := snapshot.ParseName(file.Name()); name.Committed && name.Seqno > written {
				path = filepath.Join(n.Files().Snapshots, file.Name())
			}
		}
		return path != ""
	})
	s.checkAdded("make", n, before)
	if size := fixture.Must(os.Stat(path))(s).Size(); size < int64(s.batches)<<20 {
		s.Fatalf("%s has only %d bytes", path, size)
	}
	return path
}

// verifySnapshot counts all memory of the tool as added.
func (s largeService) verifySnapshot(path string) {
	// A child's Maxrss begins at the peak of its parent, which earlier tests have raised.
	debug.FreeOSMemory()
	fixture.Check(s, hardware.ResetPeak(os.Getpid()))
	cmd := service.Command(s, "snapshot", "verify", path, "--service-cert", s.CertFile())
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("%v: %s", err, out)
	}
	usage := cmd.ProcessState.SysUsage().(*syscall.Rusage)
	s.report("verify", int64(usage.Maxrss)<<10, 0,
		cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
}

func (s largeService) checkAdded(step string, n *drill.Node, before int64) {
	s.report(step, hardware.PeakMemory(n.PID()), before, hardware.CPU(n.PID()))
	status := fixture.File(s, "/proc", strconv.Itoa(n.PID()), "status")
	s.Logf("%s", regexp.MustCompile(`VmData:.*`).Find(status))
}

func (s largeService) report(step string, peak, before int64, cpu time.Duration) {
	s.Logf("%s: adds %d MiB, to a peak of %d; the process has used %.1f s of CPU", step,
		(peak-before)>>20, peak>>20, cpu.Seconds())
	if peak-before > maxAdded {
		s.Errorf("%s adds more than %d MiB", step, maxAdded>>20)
	}
}

// await waits for a step whose length depends on the state, as long as the node lives.
func (s largeService) await(n *drill.Node, done func() bool) {
	for ; !done(); time.Sleep(100 * time.Millisecond) {
		if ended, err := n.Ended(); ended {
			s.Fatalf("the node ended: %v\n%s", err, n.Log())
		}
	}
}

func (s largeService) awaitLog(n *drill.Node, words string) {
	s.await(n, func() bool { return strings.Contains(n.Log(), words) })
}
