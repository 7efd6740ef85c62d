// share.go has the rules for a recovery share, also for one that is submitted without an Approval.

package approve

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"concordat/ledger/keys"
	"concordat/ledger/share"
	"concordat/node/client"
)

// Statuses of a service.
const (
	statusWaiting = "WaitingForRecoveryShares"
	statusOpen    = "Open"
	statusOpening = "Opening"
)

// OpenShare decrypts a member's share with the PEM key from a file.
func OpenShare(keyFile string, text, sealed []byte, id string) ([]byte, error) {
	key, err := keys.ParseEncryptionKeyPEM(text)
	if err != nil {
		return nil, fmt.Errorf("the recovery key: %w", err)
	}
	plain, err := key.Open(keys.ShareFor(id), sealed)
	if err != nil {
		cause := ""
		if !errors.Is(err, keys.ErrDecrypt) { // which has no details
			cause = " (" + err.Error() + ")"
		}
		return nil, errorf(ErrWrongShare, "%s does not open the share of member %.8s…%s: name the private part of the encryption key that the service has of this member", keyFile, id, cause)
	}
	return plain, ValidateShareSize(plain)
}

// CheckAcceptsShares returns the reason why a service accepts no share now.
func CheckAcceptsShares(status string) error {
	switch status {
	case statusWaiting:
		return nil
	case statusOpen:
		return errorf(ErrNotReady, "the service is open: there is nothing to recover (--dry-run tries a share at any time)")
	case statusOpening:
		return errorf(ErrNotReady, "the service is new and was never open: there is nothing to recover")
	}
	return errorf(ErrNotReady, "the service is %s: members must accept transition_service_to_open, with the previous and the next service's certificate, before it takes shares", status)
}

// FetchShare returns a member's encrypted share, or the reason why there is none.
func FetchShare(ctx context.Context, c *client.Client, id string) (*client.EncryptedShare, error) {
	encrypted, err := c.EncryptedShare(ctx, id)
	if s, ok := errors.AsType[*client.ServiceError](err); ok &&
		s.Status == http.StatusNotFound && s.Code == "ResourceNotFound" {
		return nil, errorf(ErrWrongShare, "member %.8s… has no recovery share: shares are for active members with an encryption key", id)
	}
	return encrypted, err
}

// VerifyShare checks a verifiable share. Other shares cannot be checked.
func VerifyShare(plain, commitments []byte, id string) (checked bool, err error) {
	if len(commitments) == 0 {
		return false, nil
	}
	if err := share.Verify(plain, commitments); err != nil {
		return false, errorf(ErrWrongShare, "the share of member %.8s… is wrong: %w: if it is the one that the service shows, have members vote for trigger_recovery_shares_refresh, and ask why", id, err)
	}
	return true, nil
}

// legacyShareSize is the length of the shares of CCF before 4.0.9.
const legacyShareSize = 113

// ValidateShareSize refuses what cannot be an opened share.
func ValidateShareSize(plain []byte) error {
	if len(plain) != share.Size && len(plain) != share.VerifiableSize && len(plain) !=
		legacyShareSize {
		return errorf(ErrWrongShare, "the opened share has %d bytes: want %d, %d of a verifiable one, or %d of a ledger older than CCF 4.0.9", len(plain), share.Size, share.VerifiableSize, legacyShareSize)
	}
	return nil
}

// DescribeShare names the kind of an opened share.
func DescribeShare(plain []byte) string {
	switch {
	case len(plain) == legacyShareSize:
		return "share of an old release"
	case share.IsFullKey(plain):
		return "full key of an owner"
	}
	return "share"
}

// VerifySecretHolders checks every node that could read the share against the pin. The contacted
// node passes the share on to the primary, and the submitted share is on the ledger under a secret
// that all nodes have. This is the last check, because nodes may join as long as members vote.
func VerifySecretHolders(ctx context.Context, service *client.Client,
	verifyEvidence func(*client.Evidence) error) error {
	nodes, err := service.Holders(ctx)
	if errors.Is(err, client.ErrNoLeader) {
		return mark(ErrNotReady, err)
	}
	for i := 0; err == nil && i < len(nodes); i++ {
		if err = verifyEvidence(nodes[i]); err != nil {
			err = fmt.Errorf("%w: node %.8s…: %w", client.ErrEvidence, nodes[i].NodeID, err)
		}
	}
	if errors.Is(err, client.ErrEvidence) {
		return errorf(ErrUnknownCode, "the share was not submitted, since other code than the pinned one could read it: %w: have the operator recover again, with nodes that all run the pinned code", err)
	}
	return err
}

// Submit sends an opened share. The caller has checked the service.
func Submit(ctx context.Context, c *client.Client, m *client.Member, dealt *client.EncryptedShare,
	plain []byte) (*client.Submission, error) {
	s, err := c.SubmitOpenedShare(ctx, m, dealt, plain)
	return s, explainSubmitError(err)
}

// explainSubmitError turns the refusals of a service into advice for a member.
func explainSubmitError(err error) error {
	if errors.Is(err, client.ErrNotPostQuantum) {
		return mark(ErrRefused, err)
	}
	var s *client.ServiceError
	if !errors.As(err, &s) {
		return err
	}
	switch {
	case s.Status == http.StatusInternalServerError &&
		strings.Contains(s.Message, "Failed to initiate private recovery"):
		return errorf(ErrWrongShare, "%w The shares submitted so far do not open the ledger, and the service dropped them all: every member must check the share with --dry-run and submit it again", err)
	case s.Code == "NodeAlreadyRecovering":
		return errorf(ErrNotReady, "%w It has enough shares, and opens when it has read its private ledger: this one is not needed", err)
	}
	return err
}
