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

// moveTo verifies the service at an address as a first `join` does, and goes on there if the
// member's pledge allows that.
func (s *session) moveTo(ctx context.Context, address string) error {
	next := &session{Actor: s.Actor, reader: newReader(s.charter, s.Actor, ""), folder: s.folder}
	err := next.connect(ctx, address)
	if err == nil {
		err = next.readOrDisconnect(ctx)
	}
	if err != nil {
		return err
	}
	if err = s.folder.moveTo(ctx, next); err != nil {
		next.close()
		return err
	}
	next.known, next.isPinStored = s.known, true
	*s = *next
	s.Say("the founder's node has begun again, and the new service is that of the invitation too")
	return nil
}

// moveTo writes the pin last, so that an interrupted move is repeated.
func (f *Folder) moveTo(ctx context.Context, s *session) error {
	switch err := pledge.Folder(f.dir).Move(ctx, s.pinned, s.attempt); {
	case errors.Is(err, pledge.ErrNotLater):
		return errOtherService
	case errors.Is(err, pledge.ErrVoted):
		return fmt.Errorf("%w: the founder has begun again, but %w. Start all nodes; if none has an open service, found it with a new invitation", ErrMismatch, err)
	case err != nil:
		return err
	}
	// The founder's node keeps its own file current.
	if f.exists(NodeTrustFile) && s.charter.Founder != f.Card.Name {
		if err := f.replaceFile(NodeTrustFile, []byte(cmp.Or(s.authority, s.serviceCert))); err != nil {
			return err
		}
	}
	return f.replaceFile(serviceCertFile, []byte(s.serviceCert))
}

// pledgeVote comes before the member signs for the opening.
func (s *session) pledgeVote(ctx context.Context) error {
	err := pledge.Folder(s.folder.dir).Vote(ctx, s.pinned)
	if errors.Is(err, pledge.ErrLeft) { // another process in this folder has seen it first
		return &Waiting{"the founder's new service"}
	}
	return err
}
