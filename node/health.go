// health.go connects the endpoints about health and the lead with consensus and the disks.

package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"concordat/consensus/wellness"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/node/host/outputs"
	"concordat/node/serve/endpoints/operator"
)

const (
	// standbyFile exists in ledger.state_directory while the operator keeps the node from leading.
	standbyFile = "standby"
	// probeFile exists for a moment in each folder that a probe writes to.
	probeFile  = ".probe"
	probeBytes = 4 << 10

	openPollInterval = time.Second
)

// Health implements operator.Node.
func (n operatorView) Health() operator.Health {
	r := n.currentReplica()
	if r == nil {
		return operator.Health{}
	}
	return operator.NewHealth(r.Health(), n.opts.Config.LedgerSignatures.Delay.Duration)
}

// ProbeDisk implements operator.Node. The file loses its name before the write, so that no listing
// of the folder has it for long.
func (n operatorView) ProbeDisk(part wellness.Part) error {
	dir := n.opts.resolvePath(n.opts.Config.Ledger.Directory)
	if part == wellness.Flush {
		if dir = n.opts.stateDir(""); dir == "" {
			return nil // the state is in memory
		}
	}
	path := filepath.Join(dir, probeFile)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_ = os.Remove(path) // nodes that share a folder may both try
	_, err = f.Write(make([]byte, probeBytes))
	return errors.Join(err, f.Sync(), f.Close())
}

// OperatorID implements operator.Node.
func (n operatorView) OperatorID() string {
	if n.operator == nil {
		return ""
	}
	return n.operator.ID
}

// HandOver implements operator.Node.
func (n operatorView) HandOver(ctx context.Context) error {
	return n.currentReplica().Transfer(ctx, 0)
}

// SetStandby implements operator.Node.
func (n operatorView) SetStandby(standby bool) { n.currentReplica().SetStandby(standby) }

// SaveStandby implements operator.Node.
func (n operatorView) SaveStandby(standby bool) error {
	n.opts.Log.Info("the operator has set whether this node is on standby", "standby", standby)
	path := n.opts.stateDir(standbyFile)
	switch {
	case standby && path == "":
		return errors.New("the node has no ledger.state_directory")
	case standby:
		return outputs.Write(chunk.OS, path, nil, outputs.ReadableMode)
	case path == "":
		return nil
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// steerLead gives consensus what the operator and the configuration say about the lead. It waits
// for the end of a recovery, which a change of the primary would only delay.
func (n *Node) steerLead(ctx context.Context) {
	for !n.appOpen.Load() {
		if retry.Sleep(ctx, openPollInterval) != nil {
			return
		}
	}
	n.currentReplica().SetLimits(n.opts.Config.ServiceLimits()) // before the host's disk is asked
	path := n.opts.stateDir(standbyFile)
	if _, err := os.Stat(path); err == nil {
		n.currentReplica().SetStandby(true)
		n.opts.Log.Info("this node is on standby: `concordat node standby --off` lets it lead again",
			"file", path)
	}
	n.keepOpposing(ctx)
}
