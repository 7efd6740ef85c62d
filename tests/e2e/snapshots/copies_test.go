//go:build integration

package snapshots

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// withCopies has no count, as the folders that `concordat init` writes.
func withCopies(config map[string]any) {
	config["snapshots"] = map[string]any{
		"backup_fetch": map[string]any{"enabled": true, "max_attempts": 100},
	}
}

// triggerSnapshot has members vote for a snapshot, and waits until the primary has it.
func (j *joinTest) triggerSnapshot() (path string) {
	j.Helper()
	j.node = j.Leader()
	j.write(100)
	before := service.Send(j, j.http, http.MethodDelete, j.node.URL+"/app/r/none", nil, "").TxID()
	j.Pass(service.Action{Name: "trigger_snapshot"})
	path, _ = j.waitSnapshot(before.Seqno)
	return path
}

// expectCopy waits until a node has the snapshot at a path, and checks how it got it.
func (j *joinTest) expectCopy(n *sandbox.Node, path string, fetched bool) {
	j.Helper()
	name := filepath.Base(path)
	var got []byte
	service.Wait(j, fmt.Sprintf("node %d has %s", n.Index, name), func() bool {
		got, _ = os.ReadFile(filepath.Join(n.Dir, "snapshots", name))
		return got != nil
	})
	if !bytes.Equal(got, fixture.File(j, path)) {
		j.Errorf("node %d has other bytes in %s", n.Index, name)
	}
	if lines := j.LogLines(n, "a snapshot was fetched", name); len(lines) > 0 != fetched {
		j.Errorf("node %d, fetched %s: %v\n%s", n.Index, name, !fetched, j.NodeLog(n))
	}
}

// The states of the nodes come from the whole ledger and from a snapshot, and are the same after a
// rekey and an election.
func TestBackupsWriteTheirOwnSnapshots(t *testing.T) {
	j := startAdjusted(t, func(_ string, config map[string]any) {
		withCopies(config)
		config["ledger"].(map[string]any)["chunk_size"] = "200MB" // so that a vote ends no full one
	})
	j.expectCopy(j.Backups()[0], j.triggerSnapshot(), false)
	if _, s := j.join(nil); s.Startup == 0 {
		t.Fatal("the third node did not start from a snapshot")
	}
	j.Pass(service.Action{Name: "trigger_ledger_rekey"})
	path := j.triggerSnapshot()
	for _, n := range j.Backups() {
		j.expectCopy(n, path, false)
	}

	// The ledger grows by 64 MiB, most of it under the primary before.
	var last ledger.TxID
	grow := func(writes int) {
		for range writes {
			r := service.Send(j, j.http, http.MethodPut, j.node.URL+"/app/r/large", nil,
				strings.Repeat("x", 1_000_000))
			r.Must(http.StatusNoContent)
			last = r.TxID()
			fixture.Check(t, j.Client(j.node).WaitCommitted(t.Context(), last))
		}
	}
	grow(60)
	old, notDue := j.node, last.Seqno
	j.Kill(old)
	j.node = j.Leader()
	j.http.CloseIdleConnections() // a session ends with its view
	grow(8)
	path, _ = j.waitSnapshot(notDue)
	for _, n := range j.Backups() {
		if n != old {
			j.expectCopy(n, path, false)
		}
	}
	fixture.Equal(t, len(j.LogLines(old, "snapshot written")), 3, "at the opening and two votes")
}

// A backup node of either version writes the same snapshot as a primary of the other, both after a
// vote and by the count of transactions.
func TestSnapshotsBesideThePreviousRelease(t *testing.T) {
	released := service.ReleasedBinary(t)
	const count = 500
	j := &joinTest{first: map[string]ledger.TxID{}, last: map[string]string{}}
	j.testService = startWithOptions(t, service.Options{
		App: service.WriteApp(t, appJSON, appModule), Nodes: 1, JoinerBinary: released,
		ChunkSize: "200MB", // a backup does not expect a snapshot at the end of a full chunk
		Adjust: func(node int, config map[string]any) {
			if withCopies(config); node > 0 {
				service.ConfigObject(config, "snapshots")["tx_count"] = count
			}
		},
	})
	j.Pass(service.Action{Name: "add_virtual_host_data", Args: service.Args{
		"host_data": fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, released))),
	}})
	current := j.Leader()
	_, opening := j.waitSnapshot(0)
	for range 2 {
		joiner := j.AddPending()
		j.Pass(sandbox.ReplacementActions(joiner.ID, "", time.Now())...)
		fixture.Check(t, j.WaitPartOfNetwork(t.Context(), joiner))
	}
	path := j.triggerSnapshot()
	j.expectCopy(j.Backups()[0], path, false)

	fixture.Check(t, j.Pause(current))
	j.Leader()
	fixture.Check(t, j.Resume(current))
	if j.node = j.Leader(); j.node == current {
		t.Fatal("the new node leads again")
	}
	j.http.CloseIdleConnections() // a session ends with its view
	before := service.Send(j, j.http, http.MethodDelete, j.node.URL+"/app/r/none", nil, "").TxID()
	// Only one snapshot may become due: a backup that learns of two at once keeps the newer state,
	// and fetches the other snapshot. The primary counts from the opening of the service.
	for last := before; last.Seqno < opening.Seqno+count; {
		last = service.Send(j, j.http, http.MethodPut, j.node.URL+"/app/r/k", nil, "v").
			Must(http.StatusNoContent).TxID()
	}
	path, _ = j.waitSnapshot(before.Seqno)
	j.expectCopy(current, path, false)
}
