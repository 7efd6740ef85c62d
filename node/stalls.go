package node

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"concordat/consensus"
	"concordat/consensus/health"
	"concordat/ledger/base/retry"
	"concordat/node/capacity"
	"concordat/node/outputs"
)

// folderProbeInterval is the time between two probes of a folder.
const folderProbeInterval = time.Second

// folderProbes find a frozen file system while the node has nothing to write there. An idle node
// would otherwise count for the quorum until the next write.
type folderProbes struct{ ledger, state consensus.Stopwatch }

// startFolderProbes probes the folders of the ledger and of the state until the node ends.
func (n *Node) startFolderProbes() {
	for watch, dir := range map[*consensus.Stopwatch]string{
		&n.folderProbes.ledger: n.opts.resolvePath(n.opts.Config.Ledger.Directory),
		&n.folderProbes.state:  n.opts.stateDir(""),
	} {
		if dir == "" {
			continue
		}
		// To remove a file that is not there changes nothing, and waits for a frozen file system as
		// a write does.
		probe := func() { _ = os.Remove(filepath.Join(dir, ".concordat-probe")) }
		n.goBackground(func(ctx context.Context) {
			retry.Every(ctx, folderProbeInterval, func(context.Context) { watch.Time(probe) })
		})
	}
}

// workAges implements consensus.Config.Ages.
func (n *Node) workAges() (ages health.Ages) {
	ages[health.Disk] = n.folderProbes.ledger.Age()
	ages[health.Flush] = n.folderProbes.state.Age()
	// At the reserve the flush waits for space on purpose, and members must still vote.
	if n.disks.Status().State < capacity.Reserve {
		ages[health.Flush] = max(ages[health.Flush], n.state.OldestDiskOperation())
	}
	ages[health.Log] = outputs.LogBelow(n.opts.Log).StallAge()
	return ages
}
