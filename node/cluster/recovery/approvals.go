package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"time"

	"concordat/consensus"
	"concordat/consensus/channel"
	"concordat/governance"
	"concordat/governance/action"
	"concordat/governance/approval"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/cluster/peer"
)

// approvals.go opens a recovered service when the members' followers have approved it, and tells
// them when they may. Package approval has the rules.

// approvalState is what a node knows about approvals beside the tables. OpenByApprovals writes it.
type approvalState struct {
	// unseals: this machine has opened the newest secret of the previous service.
	unseals atomic.Bool
	// quorumSince is when this node first saw a quorum of seats; nil before.
	quorumSince atomic.Pointer[time.Time]
	// recorded is signalled when an approval is applied.
	recorded chan struct{}
}

const (
	// unsealRetryDelay is the delay before a node tries its sealed secret again.
	unsealRetryDelay = time.Second
	// statusTimeout is how long a node waits for others before it says that it is not ready.
	statusTimeout = 2 * time.Second
	// statusRequest begins a request of peer.KindOrigin that asks the primary for its status.
	statusRequest = "approvals of "
)

// OpenByApprovals runs until this node has the old secrets, or ctx ends. While it is the primary,
// it logs for whom the service waits, and begins the opening as soon as the approvals suffice.
func (r *Recovery) OpenByApprovals(ctx context.Context) {
	tick := time.NewTicker(openRetryInterval)
	defer tick.Stop()
	for o := (approvalOpener{Recovery: r}); ; {
		o.step()
		select {
		case <-ctx.Done():
			return
		case <-r.secretsReceived:
			return
		case <-r.approvals.recorded:
		case <-tick.C:
		}
	}
}

// approvalOpener is the state of OpenByApprovals.
type approvalOpener struct {
	*Recovery
	// tally is of the state at counted. It is nil unless the service is Recovering.
	tally   *approval.Tally
	counted ledger.TxID
	// failedAt is the time of the last failure to unseal.
	failedAt time.Time
	// The last lines in the log, so that none is repeated.
	loggedWait, loggedFailure string
}

func (o *approvalOpener) step() {
	tx := o.state.Begin()
	defer tx.Release()
	if at := tx.SnapshotID(); at != o.counted {
		var err error
		o.counted = at
		o.tally, err = countApprovals(tx)
		o.logFailure(err)
	}
	if o.tally == nil {
		return
	}
	if o.tally.Seats.HasQuorum() && o.approvals.quorumSince.Load() == nil {
		o.approvals.quorumSince.Store(new(time.Now()))
	}
	if o.tally.CheckAllowed() == nil {
		o.probeVault()
	}
	if !o.Ledger().CanReplicate() {
		return
	}
	p := o.describePrimary()
	if o.tally.CanOpen(p) {
		o.open()
	} else if wait := o.tally.Status(p, memberNamer(tx)).WaitingFor; wait != o.loggedWait {
		o.loggedWait = wait
		o.Log.Info("recovery: the service is not open yet", "why", wait)
	}
}

// countApprovals returns nil unless the service is Recovering.
func countApprovals(tx *kv.Tx) (*approval.Tally, error) {
	service, _, err := tables.Service.Get(tx)
	if err != nil || service.Status != tables.ServiceRecovering {
		return nil, err
	}
	tally, err := approval.Count(tx)
	if err != nil {
		return nil, err
	}
	return &tally, nil
}

// probeVault unseals in a transaction that is never submitted. Followers approve only once, so they
// are not asked before the opening is known to work. Backups probe too, for a change of primary.
func (o *approvalOpener) probeVault() {
	if o.Sealed == nil || o.approvals.unseals.Load() || o.origin.Load() != originAccepted ||
		time.Since(o.failedAt) < unsealRetryDelay {
		return
	}
	tx := o.state.Begin()
	defer tx.Release()
	o.noteUnsealing(o.unsealInto(tx))
}

func (o *approvalOpener) noteUnsealing(err error) {
	o.approvals.unseals.Store(err == nil)
	if err != nil {
		o.failedAt = time.Now()
	}
	o.logFailure(err)
}

// open submits the opening. If that fails or is rolled back, a later step tries again.
func (o *approvalOpener) open() {
	tx := o.Ledger().Begin()
	err := governance.ReopenByApprovals(tx, func(tx *kv.Tx) error {
		err := o.unsealInto(tx)
		o.noteUnsealing(err)
		return err
	})
	if err != nil { // logged, or the state has changed since the tally
		tx.Release()
		return
	}
	switch _, err = o.Ledger().Submit(tx, consensus.SubmitOptions{Awaited: true}); {
	case err == nil:
		o.Log.Info("recovery: the members' followers have approved, and the service opens",
			"approvals", len(o.tally.Approved))
	case !isTransient(err):
		o.logFailure(err)
	}
}

func (o *approvalOpener) logFailure(err error) {
	if err != nil && err.Error() != o.loggedFailure {
		o.loggedFailure = err.Error()
		o.Log.Warn("recovery: this node cannot open the service by approvals", "err", err)
	}
}

// describePrimary returns what this node knows, as if it were the primary.
func (r *Recovery) describePrimary() approval.Primary {
	replica := r.Ledger()
	p := approval.Primary{
		Committed: replica.Committed().Seqno, KnowsOrigin: r.origin.Load() == originAccepted,
		Leads: replica.CanReplicate() && !replica.Health().LacksQuorum &&
			!replica.Group().Joint(),
		Unseals: r.approvals.unseals.Load(),
	}
	if since := r.approvals.quorumSince.Load(); since != nil {
		p.QuorumFor = time.Since(*since)
	}
	return p
}

func memberNamer(tx *kv.Tx) func(id string) string {
	return func(id string) string {
		text, _ := tables.MemberCerts.PEM(tx, id)
		cert, err := keys.ParseCertPEM([]byte(text))
		if err != nil {
			return action.NameWithID("", id)
		}
		return action.NameWithID(cert.Subject.CommonName, id)
	}
}

// ApprovalStatus says whether followers may approve the service, and for whom it waits. It returns
// nil unless the service is Recovering. A backup asks the primary, but only if it knows itself that
// listed code began the recovery.
func (r *Recovery) ApprovalStatus(ctx context.Context) (*witness.ApprovalStatus, error) {
	if !r.InProgress() {
		return nil, nil
	}
	ctx, timer := silence.WithTimeout(ctx, statusTimeout)
	defer timer.Stop()
	if r.origin.Load() == originAccepted && !r.Ledger().CanReplicate() {
		if status, err := r.fetchStatus(ctx); err == nil {
			return status, nil
		}
	}
	return r.readStatus(ctx)
}

// readStatus returns this node's own status. A node that has taken a seat may still be catching up.
// Then nothing would be committed, so the primary is ready only once a majority has answered it.
func (r *Recovery) readStatus(ctx context.Context) (*witness.ApprovalStatus, error) {
	p := r.describePrimary()
	if p.Leads {
		_, err := r.Ledger().ReadIndex(ctx)
		p = r.describePrimary()
		p.Leads = p.Leads && err == nil
	}
	tx := r.state.Begin()
	defer tx.Release()
	tally, err := countApprovals(tx)
	if tally == nil {
		return nil, err
	}
	return new(tally.Status(p, memberNamer(tx))), nil
}

var errNoPrimary = errors.New("no primary is known")

// fetchStatus asks the primary for readStatus.
func (r *Recovery) fetchStatus(ctx context.Context) (status *witness.ApprovalStatus, err error) {
	for _, a := range r.Cluster.Peers() {
		if a.RaftID != r.Ledger().Leader() {
			continue
		}
		var response []byte
		err := r.Cluster.Call(ctx, a, peer.KindOrigin, []byte(statusRequest+r.Gov.ServiceKey.ID()),
			func(piece []byte) error {
				if response = append(response, piece...); len(response) > maxStatus {
					return errors.New("the primary's status is too long")
				}
				return nil
			})
		if err == nil {
			err = json.Unmarshal(response, &status)
		}
		return status, err
	}
	return nil, errNoPrimary
}

// maxStatus bounds the JSON of a status. That is enough for 10,000 members.
const maxStatus = 1 << 20

// ServePeer handles the requests of fetchStatus and ProbeOrigin.
func (r *Recovery) ServePeer(ctx context.Context, from *channel.Remote, level peer.Level,
	req []byte, w peer.ResponseWriter) error {
	if r.Ledger() == nil || string(req) != statusRequest+r.Gov.ServiceKey.ID() {
		return r.ServeOrigin(ctx, from, level, req, w)
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status, err := r.readStatus(ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(status)
}
