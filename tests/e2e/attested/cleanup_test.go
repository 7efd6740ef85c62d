//go:build integration

package attested

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/snapshotfile"
)

// The cleanup reads a file that is larger than the node's memory to its end. Only then it finds
// that the parts do not fit.
func TestCleanupReadsASnapshotLargerThanMemory(t *testing.T) {
	const limit, size = 256 << 20, 320 << 20
	t.Setenv("GOMEMLIMIT", fmt.Sprint(limit))
	w := fixture.Must(tryStartService(t, 1, map[string]any{"platform": "Virtual"},
		func(c map[string]any) {
			c["files_cleanup"] = map[string]any{"max_snapshots": 1, "interval": "1s"}
		}))(t)
	node := w.Leader()
	dir := filepath.Join(node.Dir, "snapshots")
	fixture.Check(t, os.MkdirAll(dir, 0o755))
	large := filepath.Join(t.TempDir(), "large")
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	head := fixture.Must(snapshotfile.Seal(&snapshot.State{Seqno: 2000}, nil, key))(t)
	binary.LittleEndian.PutUint64(head, 1|(size-ledger.HeaderSize)<<16) // the zeros are private
	fixture.Check(t, os.WriteFile(large, head, 0o644))
	fixture.Check(t, os.Truncate(large, size))
	newest := snapshot.Name{Seqno: 2000, Evidence: 2001, Committed: true}.String()
	older := snapshot.Name{Seqno: 1000, Evidence: 1001, Committed: true}.String()
	fixture.Check(t, os.Rename(large, filepath.Join(dir, newest)))
	fixture.Check(t, os.WriteFile(filepath.Join(dir, older), nil, 0o644))
	w.WaitLogLine(node, "old files stay", newest, "its views are not")

	status := fixture.File(t, "/proc", string(fixture.File(t, node.Dir, "node.pid")), "status")
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	var kilobytes int
	fixture.Must(fmt.Sscan(line, &kilobytes))(t)
	if kilobytes<<10 > limit {
		t.Errorf("the node took %d MiB, with a limit of %d", kilobytes>>10, limit>>20)
	}
}
