// approver.go approves recoveries in the member's name. node/cluster/recovery/DESIGN.md has the
// protocol, and witness.Memory.DecideOpening decides.

package follow

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"concordat/ledger/base/escape"
	"concordat/ledger/cose"
	"concordat/ledger/keyring"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/internal/running"
	"concordat/node/tools/follow/verified"
)

// approveInterval is the time between two looks at a successor. Without one a look costs nothing.
const approveInterval = 500 * time.Millisecond

// approvalSource is a Source that takes part in approvals. Services are named by their key ids.
type approvalSource interface {
	// fetchApprovals asks a successor whether it is ready. nodes are the ids of those at which the
	// connections ended.
	fetchApprovals(ctx context.Context, service string) (s *witness.ApprovalStatus, nodes []string,
		err error)
	fetchSuccessorKeyring(ctx context.Context, service string) (*keyring.Status, error)
	sendApproval(ctx context.Context, service, member string, message []byte) error
}

// approvalResult is what the follower does about a recovery. It is zero without one.
type approvalResult struct {
	text   string // one sentence that is safe to print
	alerts []alert.Alert
	// stopsMember: the reason in text stops the member's commands too, whatever loss is accepted.
	stopsMember bool
}

// approver approves successors. One goroutine uses it.
type approver struct {
	*Watcher
	// signer is the key of the present look.
	signer *signer
	// message is a signature over signed, by the certificate with the id signedBy. It is kept, so
	// that a vault is asked once.
	signed   witness.Approval
	signedBy string
	message  []byte
	taken    string // the service that has last taken it
}

// approveRecovery approves the successor that passes all checks, if there is one.
func (a *approver) approveRecovery(ctx context.Context) {
	var r approvalResult
	a.signer, _ = a.chooseSigner() // statusReporter says why there is none
	if a.signer != nil && hasApprovalRule(a.follower.view.Load().history) {
		r = a.considerSources(ctx)
	}
	if ctx.Err() != nil {
		return
	}
	if old := a.lastApproval.Swap(&r); r.text != "" && r.text != old.text {
		a.follower.opts.Log.Info(r.text)
	}
}

// considerSources goes through the sources until one has taken the member's approval.
func (a *approver) considerSources(ctx context.Context) (r approvalResult) {
	for _, source := range a.follower.listSources() {
		state, v, s := source.loadState(), a.follower.view.Load(), source.successor.Load()
		service := verified.KeyID(state.Claim.Service)
		node, ok := source.Source.(approvalSource)
		var refusal *witness.Refusal
		switch fault := state.ProbeFault; {
		case !ok || state.Claim.Open || v.knowsService(state.Claim.Service):
			continue
		case fault != nil && fault.Kind == Drops:
			refusal = a.refuseOlderCopy(ctx, service, fault)
		case fault != nil || s == nil || s.service != service || s.after != v.Signed:
			continue
		default:
			refusal = a.consider(ctx, source, node, s)
		}
		if refusal == nil {
			return approvalResult{text: fmt.Sprintf("approved the recovered service %.8s", service)}
		}
		r.addRefusal(service, refusal)
	}
	return r
}

// addRefusal records a refusal. The text is that of the first one, or of the first with an alert.
func (r *approvalResult) addRefusal(service string, refusal *witness.Refusal) {
	subject := fmt.Sprintf("recovery %.8s", service)
	text := escape.Line(fmt.Sprintf("the recovered service %.8s is not approved: %.600s", service, refusal.Reason))
	if refusal.Remedy != "" {
		text += "; " + refusal.Remedy
	}
	kind, raises := map[witness.Objection]alert.Kind{
		witness.Doubt: alert.Trouble, witness.Rollback: alert.TurnedBack,
	}[refusal.Objection]
	if r.text == "" || raises && len(r.alerts) == 0 {
		r.text, r.stopsMember = text, raises && refusal.Override != ""
	}
	if raises {
		r.alerts = append(r.alerts, alert.New(kind, subject, "%s", text))
	}
}

func newRefusalOf(objection witness.Objection, format string, args ...any) *witness.Refusal {
	return &witness.Refusal{Objection: objection, Reason: fmt.Sprintf(format, args...)}
}

// consider returns nil if a successor has the member's approval. It checks, writes the checkpoint,
// checks what it reads back, and only then signs. A Guard writes and reads in the same order, so
// of the two at least one sees the other's checkpoint.
func (a *approver) consider(ctx context.Context, source *trackedSource, node approvalSource,
	s *auditedSuccessor) *witness.Refusal {
	limited, cancel := context.WithTimeout(ctx, source.requestTimeout())
	defer cancel()
	status, speakers, err := node.fetchApprovals(limited, s.service)
	// an election can take an approval back, and then it is sent again
	if a.taken == s.service && (err != nil || slices.Contains(status.Approved, a.memberID())) {
		return nil
	}
	found := a.examine(s, speakers)
	switch {
	case err != nil:
		found.NotReady = err.Error()
	case status.Approval.Service != s.service: // a chain may lead on to another service's node
		found.NotReady = "its node speaks of another service"
	case !status.Ready:
		found.NotReady = "its node says: " + status.WaitingFor
	case !slices.Contains(slices.Concat(s.tally.Missing, s.tally.Approved), a.memberID()):
		found.NotReady = "the follower's member is not active"
	}
	// Until an orderly recovery is ready, the old primary may not have noticed its end.
	if found.NotReady == "" || found.NotAllowed != "" {
		found.Running = a.follower.newSearch().FindRunning(ctx, s.service)
	}
	if found.NotReady == "" { // until then a node with the keyring may have yet to join
		found.Keyring = s.fetchKeyringGap(ctx, source, node)
	}
	reading, cancel := context.WithTimeout(ctx, source.requestTimeout())
	defer cancel()
	successor := witness.AuditedSuccessor(s.id, s.edge, a.follower.sourceEdges(reading, source))
	point := successor.VotedCheckpoint(s.service)
	noted, refusal := a.decide(s, successor, found)
	if refusal != nil {
		return refusal
	}
	if a.signed.Service != s.service { // also if it was noted: that write may not have been synced
		if err := a.memory.AddCheckpoint(point); err != nil {
			return newRefusalOf(witness.Doubt, "the memory cannot note it: %v", err)
		}
		if noted, refusal = a.decide(s, successor, found); refusal != nil {
			return refusal
		}
	}
	if !noted {
		return newRefusalOf(witness.Doubt, "its checkpoint does not read back from the memory")
	}
	return a.signAndSend(ctx, node, s)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// examine returns what the audit of a successor shows. speakers are the nodes that were asked
// whether it is ready.
func (a *approver) examine(s *auditedSuccessor, speakers []string) *witness.Findings {
	return &witness.Findings{
		Discrepancy: s.discrepancy, NotAllowed: errorText(s.tally.CheckAllowed()),
		Unlisted:     errorText(a.follower.checkCode(s)),
		NoQuorum:     errorText(s.tally.CheckApprovable()),
		OwnNodeSpoke: s.trustsAll(speakers),
	}
}

// decide holds a successor against the memory as it is on the disk now, and against the checkpoints
// that are not there yet. noted reports whether the disk has a checkpoint of the successor.
func (a *approver) decide(s *auditedSuccessor, successor *witness.Successor,
	found *witness.Findings) (noted bool, refusal *witness.Refusal) {
	root, err := a.memory.RootWithCheckpoints()
	if errors.Is(err, fs.ErrNotExist) {
		return false, newRefusalOf(witness.NotYet, "the memory has no root yet")
	} else if err != nil {
		return false, newRefusalOf(witness.Doubt, "the memory cannot be read: %v", err)
	}
	v, m := a.follower.view.Load(), root.Memory(nil)
	noted = hasCheckpointOf(m.Unverified, s.service)
	m.Unverified = witness.MergeCheckpoints(m.Unverified, a.follower.loadCheckpoints()...)
	if len(m.Unverified) < witness.MaxCheckpoints { // a full list must be seen as one
		m.Unverified = v.dropSiblings(m.Unverified, v.headSeqno())
	}
	found.Candidate = successor.Candidate(s.service, root, a.copyEdges())
	found.AfterHead = s.after == v.Signed && s.id.Seqno == v.headSeqno()+1
	return noted, m.DecideApproval(found)
}

// refuseOlderCopy returns the refusal of a successor that the follower does not even read. Its
// source has the alert about the missing transactions.
func (a *approver) refuseOlderCopy(ctx context.Context, service string,
	fault *Fault) *witness.Refusal {
	if running := a.follower.newSearch().FindRunning(ctx, service); len(running) > 0 {
		return new(running[0].Refusal())
	}
	return &witness.Refusal{Objection: witness.NotYet, Reason: fault.Text}
}

// signAndSend signs what the follower itself has verified, and sends it. The next look retries.
func (a *approver) signAndSend(ctx context.Context, node approvalSource,
	s *auditedSuccessor) *witness.Refusal {
	statement := witness.Approval{
		PreviousRoot: s.after.Root.Hex(), Previous: verified.KeyID(s.after.Service),
		Service: s.service,
		Created: s.id.String(),
	}
	if a.signed != statement || a.signedBy != a.signer.key.ID {
		limited, cancel := context.WithTimeout(ctx, signTimeout)
		defer cancel()
		seal, err := a.signer.seal(limited, cose.TypeApproval, statement.Marshal())
		if err != nil {
			return newRefusalOf(witness.Doubt, "%v", err)
		}
		a.signed, a.signedBy, a.message = statement, a.signer.key.ID, seal.Message
	}
	limited, cancel := context.WithTimeout(ctx, running.ContactTimeout)
	defer cancel()
	if err := node.sendApproval(limited, s.service, a.memberID(), a.message); err != nil {
		return newRefusalOf(witness.NotYet, "it has not taken the approval: %v", err)
	}
	a.taken = s.service
	return nil
}
