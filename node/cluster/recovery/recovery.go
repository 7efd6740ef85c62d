// Package recovery recovers a service that lost more than half of its nodes.
//
// One node begins (PublicRecovery): it reads the public part of the ledger and makes a new service
// after it. Other nodes join that service. Each node has a Recovery. It gets the old ledger secrets
// once members submit enough recovery shares, or a machine unseals the secret that it sealed
// earlier, after a vote or the approval of followers. Then it reads the private part of the ledger.
// A SecretSealer seals new ledger secrets for the next recovery.
//
// No goroutine outlives the call that started it. Package node runs the calls that wait.
package recovery

import (
	"context"
	"log/slog"
	"sync/atomic"

	"concordat/consensus"
	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/storage/snapshots"
)

// Config has what a Recovery needs.
type Config struct {
	// About this node: its id, which is the hash of its key; that key, which the evidence names;
	// the key that opens secrets for this node; and the content of its evidence.
	NodeID     string
	SPKI       []byte
	Encryption *keys.EncryptionKey
	Claims     *attest.Claims

	Gov *governance.Node
	// Sealed has the ledger secrets that this machine sealed for the old service; nil if none are
	// configured.
	Sealed *Vault
	// PrivateDir is the folder for the private state while it is read, "" to keep it in memory.
	PrivateDir string
	Log        *slog.Logger

	// Ledger returns nil before the node takes part in consensus.
	Ledger func() *consensus.Replica
	// Open reports whether the service is open.
	Open func() bool
	// Fatal ends the node.
	Fatal func(error)

	Cluster Cluster
	// Evidence verifies the evidence of other nodes.
	Evidence attest.Registry
}

// Cluster connects this node with the others. It may be set after New.
type Cluster interface {
	// MembersAt returns the nodes in the tables.
	MembersAt(tx *kv.Tx) *membership.List
	Peers() []peer.Address
	Call(ctx context.Context, to peer.Address, k peer.Kind, request []byte,
		f func(piece []byte) error) error
	// ReadEntry reads an entry of the ledger, from this node or another one.
	ReadEntry(ledger.Seqno) ([]byte, error)
	// Wake makes the Cluster read the tables again, because they are proven now.
	Wake()
}

// recoveryPhase is how much of the recovered ledger this node has.
//
//	phaseComplete -> phasePublicOnly         EnterPublicOnly
//	phaseComplete -> phaseUnproven           the same, with a snapshot and no ledger
//	phaseUnproven -> phasePublicOnly         the members' shares prove the snapshot
//	phasePublicOnly -> phaseReadingPrivate   the handover of the old secrets is committed
//	phaseReadingPrivate -> phaseComplete     ReadPrivate has filled the state
//
// Invariant: this node hands out no secret in phaseUnproven, and only in phaseComplete may the
// private part of the state be used.
type recoveryPhase = int32

const (
	// phaseComplete: all of it, or there is no recovery.
	phaseComplete recoveryPhase = iota
	// phaseUnproven: the public part, from a snapshot that may be forged.
	phaseUnproven
	// phasePublicOnly: the public part.
	phasePublicOnly
	// phaseReadingPrivate: the public part, and the secrets for the private part, which is being
	// read.
	phaseReadingPrivate
)

// Recovery is a node's part in the recovery of a service. Every node has one, also without a
// recovery.
type Recovery struct {
	Config
	state *kv.Store
	phase atomic.Int32
	// secretsReceived is closed when the phase becomes phaseReadingPrivate.
	secretsReceived chan struct{}

	// These are set before the node takes part in consensus. last is the end of the old service's
	// ledger. cert is the certificate of the new service if this node begins the recovery.
	// snapshotOnly is true if it began with a snapshot and without a ledger. snapshotUnshareable is
	// true if no other node can start from that snapshot, so that others can join only after the
	// next one.
	last                              ledger.Seqno
	cert                              string
	snapshotOnly, snapshotUnshareable bool

	// startSnapshot is the snapshot that the public state came from, nil for none. Its file is open
	// until the private part is read.
	startSnapshot atomic.Pointer[snapshots.Loaded]
	// origin is what this node knows about the code that began the recovery.
	origin atomic.Int32
	// elected is set when this node reopens the service without members. answer is what other nodes
	// see of its part in their election.
	elected atomic.Pointer[boot.Voter]
	answer  atomic.Pointer[boot.Answer]
	// advertised is what other nodes see of the services in this node's files.
	advertised atomic.Pointer[lineage.Known]
	approvals  approvalState
	// done is the last seqno that was read so far, and target the last one to read.
	target, done atomic.Uint64
}

// New returns the Recovery of a node that takes part in none yet.
func New(c Config) *Recovery {
	r := &Recovery{Config: c, secretsReceived: make(chan struct{})}
	r.approvals.recorded = make(chan struct{}, 1)
	return r
}

// RegisterHooks registers what the Recovery does when the state changes.
func (r *Recovery) RegisterHooks(state *kv.Store) {
	r.state = state
	state.OnCommit(tables.EncryptedSecretsTable, r.onSecretsCommitted)
	state.OnApply(tables.ApprovalsTable, func(ledger.TxID, ledger.MapWrites) {
		signal(r.approvals.recorded)
	})
}

// EnterPublicOnly records that the state has only its public part up to last, the end of the old
// service's ledger. It must be called before the node takes part in consensus.
func (r *Recovery) EnterPublicOnly(last ledger.Seqno) {
	r.last = last
	r.Gov.Recover = r.unsealWithShares
	if r.snapshotOnly {
		r.Gov.RestrictActions = r.restrictActions
		r.phase.Store(phaseUnproven)
		return
	}
	if r.Sealed != nil {
		r.Gov.Unseal = r.unsealLocally
	}
	r.phase.Store(phasePublicOnly)
}

// SetStartSnapshot sets the snapshot that the public state came from, nil for none.
func (r *Recovery) SetStartSnapshot(l *snapshots.Loaded) { r.startSnapshot.Store(l) }

// InProgress reports whether a recovery is under way, so that the state has only its public part.
func (r *Recovery) InProgress() bool { return r.phase.Load() != phaseComplete }

// Unproven reports whether the state comes from a snapshot that may be forged.
func (r *Recovery) Unproven() bool { return r.phase.Load() == phaseUnproven }

// IsInitiator reports whether this node begins the recovery. Until it has made the new service, its
// tables are those of the old one.
func (r *Recovery) IsInitiator() bool { return r.cert != "" }

// PublicOnly reports whether a node that joins now gets no ledger secrets for entries up to
// LastRecovered.
func (r *Recovery) PublicOnly() bool {
	p := r.phase.Load()
	return p == phaseUnproven || p == phasePublicOnly
}

// LastRecovered returns the end of the old service's ledger.
func (r *Recovery) LastRecovered() ledger.Seqno { return r.last }

// RefusesJoins reports whether no node can join now. There are two reasons. While the transaction
// that hands out the old secrets is not committed, a joining node would get them neither from it
// nor from this node. And no other node can start from a snapshot that only this node may use.
func (r *Recovery) RefusesJoins() bool {
	return r.InProgress() && (r.snapshotUnshareable || r.isHandoverPending())
}

// isHandoverPending reports whether a transaction that hands out the old secrets waits for its
// commit.
func (r *Recovery) isHandoverPending() bool {
	if !r.PublicOnly() {
		return false
	}
	tx := r.state.Begin()
	defer tx.Release()
	at, ok := tx.Map(tables.EncryptedSecretsTable).Version(tables.Z8)
	return ok && at > r.last
}

// AwaitProvenTables waits until the tables cannot be from a forged snapshot, or ctx ends. Before
// that, the hosts that they name must not be contacted.
func (r *Recovery) AwaitProvenTables(ctx context.Context) {
	if r.snapshotOnly {
		r.AwaitSecrets(ctx)
	}
}

// AwaitSecrets waits until this node has the old ledger secrets. It returns false if ctx ends
// first.
func (r *Recovery) AwaitSecrets(ctx context.Context) bool {
	select {
	case <-r.secretsReceived:
		return true
	case <-ctx.Done():
		return false
	}
}

// RecoveryProgress returns the last seqno that was read so far, and the last one to read.
func (r *Recovery) RecoveryProgress() (done, target ledger.Seqno) {
	return r.done.Load(), r.target.Load()
}

func (r *Recovery) setProgress(done, target ledger.Seqno) {
	r.done.Store(done)
	r.target.Store(target)
}

// readServiceInfo returns the row about the service in the newest state.
func (r *Recovery) readServiceInfo() (tables.ServiceInfo, error) {
	tx := r.state.Begin()
	defer tx.Release()
	info, _, err := tables.Service.Get(tx)
	return info, err
}
