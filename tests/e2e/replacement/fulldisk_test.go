//go:build integration

package replacement

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/robustness/disk"
	"concordat/tests/service"
)

// The disk of a new node fills up while it copies the old ledger. The only node with that ledger is
// not removable meanwhile, and the copy goes on by itself when there is free space.
func TestTheCopyOutlastsAFullDisk(t *testing.T) {
	volume := t.TempDir()
	small := mountSmallDisk(t, volume)
	if small == nil {
		return
	}
	fixture.Check(t, small.Fill(4<<20))
	w := &testService{service.Start(t, service.Options{
		Nodes: 1, App: service.Register, Adjust: func(node int, config map[string]any) {
			if node == 1 {
				service.ConfigObject(config, "ledger")["directory"] = filepath.Join(volume,
					"ledger")
			}
		},
	})}
	old := w.Leader()
	first := w.Put(old, "old", "value")
	for range 30 {
		w.Put(old, "large", strings.Repeat("x", 200<<10))
	}
	w.waitSnapshot(old)
	heir := w.Replace(old)
	w.WaitLogLine(heir, "waits for free space", "no space left on device")
	w.WaitLogLine(heir, "retirement complete")
	w.Put(heir, "new", "value") // the reserve has space for it, and the retirement is committed
	list := w.waitResponse(heir, "/node/network/removable_nodes", "application/json", "nodes")
	fixture.Equal(t, string(list), `{"nodes":[]}`, "removable")
	w.WaitLogLine(heir, "nodes that were removed have to stay")

	fixture.Check(t, small.Empty())
	w.waitRemovable(heir, old)
	w.Kill(old)
	w.verifyReceipt(heir, first)
}

// Users fill the disk that the ledger shares with the state's files.
func TestMembersVoteAfterUsersFilledTheDisk(t *testing.T) {
	volume := t.TempDir()
	small := mountSmallDisk(t, volume)
	if small == nil {
		return
	}
	w := service.Start(t, service.Options{
		Nodes: 1, App: service.Register, Adjust: func(_ int, config map[string]any) {
			c := service.ConfigObject(config, "ledger")
			c["directory"] = filepath.Join(volume, "ledger")
			c["state_directory"] = filepath.Join(volume, "state")
		},
	})
	primary, value := w.Leader(), strings.Repeat("x", 200<<10)
	for key := 0; len(w.LogLines(primary, "the service refuses writes")) == 0; key++ {
		_, err := w.TryPut(t.Context(), primary, strconv.Itoa(key), value)
		if err != nil {
			fixture.Fails(t, err, "InsufficientStorage")
		}
	}
	w.Pass(service.Action{Name: "trigger_ledger_chunk"})
	fixture.Equal(t, len(w.LogLines(primary, "refused=all")), 0)
	tables := fixture.Must(filepath.Glob(filepath.Join(volume, "state", "spill", "*.sst")))(t)
	fixture.Equal(t, len(tables) > 0, true, "the state has files")
}

// mountSmallDisk mounts 64 MiB. It returns nil if it had to run the test in another process.
func mountSmallDisk(t *testing.T, volume string) *disk.Tmpfs {
	small, err := disk.Mount(volume, "64m")
	if errors.Is(err, disk.ErrNotAllowed) && os.Getenv(inNamespacesEnv) == "" {
		runInNamespaces(t)
		return nil
	}
	if err != nil {
		fixture.Missing(t, "the right to mount a small disk:", err)
	}
	t.Cleanup(func() { fixture.NoError(t, small.Unmount()) })
	return small
}

// inNamespacesEnv is the variable that marks the process of runInNamespaces.
const inNamespacesEnv = "IN_NAMESPACES"

// runInNamespaces runs this test again in a process that may mount.
func runInNamespaces(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), service.Binary(t), "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), inNamespacesEnv+"=1")
	disk.InNamespaces(cmd)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil || bytes.Contains(out, []byte("--- SKIP")) {
		fixture.Missing(t, "namespaces in which a user may mount:", err, string(out))
	}
	if err != nil || !bytes.Contains(out, []byte("--- PASS: "+t.Name())) {
		t.Errorf("in namespaces of its own: %v\n%s", err, out)
	}
}
