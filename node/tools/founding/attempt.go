// attempt.go follows a founder whose node has begun the founding again.

package founding

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"concordat/node/tools/pledge"
)

// checkOrigin returns errOtherService if the connected node's ledger does not begin as the pinned
// one. A recovered service has another key too, but the same first entry.
func (s *session) checkOrigin(ctx context.Context) error {
	if s.pinned == "" || keyID(s.client.ServiceCert()) == s.pinned {
		return nil
	}
	probe := newReader(s.charter, s.Actor, s.pinned)
	err := probe.read(ctx, s.remote)
	if err == nil && probe.signed == 0 {
		err = errNoLedger
	}
	if err != nil {
		s.close()
	}
	return err
}

// verifyOther verifies the service at an address as a first `join` does.
func (s *session) verifyOther(ctx context.Context, address string) (*session, error) {
	next := &session{
		Actor: s.Actor, reader: newReader(s.charter, s.Actor, ""),
		folder: s.folder, invitation: s.invitation, known: s.known, isPinStored: true,
	}
	err := next.connect(ctx, address)
	if err == nil {
		err = next.readOrDisconnect(ctx)
	}
	return next, err
}

// moveTo goes on in another session, if the member's pledge allows that.
func (s *session) moveTo(ctx context.Context, next *session) error {
	if err := s.folder.moveTo(ctx, next); err != nil {
		return err
	}
	*s = *next
	next.client = nil // which s has now
	s.Say("the founder's node has begun again: your folder now trusts the service " + s.pinned)
	return nil
}

// explainPledge makes a refusal of package pledge a mismatch, with its remedy.
func explainPledge(err error) error {
	switch {
	case errors.Is(err, pledge.ErrNotLater):
		return errOtherService
	case errors.Is(err, pledge.ErrVoted):
		return fmt.Errorf("%w: %w. Start all nodes, and ask all members; only if none has seen it open, remove %s/, %s and %s, and found again",
			ErrMismatch, err, NodeDir, serviceCertFile, pledge.FileName)
	}
	return err
}

// moveTo writes the pin last, so that an interrupted move is repeated.
func (f *Folder) moveTo(ctx context.Context, s *session) error {
	if err := pledge.Folder(f.dir).Move(ctx, s.pinned, s.attempt, s.isOpen()); err != nil {
		return explainPledge(err)
	}
	// The founder's node keeps its own file current.
	if f.exists(NodeTrustFile) && s.charter.Founder != f.Card.Name {
		trusted := cmp.Or(s.authority, s.serviceCert)
		if err := f.replaceFile(NodeTrustFile, []byte(trusted)); err != nil {
			return err
		}
	}
	return f.replaceFile(serviceCertFile, []byte(s.serviceCert))
}

// pledgeJoin comes before the folder gets any file that names its first service.
func (s *session) pledgeJoin(ctx context.Context) error {
	if s.isPinStored {
		return nil
	}
	return explainPledge(pledge.Folder(s.folder.dir).Join(ctx, s.invitation, s.pinned, s.attempt))
}

// pledgeVote comes before the member signs for the opening.
func (s *session) pledgeVote(ctx context.Context) error {
	err := pledge.Folder(s.folder.dir).Vote(ctx, s.pinned)
	if errors.Is(err, pledge.ErrLeft) { // another process in this folder has seen it first
		return &Waiting{"the founder's new service"}
	}
	return err
}
