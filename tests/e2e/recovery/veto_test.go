//go:build integration

package recovery

import (
	"os"
	"strings"
	"testing"

	"concordat/ledger/chunk"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery/probe"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

// After a power cut one machine of three is back, and members open the service there. Power fails
// again. The other two are a majority of the first service, and must not reopen it: whatever the
// machine with the second service does, and also when it is off again.
func TestAnOlderServiceDoesNotOutvoteANewerOne(t *testing.T) {
	s, m := newSealingConsortium(t, 1, "", "")
	cut := func() { // KillAll would give every later node a snapshot of the second service
		for _, n := range s.Live() {
			n.Kill()
		}
	}
	first := openService(s, 1)
	s.Pass(first, unattended)
	s.WriteValues(first, 3)
	m.previous = waitSealed(t, first, 1)
	cut()
	older := first.Files()
	older.Identity = s.Cert

	second := s.Recover(first.Files())
	s.Pass(second, s.OpenAction())
	s.WaitOpen()
	s.WriteValues(second, 3)
	s.WaitNoRecoveryFiles(second)
	second.WaitLog("snapshot written")
	cut()
	newer := second.Files()

	a, b, c := ports.Address(t), ports.Address(t), ports.Address(t)
	m.healing, m.minority = []string{a, b, c}, true
	start := func(address string, files drill.NodeFiles) *drill.Node {
		m.own = address
		return s.TryRecover(files)
	}
	vetoed := func(n *drill.Node, why string) {
		t.Helper()
		n.WaitLog(why)
		address := strings.TrimPrefix(fixture.Must(n.URL())(t), "https://")
		var shown boot.Answer
		// Until its certificate is endorsed, a node shows only its lineage.
		service.Wait(t, "the node shows its ballot", func() bool {
			shown = fixture.Must(boot.ProbeUnattended(t.Context(), address))(t)
			return shown.Ballot.Address != ""
		})
		if shown.Phase != boot.Waiting || shown.Ballot.Vote != "" || shown.Ballot.Veto.Address == "" {
			t.Errorf("it shows %+v:\n%s", shown, n.Log())
		}
		network := fixture.Must(probe.Get(t.Context(), address, "/node/network"))(t)
		fixture.Contains(t, string(network.Body), `"self_healing":{"service":"`+shown.Position.Service,
			`"veto":{"address":"`+shown.Ballot.Veto.Address)
	}
	const opened = " showed a service that was opened"

	// a recovers the second service, and is off when b restarts and c starts.
	na, nb := start(a, newer), start(b, older)
	vetoed(nb, a+opened)
	na.Kill()
	nb.Kill()
	again := nb.Files()
	again.Identity = older.Identity
	nb, nc := start(b, again), start(c, older)
	vetoed(nb, a+opened)
	vetoed(nc, a+opened)
	cut()

	// a is told to join the second service, and has no files.
	m.own = a
	s.Start(map[string]any{
		"type": "Join", "service_certificate_file": s.CertFile(),
		"join": map[string]any{"target_rpc_address": c},
	}, drill.NodeFiles{})
	vetoed(start(b, older), a+" showed a service that may have been opened")
	cut()

	// a still has the certificate of the first service in its configuration.
	newer.Identity = older.Identity
	na = start(a, newer)
	na.WaitLog("it ends once the other nodes know of its service")
	vetoed(start(b, older), a+opened)
	vetoed(start(c, older), a+opened)
	fixture.Contains(t, na.WaitFailure(), "the ledger is that of another service")
	cut()

	// Power failed on a before it took the marks off its files, so it recovers the first service.
	// b has only a snapshot of the second.
	markAsRecovery(t, newer.Ledger, older.Ledger)
	older.Snapshots, newer.Snapshots = newer.Snapshots, ""
	na, nb = start(a, newer), start(b, older)
	vetoed(na, a+opened)
	vetoed(nb, b+opened)
}

// markAsRecovery names the files that a ledger has beyond another one as those of an unfinished
// recovery.
func markAsRecovery(t *testing.T, dir, before string) {
	chunks := fixture.Must(chunk.OpenDir(before))(t).Chunks()
	for _, file := range fixture.Must(chunk.OpenDir(dir))(t).Chunks() {
		if file.First > chunks[len(chunks)-1].First {
			fixture.Check(t, os.Rename(file.Path, file.Path+".recovery"))
		}
	}
}
