package history

import (
	"context"
	"errors"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// ErrNoVerdict: the reader has not read the entry, and may be given it again. The error says
// nothing about the ledger.
var ErrNoVerdict = errors.New("this machine lacked the time or the memory to run the scripts of an entry again: try again when it has less to do")

// ErrNotRun: this program does not run the constitution in force.
var ErrNotRun = errors.New("not run again: this program's JavaScript engine is not confined, so it runs no constitution but the default")

// ReplayRequest asks a Replayer what the scripts decide about a proposal.
type ReplayRequest struct {
	// Tx sees the state on which the request was made. Writes to it are dropped.
	Tx *kv.Tx
	// New: the proposal is new, and must be validated first.
	New      bool
	Proposal string
	Text     string
	// Info is the proposal as it was when ballots were counted: open, and with this ballot.
	Info tables.ProposalInfo
	// Recorded is the whole entry.
	Recorded ledger.WriteSet
	// Caster is the member whose ballot is in the request, or "".
	Caster string
	// Inputs are what the entry records for its scripts. A script that reads the clock and has no
	// recorded time gets Time.
	Inputs map[string]tables.ScriptInputs
	Time   time.Time
	// OlderForm: the request has the older form, and the constitution of that time may call
	// functions that no longer exist. Its decision still counts.
	OlderForm bool
}

// ReplayResult is the result of the scripts.
type ReplayResult struct {
	// Refused is the reason why the service would have refused the request, or "".
	Refused string
	// LegacyError is the error that stopped the constitution of an old release before or after its
	// decision.
	LegacyError string
	State       tables.ProposalState
	Votes       map[string]bool
	Failures    map[string]tables.ScriptFailure
	// Unrepeated are the members whose ballots cannot be repeated. State does not depend on them.
	Unrepeated []string
	// NotRun are the members whose ballots this program does not run. They count as recorded.
	NotRun []string
	// Assumed: a script needed an input that the entry does not record.
	Assumed bool
	// GeneratedKey: Writes may depend on a secret key, which was another one on the node.
	GeneratedKey bool
	// Writes are all writes of the transaction, except those that only a node can make. It is nil
	// for an accepted proposal that could not be carried out again.
	Writes ledger.WriteSet
	// NewSecret and NewShares: the proposal asked for them.
	NewSecret, NewShares bool
}

// Replayer runs the constitution and ballots again, and carries out what they accept. An error is
// about the run itself. Failures of scripts are in the result.
type Replayer interface {
	Replay(ctx context.Context, q ReplayRequest) (ReplayResult, error)
}
