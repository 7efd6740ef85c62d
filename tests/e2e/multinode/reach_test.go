package multinode

import (
	"crypto/sha256"
	"fmt"
	"net"
	"testing"
	"time"

	"concordat/node/tools/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/revision"
	"concordat/tests/service"
)

// The node runs and has the ledger, but its published port leads to another program.
func TestAnUnreachableNodeIsNotTrusted(t *testing.T) {
	other := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer other.Close()
	go func() {
		for c, err := other.Accept(); err == nil; c, err = other.Accept() {
			_ = c.Close()
		}
	}()
	w := startService(t, service.Options{Nodes: 1, Adjust: func(node int, config map[string]any) {
		if node > 0 {
			peer := service.ConfigObject(config, "network", "node_to_node_interface")
			peer["published_address"] = other.Addr().String()
		}
	}})
	n := w.addPendingNode()
	w.WaitLogLine(n, "the primary does not reach it", other.Addr().String())
	fixture.Fails(t, w.Cluster.Pass(t.Context(),
		sandbox.ReplacementActions(n.ID, "", time.Now())...), "ReconfigurationRefused")
	w.Write(w.Leader(), 3)
}

// Nodes before 0.4.0 do not know the request to dial back.
func TestANodeOfAnEarlierReleaseIsReached(t *testing.T) {
	releases := []string{revision.First, revision.Third, revision.Fourth, revision.Fifth}
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			released := fixture.Must(revision.Build(fixture.Root(t), release, "./node/cmd/concordat"))(t)
			// The service has no app: the usual one needs features that the first release lacks.
			w := &testService{Service: service.Start(t,
				service.Options{Nodes: 1, JoinerBinary: released})}
			w.Pass(service.Action{Name: "add_virtual_host_data", Args: service.Args{
				"host_data": fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, released))),
			}})
			n := w.addPendingNode()
			w.Pass(sandbox.ReplacementActions(n.ID, "", time.Now())...)
			fixture.Check(t, w.WaitPartOfNetwork(t.Context(), n))
			w.Pass(service.Action{Name: "trigger_ledger_chunk"}) // its commit needs both nodes
		})
	}
}
