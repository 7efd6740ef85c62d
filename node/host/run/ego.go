// ego.go makes up for what a process lacks under EGo: the folder in which it was started, signals,
// and the truth about its disks.

package run

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/attest/device"
	"concordat/node/storage/capacity"
)

// mountedFolder is the folder that the manifests mount, and in which an enclave works.
const mountedFolder = "node"

// trimMountedFolder turns node/FILE into FILE for an enclave. The paths of a founded node begin
// above the folder node, and an enclave works inside it. If it has a further folder of that name,
// the path means what it says.
func trimMountedFolder(name string) (trimmed string, ok bool) {
	trimmed, ok = strings.CutPrefix(filepath.Clean(name), mountedFolder+"/")
	if !ok || !device.UnderEGo() {
		return name, false
	}
	if _, err := os.Stat(mountedFolder); !errors.Is(err, fs.ErrNotExist) {
		return name, false
	}
	return trimmed, true
}

// pidPollInterval is how often the PID file is checked.
const pidPollInterval = time.Second

// watchPIDFile ends an enclave's node when its PID file is removed. EGo delivers no signals:
// SIGTERM would end the process at once, before the node can pass its role as primary on.
func watchPIDFile(ctx context.Context, name string, stop func()) {
	if name == "" {
		return
	}
	for retry.Sleep(ctx, pidPollInterval) == nil {
		if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
			stop()
			return
		}
	}
}

// readDisk returns size and free space of a folder's file system.
func (p *Process) readDisk(dir string) (capacity.Disk, error) {
	if !device.UnderEGo() {
		return capacity.Read(dir)
	}
	inEnclave, err := filepath.Abs(dir)
	if err != nil {
		return capacity.Disk{}, err
	}
	return capacity.Read(hostStatfsPath(p.Getenv("EDG_CWD"), inEnclave))
}

// hostStatfsPath returns the path for which EGo passes statfs on to the host. For all others it
// responds with constants. Our manifests mount ./node of the host's working directory at /node, so
// a path in the enclave is the same below that directory.
func hostStatfsPath(hostDir, inEnclave string) string {
	return filepath.Join("/edg/hostfs", filepath.Join("/", hostDir, inEnclave))
}
