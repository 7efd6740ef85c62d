package node

import (
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/node/storage/keyrings"
)

// keyringLedger is consensus as the keeper of the keyring uses it.
type keyringLedger struct{ *consensus.Replica }

// Submit implements keyrings.Ledger.
func (l keyringLedger) Submit(tx *kv.Tx, view ledger.View) error {
	_, err := l.Replica.Submit(tx, consensus.SubmitOptions{View: view, Awaited: true})
	return err
}

// newKeyringKeeper lets the keyring use the disk's reserve: the old file goes once the new one is
// there, and an erasure must be possible on a disk that is nearly full.
func (n *Node) newKeyringKeeper() *keyrings.Keeper {
	o := &n.opts
	return keyrings.New(keyrings.Config{
		NodeID: n.ID(), FS: chunk.OS, Peers: n.cluster,
		Dir: o.resolvePath(o.configDir().KeyringDir(o.Config)),
		Ledger: func() keyrings.Ledger {
			if r := n.currentReplica(); r != nil {
				return keyringLedger{r}
			}
			return nil
		},
		OpenService: func() string {
			if !n.isAppOpen() {
				return ""
			}
			return n.id.service.key.ID()
		},
		AgreedNow: func() (time.Time, error) { return n.endpoints.Scheduler.Clock.Now() },
		Now:       o.Now, Random: o.Random, Log: o.Log,
	})
}
