// attempt.go follows a founder whose node has begun the founding again.

package founding

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"concordat/node/tools/govern/attempts"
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

// moveTo goes on in another session, if that is a later attempt.
func (s *session) moveTo(ctx context.Context, next *session) error {
	if err := s.folder.moveTo(ctx, next); err != nil {
		return err
	}
	*s = *next
	next.client = nil // which s has now
	s.Say("the founder's node has begun again: your folder now trusts the service " + s.pinned)
	return nil
}

// explainRefusal makes a refusal of package attempts a mismatch, with its remedy.
func explainRefusal(err error) error {
	switch {
	case errors.Is(err, attempts.ErrNotLater):
		return errOtherService
	case errors.Is(err, attempts.ErrVoted):
		return fmt.Errorf("%w: %w. Start all nodes, and ask all members; only if none has seen it open, remove %s/, %s and %s, and found again",
			ErrMismatch, err, NodeDir, serviceCertFile, attempts.FileName)
	}
	return err
}

// moveTo writes the pin last, so that an interrupted move is repeated.
func (f *Folder) moveTo(ctx context.Context, s *session) error {
	if err := attempts.Folder(f.dir).Move(ctx, s.pinned, s.attempt); err != nil {
		return explainRefusal(err)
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

// recordAttempt comes before the folder gets any file that names its first service.
func (s *session) recordAttempt(ctx context.Context) error {
	if s.isPinStored {
		return nil
	}
	record := attempts.Folder(s.folder.dir)
	return explainRefusal(record.Join(ctx, s.invitation, s.pinned, s.attempt))
}
