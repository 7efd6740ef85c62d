// Package doctor examines a machine before a node starts there, and judges the production
// checklist of a member's folder.
//
// checks.go has the checks of a machine, as rows of a table. They see it only through Machine.
package doctor

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger/base/dial"
	"concordat/ledger/base/textfile"
	"concordat/node/attest/fetch"
	"concordat/node/attest/platform"
	"concordat/node/host/config"
	"concordat/node/host/outputs"
	"concordat/node/host/run"
	"concordat/node/storage/capacity"
)

// ErrFaults means that a finding keeps a node from starting. The findings have all details.
var ErrFaults = errors.New("no node should start here yet; see the findings")

// Examine runs all checks on the machine of this process, for a node with a configuration. Without
// one, folderConfig is that of the working folder's node, or nil. The error is nil or ErrFaults.
func Examine(ctx context.Context, devices platform.Devices,
	c, folderConfig *config.Node) ([]Finding, error) {
	var ports boundPorts
	defer ports.close()
	m := localMachine(devices, &ports)
	m.FolderConfig = folderConfig
	found := RunChecks(ctx, m, c)
	if slices.ContainsFunc(found, func(f Finding) bool { return f.State == Fault }) {
		return found, ErrFaults
	}
	return found, nil
}

// maxFileBytes bounds each file that is read, in bytes.
const maxFileBytes = 64 << 20

// localMachine returns the probes of the machine that the process runs on.
func localMachine(devices platform.Devices, ports *boundPorts) *Machine {
	return &Machine{
		Platform: func(wanted platform.Kind) (platform.Kind, error) {
			return (&platform.Options{Kind: wanted, Devices: devices}).DetectKind()
		},
		FirmwareOnlyCloud: devices.IsFirmwareOnlyCloud(),

		Now: time.Now, Synchronised: isClockSynchronised, SyncLatency: measureSyncLatency,
		FreeSpace: func(dir string) (capacity.Disk, error) {
			return capacity.Read(nearestExistingDir(dir))
		},
		CheckPIDFile: outputs.CheckPIDFileFree,
		Listen:       ports.listen,
		Resolve:      dial.Lookup,
		FitLimits:    run.FitLimits,
		Confine:      config.Folder(".").Confine,
		ReadBounded: func(name string) ([]byte, error) {
			return textfile.ReadBounded(name, maxFileBytes)
		},
		ListOtherNodes: listOtherNodes, RoundTrip: measureRoundTrip,
		ProbeCollateral: func(ctx context.Context, url string) error {
			return (&fetch.Fetcher{Now: time.Now}).ProbePCCS(ctx, url)
		},
	}
}

// boundPorts are the addresses that were free. They stay bound until the end, so that an address
// that the configuration has twice is found.
type boundPorts []net.Listener

func (p *boundPorts) listen(address string) error {
	l, err := net.Listen("tcp", address)
	if err == nil {
		*p = append(*p, l)
	}
	return err
}

func (p *boundPorts) close() {
	for _, l := range *p {
		_ = l.Close() // nothing was accepted
	}
}

// nearestExistingDir returns the first folder at or above a path that exists.
func nearestExistingDir(dir string) string {
	for {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(dir) == dir {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

// Number and size of the writes of measureSyncLatency. Half of them may be slower than the result.
const (
	syncProbeWrites = 15
	syncProbeBytes  = 4096
)

// measureSyncLatency writes and syncs a file that has no name, so that nothing of it stays.
func measureSyncLatency(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(nearestExistingDir(dir), ".doctor-")
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return 0, err
	}
	var took []time.Duration
	for range syncProbeWrites {
		began := time.Now()
		if _, err := f.Write(make([]byte, syncProbeBytes)); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[syncProbeWrites/2], nil
}
