package frontend

import (
	"context"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// SubmitOptions travel with a transaction to the sequencer.
type SubmitOptions struct {
	Claims        ledger.Digest
	Stamp         bool // the entry carries the ledger.Stamp of Claims
	Answer        bool // or their answer.Stamp
	RandomClaims  bool // Claims only hides that the handler has set none
	ForceChunk    bool
	ForceSnapshot bool
	Awaited       bool        // the response is held back until commit
	Queued        int         // requests that wait for their turn after this one
	View          ledger.View // the only one in which it may be sequenced; 0 for any
}

// Ledger is the part of consensus that the pipeline uses. Implementations are safe for concurrent
// use.
type Ledger interface {
	// Begin opens a transaction on the newest applied state.
	Begin() *kv.Tx
	// BeginWithRoot also returns the Merkle root over exactly that state.
	BeginWithRoot(ctx context.Context) (*kv.Tx, ledger.Digest, error)
	// Submit sequences a transaction that wrote something. It always releases tx, even when it
	// fails.
	Submit(tx *kv.Tx, o SubmitOptions) (ledger.TxID, error)
	// TxStatus returns "Unknown", "Pending", "Committed" or "Invalid".
	TxStatus(id ledger.TxID) string
	// Committed returns the newest committed transaction.
	Committed() ledger.TxID
	// Last returns the newest applied transaction.
	Last() ledger.TxID
	// View returns the current view, 0 while no primary is known.
	View() ledger.View
	// ViewHistory returns the first seqno of each view, from view 1.
	ViewHistory() []ledger.Seqno
	// WaitCommitted returns nil once id is committed, an error when ctx ends or the transaction
	// became invalid.
	WaitCommitted(ctx context.Context, id ledger.TxID) error
	// CanReplicate reports whether this node is the primary and able to sequence.
	CanReplicate() bool
	// ReadIndex waits until this node has applied everything that was committed anywhere in the
	// service when it was called. It returns the seqno of that point. It needs a primary, on any
	// node, and waits for one until ctx ends.
	ReadIndex(ctx context.Context) (ledger.Seqno, error)
}

// Topology finds the nodes of the service in the tables. A node without others answers false for
// every backup.
type Topology interface {
	// IsRetired reports whether this node is retired. It then knows no primary.
	IsRetired() bool
	// PrimaryID returns the node id of the primary; false while none is known.
	PrimaryID() (id string, ok bool)
	// Primary returns the published address of the primary's interface of that name.
	Primary(iface string) (address string, ok bool)
	// Backup returns the same of a random backup.
	Backup(iface string) (address string, ok bool)
}

// Forwarder carries requests to the primary over the node-to-node channel.
type Forwarder interface {
	// Forward sends an encoded ForwardedRequest to a node and returns its ForwardedResponse,
	// or an error when ctx ends or the channel fails.
	Forward(ctx context.Context, nodeID string, req []byte) (answer []byte, err error)
	// Ping returns an error unless a node shows that it is alive before ctx ends.
	Ping(ctx context.Context, nodeID string) error
}
