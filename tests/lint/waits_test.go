package lint

import (
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// neverWait are the functions in which a node would stop its ticks, its heartbeats or its commits.
// Each function that calls replicaLock counts too.
var neverWait = []string{
	"consensus.Replica.unlock", "consensus.Replica.tick", "consensus.Replica.runCallbacks",
	"peer.Manager.Send", "node.Node.isCongested",
}

const replicaLock = "consensus.Replica.lock"

// computing lists the foreign packages, with those below them, that do no I/O and wait for nothing.
var computing = []string{
	"bytes", "cmp", "container", "context", "crypto", "encoding", "errors", "fmt", "hash", "iter",
	"maps", "math", "reflect", "runtime", "slices", "sort", "strconv", "strings", "sync", "time",
	"unicode", "net/netip", "github.com/fxamacker/cbor/v2", "go.etcd.io/raft/v3",
	"google.golang.org/protobuf",
}

// waiting has the beginnings of the names of functions that wait all the same, and of those that
// read the state from its base.
var waiting = []string{
	"time.Sleep", "sync.WaitGroup.Wait", "sync.Cond.Wait", "runtime.GC", "fmt.Print", "fmt.Fprint",
	"tls.Conn.", "tls.Dial", "kv.Base.Get", "kv.Base.ScanSpan", "kv.Base.View",
}

// reviewed lists the functions that are not looked into, and why they delay nothing.
var reviewed = map[string]string{
	"consensus.Replica.stopOnBrokenInvariant": "it unlocks first, and the replica has ended",
	"keys.newSerial":      "its reader is the kernel's source of random bytes",
	"slog.Logger.Handler": "it returns a field",
	"slog.Level.String":   "it formats a number",
}

// The rule is at kv.Hook. A failure shows one chain of calls. If that cannot happen because two
// callers share a function that takes a callback, give one of them its own.
func TestNothingWaitsUnderTheReplicasLock(t *testing.T) {
	g := loadCallGraph(t, "./node/host/run")
	roots := g.calledByRaft(t)
	for _, name := range neverWait {
		roots = append(roots, g.find(t, name))
	}
	lock := g.find(t, replicaLock)
	for _, v := range g.vertices {
		if slices.Contains(v.next, lock) {
			roots = append(roots, v)
		}
	}
	waits, reached := findWaits(roots)
	for _, chain := range waits[:min(len(waits), 5)] { // longer ones mostly follow from these
		t.Errorf("this may wait:\n\t%s", strings.Join(chain, "\n\t"))
	}
	for _, name := range slices.AppendSeq([]string{
		"kv.Store.Conflicts", "kv.Store.BeginAt", "node.certManager.onRollback",
		"node.Node.onSignatureCommitted", "index.Index.Committed", "governance.Rekeys.Announced",
		"governance.ProposalIndex.Applied", "cluster.Changes", "peer.Manager.Connected",
		"metrics.Ledger.PrimaryChanged", "snapshots.Maker.Due", "cluster.Cluster.OnGroupChange",
		"node.Node.workAges",
	}, maps.Keys(reviewed)) {
		if reached[g.find(t, name)] == nil {
			t.Errorf("the search did not reach %s", name)
		}
	}
}

func TestEachKindOfWaitIsFound(t *testing.T) {
	g := loadCallGraph(t, "./tests/lint/testdata/waits")
	for name, want := range map[string]string{
		"hookReadsFile": "os.Stat", "interfaceLogs": "slog.Info", "fieldSleeps": "time.Sleep",
		"resultSleeps": "time.Sleep", "callbackSleeps": "time.Sleep",
		"deferredSleeps": "time.Sleep",
		"sends":          "a channel", "receives": "a channel", "selects": "a channel",
		"locksWhatOthersHold": "os.Remove", "locksEmbedded": "os.Getwd",
		"locksWhatOthersRelease": "", "wakes": "", "replies": "", "startsGoroutines": "",
	} {
		waits, _ := findWaits([]*vertex{g.find(t, "waits."+name)})
		got := ""
		for _, chain := range waits {
			what, _, _ := strings.Cut(chain[len(chain)-1], " at ")
			got += what
		}
		fixture.Equal(t, got, want, name)
	}
}

func (g *callGraph) find(t *testing.T, name string) *vertex {
	t.Helper()
	if g.byName[name] == nil {
		t.Fatalf("there is no function %s", name)
	}
	return g.byName[name]
}

// calledByRaft returns the methods that the library calls back, under the replica's lock.
func (g *callGraph) calledByRaft(t *testing.T) (list []*vertex) {
	raft := g.find(t, "raft.NewRawNode").foreign.Pkg().Scope()
	for _, name := range []string{"Storage", "Logger"} {
		callbacks := raft.Lookup(name).Type().Underlying().(*types.Interface)
		for method := range callbacks.Methods() {
			list = append(list, g.implementations(callbacks, method)...)
		}
	}
	return list
}

func (v *vertex) waits() bool {
	if v.foreign != nil && v.foreign.Pkg() != nil && // error.Error has none
		!inAny(v.foreign.Pkg().Path(), computing) {
		return true
	}
	return v.blocks || slices.ContainsFunc(waiting, func(prefix string) bool {
		return strings.HasPrefix(v.name, prefix)
	})
}

// findWaits returns a shortest chain from a root to each operation that may wait. from has the
// predecessor of each vertex that was reached.
func findWaits(roots []*vertex) (chains [][]string, from map[*vertex]*vertex) {
	from = map[*vertex]*vertex{}
	slices.SortFunc(roots, func(a, b *vertex) int { return strings.Compare(a.name, b.name) })
	start := &vertex{next: roots}
	for queue := []*vertex{start}; len(queue) > 0; queue = queue[1:] {
		v := queue[0]
		if reviewed[v.name] != "" {
			continue
		}
		if v.waits() {
			var chain []string
			for at := v; at != start; at = from[at] {
				chain = slices.Insert(chain, 0, at.name)
			}
			chains = append(chains, chain)
			continue
		}
		for _, next := range v.next {
			if from[next] == nil {
				from[next], queue = v, append(queue, next)
			}
		}
	}
	return chains, from
}
