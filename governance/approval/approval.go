// Package approval decides whether the members' followers have opened a recovered service. Nodes,
// followers and auditors ask the same functions, each about its own copy of the public tables.
//
// The protocol is in node/cluster/recovery/DESIGN.md. The package is pure, and also runs in a
// browser.
package approval

import (
	"errors"
	"fmt"

	"concordat/governance/followerkey"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
)

// Tally is what the tables of a recovered service say about its opening by approvals.
type Tally struct {
	// Rule: members voted set_recovery_approval.
	Rule bool
	// FromSnapshot: the service was recovered from a snapshot, without a ledger.
	FromSnapshot bool
	// HasSeats: the service has a record of seats. Seats counts them, and SeatedAt is the entry
	// in which the last one was taken.
	HasSeats bool
	Seats    tables.SeatCount
	SeatedAt ledger.Seqno
	// Expected is what followers sign.
	Expected witness.Approval
	// Approved has the active members with a valid approval, and Missing the others. Both are
	// sorted.
	Approved, Missing []string
}

// Count reads the tally of a recovered service. It verifies each approval that it counts.
func Count(tx *kv.Tx) (t Tally, err error) {
	if t.Expected, err = Expected(tx); err != nil {
		return t, err
	}
	if _, t.Rule, err = tables.ApprovingRecoveries.Get(tx); err != nil {
		return t, err
	}
	if t.Seats, t.HasSeats, err = tables.CountSeats(tx); err != nil {
		return t, err
	}
	t.SeatedAt, _ = tx.Map(tables.SeatingTable).Version(tables.Z8)
	created, err := ledger.ParseTxID(t.Expected.Created)
	if err != nil {
		return t, fmt.Errorf("the first transaction of a recovered service: %w", err)
	}
	lostAt, lost := tx.Map(tables.LostTreeTable).Version(tables.Z8)
	t.FromSnapshot = lost && lostAt >= created.Seqno
	err = tables.Members.Each(tx, func(id string, m tables.MemberInfo) bool {
		switch {
		case m.Status != tables.MemberActive:
		case hasApproved(tx, id, t.Expected):
			t.Approved = append(t.Approved, id)
		default:
			t.Missing = append(t.Missing, id)
		}
		return true
	})
	return t, err
}

// Expected returns what followers sign for the service in a state.
func Expected(tx *kv.Tx) (a witness.Approval, err error) {
	service, _, errService := tables.Service.Get(tx)
	previous, _, errPrevious := tables.PreviousIdentity.Get(tx)
	root, _, errRoot := tables.PreviousRoot.Get(tx)
	if err := errors.Join(errService, errPrevious, errRoot); err != nil {
		return a, err
	}
	own, errService := keys.ParseCertPEM([]byte(service.Cert))
	before, errPrevious := keys.ParseCertPEM([]byte(previous))
	if err := errors.Join(errService, errPrevious); err != nil {
		return a, fmt.Errorf("the certificates of a recovered service and the one before: %w", err)
	}
	return witness.Approval{
		PreviousRoot: root, Previous: keys.CertKeyID(before), Service: keys.CertKeyID(own),
		Created: service.CurrentServiceCreateTxID,
	}, nil
}

// hasApproved reports whether a member's row has an approval, signed by the member or by its
// follower's key. The row may be left from an earlier recovery.
func hasApproved(tx *kv.Tx, member string, expected witness.Approval) bool {
	envelope, ok, err := tables.Approvals.Get(tx, member)
	if !ok || err != nil {
		return false
	}
	req, err := cose.ParseGov(envelope)
	return err == nil && IsMessage(req, expected) && followerkey.Verify(tx, member, req) == nil
}

// IsMessage reports whether a member's message has the type and the payload of an approval.
func IsMessage(req *cose.Request, expected witness.Approval) bool {
	return req.Type == cose.TypeApproval && expected.Matches(req.Payload)
}

// Needed returns the number of approvals that open the service.
func (t *Tally) Needed() int { return (len(t.Approved)+len(t.Missing))/2 + 1 }

// CheckAllowed returns the reason why the service takes no approvals, whichever nodes join it.
func (t *Tally) CheckAllowed() error {
	switch {
	case !t.Rule:
		return errors.New("members have not voted for set_recovery_approval")
	case t.FromSnapshot:
		return errors.New("the service was recovered from a snapshot, without a ledger")
	case !t.HasSeats:
		return errors.New("the service inherited no seats")
	}
	return nil
}

// CheckApprovable returns the reason why no number of approvals would open the service now.
func (t *Tally) CheckApprovable() error {
	if err := t.CheckAllowed(); err != nil {
		return err
	}
	switch s := t.Seats; {
	case s.Unseated > 0:
		return errors.New("a trusted node holds no seat")
	case !s.HasQuorum():
		return fmt.Errorf("nodes hold %d of %d seats and %d of the %d voting ones, which is no quorum", s.Taken, s.Seats, s.TakenVoting, s.Voting)
	}
	return nil
}

// CheckOpens returns nil if the approvals open the service, and otherwise the reason why not.
func (t *Tally) CheckOpens() error {
	if err := t.CheckApprovable(); err != nil {
		return err
	}
	if len(t.Approved) < t.Needed() {
		return fmt.Errorf("it has %d of the %d approvals that it needs", len(t.Approved),
			t.Needed())
	}
	return nil
}
