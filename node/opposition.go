package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/node/host/outputs"
)

// opposition.go tells consensus which other nodes this node's operator keeps from leading.

// opposedFile in ledger.state_directory has a line for each opposed id.
const opposedFile = "opposed"

// opposition has ids of operators, or of nodes. An operator's next node is opposed too.
type opposition struct {
	mu        sync.Mutex
	isOpposed map[string]bool // false where a request outdates the file
}

func (o *opposition) set(id string, opposed, overrides bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isOpposed == nil {
		o.isOpposed = map[string]bool{}
	}
	if _, known := o.isOpposed[id]; overrides || !known {
		o.isOpposed[id] = opposed
	}
}

func (o *opposition) list() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(o.isOpposed)),
		func(id string) bool { return !o.isOpposed[id] })
}

func (n *Node) loadOpposed() {
	text, _ := textfile.ReadBounded(n.opts.stateDir(opposedFile), textfile.MaxTextSize)
	for id := range strings.FieldsSeq(string(text)) { // mostly there is no file
		n.opposition.set(id, true, false)
	}
}

// SetOpposed implements operator.Node.
func (n operatorView) SetOpposed(id string, opposed bool) {
	n.opts.Log.Info("the operator has set whether another node is opposed as the primary",
		"id", id, "opposed", opposed)
	n.opposition.set(id, opposed, true)
}

// SaveOpposed implements operator.Node.
func (n operatorView) SaveOpposed() error {
	path := n.opts.stateDir(opposedFile)
	if path == "" {
		return errors.New("the node has no ledger.state_directory")
	}
	n.loadOpposed() // a request may come before keepOpposing has begun
	text := strings.Join(n.opposition.list(), "\n") + "\n"
	return outputs.Write(chunk.OS, path, []byte(text), outputs.ReadableMode)
}

// keepOpposing follows the changes of the nodes until ctx ends.
func (n *Node) keepOpposing(ctx context.Context) {
	n.loadOpposed()
	retry.Every(ctx, time.Second, func(context.Context) {
		var voters []uint64
		for _, id := range n.opposition.list() {
			for _, m := range n.cluster.Members().Members {
				if m.Row.Status == tables.NodeTrusted && (m.ID == id || m.Row.Operator == id) {
					voters = append(voters, m.RaftID)
				}
			}
		}
		n.currentReplica().SetOpposed(voters)
	})
}
