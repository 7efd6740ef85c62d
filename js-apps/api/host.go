// Package api is the interface between JavaScript and the service: the global `ccf` and its parts,
// console, snp_attestation, the request that a handler gets and the response that it returns.
//
// Apps runs application endpoints, Scripts runs governance scripts. Both take a Host with all that
// this one call may use. The package uses no network and no file.
//
// It starts no goroutine. Interpreters are used by one call at a time, on the caller's goroutine.
package api

import (
	"context"
	"log/slog"
	"time"

	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// Access is the kind of script. It decides which tables the script may read and write, and which
// members `ccf` has.
type Access uint8

const (
	// AppRW is a readwrite application endpoint.
	AppRW Access = iota
	// AppRO is a readonly or historical application endpoint.
	AppRO
	// GovRO is a ballot, or the constitution's validate or resolve.
	GovRO
	// GovRW is the constitution's apply.
	GovRW
)

// Host has all that one call may use. `ccf` lacks the members whose parts are zero. A Host belongs
// to one call: scripts cannot use it afterwards.
type Host struct {
	// Tx is the transaction of ccf.kv. It stays the caller's: the call never submits or releases
	// it.
	Tx *kv.Tx
	// Access selects the column of the access matrix.
	Access Access
	// Restrict, when set, limits the rights to a table (namespaces of programmable services). It
	// can never add rights.
	Restrict func(mapName string) Restriction

	// WebGlobals gives an application URL, TextEncoder and the other globals of package web.
	WebGlobals bool

	// Consensus serves ccf.consensus.
	Consensus ConsensusView
	// Historical serves ccf.historical.
	Historical HistoricalView
	// HistoricalState is shown as ccf.historicalState to a historical endpoint.
	HistoricalState *State
	// Index serves concordat.index, which only exists for endpoints that have one.
	Index IndexView
	// HistoryErr is set by the call: the last error of Index or Historical that it has thrown.
	HistoryErr error
	// Models serves concordat.models, which only exists for endpoints that have some.
	Models ModelsView
	// Self serves concordat.node. Without it, those functions throw that need it.
	Self *Self
	// Time serves concordat.now and concordat.schedule. Without it they throw.
	Time TimeView
	// Events is told of each event that the script emits. It may be nil.
	Events EventObserver
	// Erasure serves concordat.erasure. Without it, its functions throw.
	Erasure ErasureView
	// Node serves ccf.node, ccf.network and the JWT functions. Only GovRW scripts see them.
	Node NodeActions
	// SNP serves snp_attestation.verifySnpAttestation.
	SNP SNPVerifier

	// Clock, when set, is that of an application's Date. It is for tests of applications.
	Clock func() time.Time
	// Record, when set, has the time and the random values of a governance script.
	Record *Record

	// Meter, when set, bounds the memory of an application's call beside its Limits. If it refuses,
	// Call returns runtime.ErrOverBudget.
	Meter runtime.Meter

	// OnTableAccess, when set, is called before each operation on a table. The key is nil for
	// operations on the whole table, and only valid during the call.
	OnTableAccess func(operation, table string, key []byte)

	// Log receives console output and the line written after each request. The tag is "app", "gov"
	// or "js". With nil they are dropped.
	Log func(level slog.Level, tag, msg string)
	// OmitRequestLines leaves out the line after each request, whatever the script asks for.
	OmitRequestLines bool
	// OnApplyWrites, if set, is told of ccf.rpc.setApplyWrites at once: the call may end without a
	// Response.
	OnApplyWrites func(apply bool)
	// WarnsOfIgnored logs the locales and options that the web globals cannot honour. It is for
	// development, since those may be private.
	WarnsOfIgnored bool
	// LogsErasable also logs the exceptions of calls that have used erasable data. It is for
	// development, since no erasure reaches a log.
	LogsErasable bool
}

// LevelFatal is the level of console.error. It is above slog.LevelError, as CCF's "fatal" is above
// its "fail" (console.warn, logged at slog.LevelError).
const LevelFatal = slog.LevelError + 4

// Restriction says which rights to one table remain under a namespace rule.
type Restriction struct {
	NoRead, NoWrite bool
	// Explanation is the end of the TypeError for a refused call.
	Explanation string
}

// ConsensusView serves ccf.consensus.
type ConsensusView interface {
	// LastCommitted returns the last committed transaction id; zero when there is none.
	LastCommitted() ledger.TxID
	// Status returns "Unknown", "Pending", "Committed" or "Invalid".
	Status(id ledger.TxID) (string, error)
	// ViewAt returns the view of a sequenced seqno.
	ViewAt(seqno ledger.Seqno) (ledger.View, bool)
}

// HistoricalView serves ccf.historical.
type HistoricalView interface {
	// StateRange returns nil, nil while the states are still being fetched. The script sees the
	// text of an error after "Failed to get state range: ".
	StateRange(ctx context.Context, r RangeRequest) ([]*State, error)
	// Drop removes a handle. It reports whether the handle was known.
	Drop(handle uint64) bool
}

// IndexView serves concordat.index.
type IndexView interface {
	// Find lists the committed transactions of [first, last] that wrote a key of a map. The list is
	// complete up to through, which is less than last when the index lags or the list is long. A
	// limit of 0 is the index's own. The script sees the text of an error after "Failed to look up
	// the index: ".
	Find(mapName string, key []byte, first, last ledger.Seqno, limit int) (seqnos []ledger.Seqno,
		through ledger.Seqno, err error)
	// FindLast returns the newest of them up to last, 0 if there is none. complete is false while
	// the index does not reach last.
	FindLast(mapName string, key []byte, last ledger.Seqno) (seqno ledger.Seqno, complete bool,
		err error)
}

// ModelsView serves concordat.models.
type ModelsView interface {
	// Infer returns the response to a request of the Open Inference Protocol; both are JSON. The
	// script sees the text of an error after "Failed to infer: ", as a TypeError if it is a
	// BadRequestError.
	Infer(ctx context.Context, model string, request []byte) (answer []byte, err error)
}

// RangeRequest is a request for every state in [First, Last].
type RangeRequest struct {
	Handle      uint64
	First, Last ledger.Seqno
	Expiry      time.Duration
}

// State is one historical transaction: its id, its receipt and its writes.
type State struct {
	ID      ledger.TxID
	Receipt *Receipt
	// MakeReceipt makes Receipt when that is nil and a script uses it, which may be in a later
	// call.
	MakeReceipt func() (*Receipt, error)
	// Tx reads the tables as that transaction left them. Scripts cannot write them.
	Tx *kv.Tx
	// Begin opens Tx when that is nil and a script uses a table. A range has thousands of states,
	// and only one of them is open at a time.
	Begin func() (*kv.Tx, error)
}

// Receipt is the receipt of a State in the shape scripts see.
type Receipt struct {
	// SignatureB64, CertPEM and NodeID are from the signature transaction that covers it.
	SignatureB64, CertPEM, NodeID string
	// IsSignature marks the receipt of a signature transaction. It has a Root and neither leaf
	// components nor a proof.
	IsSignature    bool
	Root           ledger.Digest
	WriteSetDigest ledger.Digest
	CommitEvidence string
	ClaimsDigest   ledger.Digest
	Proof          []ProofStep
	// Endorsements are PEM certificates that lead from the present service to an earlier one that
	// signed.
	Endorsements []string
	// CAEndorsement is the PEM certificate that an authority gave the present service, or "".
	CAEndorsement string
}

// ProofStep is one sibling on the way from the leaf to the root.
type ProofStep struct {
	Left bool
	Hash ledger.Digest
}

// NodeActions are the actions of the constitution's apply beside writing tables. The text of an
// error becomes part of the exception that the script sees.
type NodeActions interface {
	TriggerLedgerRekey() error
	// TransitionServiceToOpen gets a nil previous identity when the script passed undefined.
	TransitionServiceToOpen(previous, next []byte) error
	TriggerRecoverySharesRefresh() error
	TriggerLedgerChunk() error
	TriggerSnapshot() error
	LatestLedgerSecretSeqno() (ledger.Seqno, error)
	EndorsedCertificate(csrPEM, validFrom string, days uint64) (string, error)
	NetworkCertificate(validFrom string, days uint64) (string, error)
	// SetJWTPublicSigningKeys gets metadata and key set as JSON text.
	SetJWTPublicSigningKeys(issuer string, metadata, jwks []byte) error
	RemoveJWTPublicSigningKeys(issuer string) error
}

// SNPVerifier verifies SEV-SNP evidence. Its errors become RangeErrors.
type SNPVerifier interface {
	// VerifySNP gets nil for uvm and tcb when the arguments are absent.
	VerifySNP(evidence, endorsements, uvm []byte, endorsedTCB *string) (*SNPResult, error)
}

// TimedSNPVerifier is an SNPVerifier that can verify certificates as of a script's recorded time.
type TimedSNPVerifier interface {
	At(now time.Time) SNPVerifier
}

// SNPResult is a verified SEV-SNP report. Attestation is the raw report (1184 bytes), laid out as
// in the AMD SEV-SNP ABI, table 23.
type SNPResult struct {
	Attestation []byte
	UVM         *UVMEndorsements
}

// UVMEndorsements has the endorser of the utility VM's measurement.
type UVMEndorsements struct{ DID, Feed, SVN string }
