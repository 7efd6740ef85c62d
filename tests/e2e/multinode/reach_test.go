package multinode

import (
	"net"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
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
