// Package governance lets members govern a service. They make proposals and vote on them. An
// accepted proposal is carried out in the same transaction as the deciding vote. The package also
// writes the first entry of a service, activates members, opens the service and issues recovery
// shares.
//
// Every function works on one transaction. The caller submits it only if the request succeeds,
// so that a failure leaves nothing. Time and randomness come from the caller (Node). The rules of
// the constitution itself are JavaScript, which a Scripts runs. Package constitution has the
// default ones.
//
// See DESIGN.md.
package governance

import (
	"context"
	"log/slog"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger/kv"
)

// Scripts runs one exported function of a module, in an interpreter of its own. *api.Scripts
// implements it.
type Scripts interface {
	Run(ctx context.Context, s api.Script, args []any, h *api.Host, l api.Limits) (api.Value, error)
}

// Engine carries out members' requests. It has no state of its own, and is safe for concurrent use
// if its parts are.
type Engine struct {
	Scripts Scripts
	Node    *Node
	// SNP verifies SEV-SNP evidence for scripts. Nil: scripts cannot verify it.
	SNP api.SNPVerifier
	// Log receives what scripts print. Nil discards it.
	Log func(level slog.Level, tag, msg string)
	// Accepted, if set, is called after a proposal was accepted and carried out. The transaction is
	// not yet sequenced, and that may still fail.
	Accepted func(ctx context.Context, tx *kv.Tx)
	// ValidateBuiltin, if set, refuses a built-in application that this node could not run.
	ValidateBuiltin func(tables.BuiltinApp) error
	// ProposalIndex indexes the store's proposals. Without one they are read each time, and members
	// may leave any number open.
	ProposalIndex *ProposalIndex

	// records is set in the copy of an engine that serves one request.
	records *scriptRecords
}

// Flags are the requests of an action about the ledger files. They are fulfilled after the
// transaction was sequenced.
type Flags interface {
	ForceChunk()
	ForceSnapshot()
}
