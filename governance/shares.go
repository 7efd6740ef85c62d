package governance

import (
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/share"
)

// Reasons why shares cannot be issued. They reach members through the exception
// of an action.
var (
	errNoRecoveryMembers = errors.New("there is no active recovery member to issue recovery shares to")
	errNoThreshold       = errors.New("the recovery threshold is not set")
	errNoSecret          = errors.New("this node has no ledger secret")
	errServiceStatus     = errors.New("recovery shares can only be issued while the service is opening or open")
	// A rekey seals its secret for the nodes that are trusted at that time, and the seqno of the
	// secret is not known before the entry has its own.
	errTrustAfterRekey = actionError("a node cannot be trusted after a rekey in the same proposal: it would not get the new ledger secret; put the rekey last")
)

// shareHolderSet are the members that get shares, in byte order of id.
type shareHolderSet struct{ participants, owners []string }

func recoveryMembers(tx *kv.Tx) (shareHolderSet, error) {
	var h shareHolderSet
	err := tables.Members.Each(tx, func(id string, m tables.MemberInfo) bool {
		hasKey := tables.MemberKeys.Has(tx, id)
		if m.Status != tables.MemberActive || !hasKey {
			return true
		}
		switch m.EffectiveRole(hasKey) {
		case tables.Participant:
			h.participants = append(h.participants, id)
		case tables.Owner:
			h.owners = append(h.owners, id)
		}
		return true
	})
	return h, err
}

// thresholdError is the reason why these members cannot get shares. Nothing was written.
type thresholdError struct{ error }

// checkThreshold returns an error if these members cannot meet the threshold.
func (h shareHolderSet) checkThreshold(threshold uint64) error {
	switch n := uint64(len(h.participants)); {
	case n == 0 && len(h.owners) == 0:
		return errNoRecoveryMembers
	case threshold == 0:
		return errNoThreshold
	case n == 0 && threshold > 1:
		return fmt.Errorf("the recovery threshold (%d) must be 1 as all recovery members are owners", threshold)
	case n > 0 && threshold > n:
		return fmt.Errorf("the recovery threshold (%d) is greater than the number of active recovery participants (%d)", threshold, n)
	}
	return nil
}

// shareHolders returns the configuration and the members that get shares under it, or the reason
// why they cannot.
func shareHolders(tx *kv.Tx) (config tables.ServiceConfig, h shareHolderSet, err error) {
	if config, _, err = tables.Config.Get(tx); err != nil {
		return config, h, err
	}
	if h, err = recoveryMembers(tx); err != nil {
		return config, h, err
	}
	if err := h.checkThreshold(config.RecoveryThreshold); err != nil {
		return config, h, thresholdError{err}
	}
	return config, h, checkHybridShares(tx)
}

// IssueShares splits a new wrapping key among the recovery members, and wraps the ledger secret
// with it. previousStored is only given when the secret stays the same.
func (n *Node) IssueShares(tx *kv.Tx, s *secret.Secret, previousStored *ledger.Seqno) error {
	config, h, err := shareHolders(tx)
	if err != nil {
		return err
	}
	split, full, wrapping, err := n.splitWrappingKey(tx, &config, max(len(h.participants), 1))
	if err != nil {
		return err
	}
	row := tables.RecoveryShares{
		EncryptedShares:             map[string][]byte{},
		PreviousSecretStoredVersion: previousStored,
		WrappedLatestLedgerSecret:   share.Wrap(wrapping, s),
	}
	for i, id := range h.participants {
		if err := n.encryptShare(tx, row.EncryptedShares, id, split[i]); err != nil {
			return err
		}
	}
	for _, id := range h.owners {
		if err := n.encryptShare(tx, row.EncryptedShares, id, full); err != nil {
			return err
		}
	}
	return tables.Shares.Put(tx, row)
}

// splitWrappingKey makes the shares, in CCF's format unless members chose verifiable ones. The
// commitments of those go on the ledger too.
func (n *Node) splitWrappingKey(tx *kv.Tx, config *tables.ServiceConfig,
	count int) (shares [][]byte,
	full []byte, key share.WrappingKey, err error) {
	threshold := int(config.RecoveryThreshold)
	if !config.VerifiableShares {
		if tx.Map(tables.ShareCommitmentsTable).Has(tables.Z8) {
			tx.Map(tables.ShareCommitmentsTable).Delete(tables.Z8)
		}
		return share.Split(threshold, count, n.Rand)
	}
	shares, full, commitments, key, err := share.SplitVerifiable(threshold, count, n.Rand)
	if err != nil {
		return nil, nil, key, err
	}
	return shares, full, key, tables.ShareCommitments.Put(tx, commitments)
}

func (n *Node) encryptShare(tx *kv.Tx, into map[string][]byte, id string, plain []byte) error {
	pem, _ := tables.MemberKeys.PEM(tx, id)
	key, err := keys.ParseRecipientPEM([]byte(pem))
	if err == nil {
		into[id], err = key.Seal(n.Rand, keys.ShareFor(id), plain)
	}
	if err != nil {
		return fmt.Errorf("encryption key of member %s: %w", id, err)
	}
	return nil
}

// CheckRefresh returns the reason why the state of tx allows no new shares, as CheckRekey does for
// a secret.
func CheckRefresh(tx *kv.Tx) error {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	// During a recovery only the shares on the ledger lead to the old secrets. Overwriting them
	// would lose the private ledger.
	if service.Status != tables.ServiceOpen && service.Status != tables.ServiceOpening {
		return errServiceStatus
	}
	_, _, err = shareHolders(tx)
	return err
}

// refreshShares gives the recovery members new shares of the current secret.
func (n *Node) refreshShares(tx *kv.Tx) error {
	if err := CheckRefresh(tx); err != nil {
		return err
	}
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	link, err := n.CurrentSecret(tx)
	if err != nil {
		return err
	}
	if service.Status == tables.ServiceOpening &&
		tx.Map(tables.RecoverySharesTable).Has(tables.Z8) {
		if err := tables.SecretOutdated.Put(tx, true); err != nil {
			return err
		}
	}
	return n.IssueShares(tx, link.Secret, link.PreviousStored)
}

// EncryptedShare returns a member's share as the ledger has it.
func EncryptedShare(tx *kv.Tx, id string) ([]byte, error) {
	row, ok, err := tables.Shares.Get(tx)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, newRefusal(Internal, "Failed to retrieve current recovery shares info")
	}
	sealed, ok := row.EncryptedShares[id]
	if !ok {
		return nil, newRefusal(ResourceNotFound, "Recovery share not found for member %s.",
			formatMemberID(id))
	}
	return sealed, nil
}

// verifyShare refuses a verifiable share that the service did not deal, before it can spoil the
// others. CCF's shares cannot be checked.
func verifyShare(tx *kv.Tx, id string, plain []byte) error {
	commitments, ok, err := tables.ShareCommitments.Get(tx)
	if err != nil || !ok {
		return err
	}
	if err := share.Verify(plain, commitments); err != nil {
		return newRefusal(InvalidInput,
			"The recovery share of member %s is wrong: %v. Shares submitted by others are kept.",
			formatMemberID(id), err)
	}
	return nil
}

// Submission is the response to a submitted share.
type Submission struct {
	FullKey         bool
	Submitted       int
	Threshold       uint64
	Message         string
	RecoveryStarted bool
}

// SubmitShare takes a member's decrypted share. With enough shares, or with one full key, recovery
// of the private ledger starts. Shares that do not restore the secret are deleted, and that is
// written.
func (e *Engine) SubmitShare(tx *kv.Tx, req *auth.Request, pathID string) (*Submission, error) {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return nil, err
	}
	if service.Status != tables.ServiceWaiting {
		return nil, newRefusal(NotWaitingForShares, "Service is not waiting for recovery shares.")
	}
	if err := CheckPathMember(pathID, req.MemberID); err != nil {
		return nil, err
	}
	dealt, _, err := tables.Shares.Get(tx)
	if err != nil {
		return nil, err
	}
	// A member who got no share could only spoil those of the others.
	if _, ok := dealt.EncryptedShares[req.MemberID]; !ok {
		return nil, newRefusal(AuthorizationFailed, "Member %s was dealt no recovery share.",
			formatMemberID(req.MemberID))
	}
	body, err := parseShare(req.Payload)
	if err != nil {
		return nil, err
	}
	plain, err := e.Node.openSubmission(tx, req.MemberID, body)
	if err != nil {
		return nil, err
	}
	if err := verifyShare(tx, req.MemberID, plain); err != nil {
		return nil, err
	}
	link, err := e.Node.CurrentSecret(tx)
	if err != nil {
		return nil, err
	}
	iv := make([]byte, ledger.IVSize)
	if _, err := io.ReadFull(e.Node.Rand, iv); err != nil {
		return nil, err
	}
	sealed := secret.SealBlob(link.Secret.Bytes(), iv, plain)
	if err := tables.SubmittedShares.Put(tx, req.MemberID, sealed); err != nil {
		return nil, err
	}
	return e.recoverIfEnoughShares(tx, link.Secret, plain)
}

// recoverIfEnoughShares counts the submitted shares and starts recovery when there are enough.
func (e *Engine) recoverIfEnoughShares(tx *kv.Tx, s *secret.Secret,
	newest []byte) (*Submission, error) {
	config, _, err := tables.Config.Get(tx)
	if err != nil {
		return nil, err
	}
	var submitted [][]byte
	var openErr error
	err = tables.SubmittedShares.Each(tx, func(_ string, blob []byte) bool {
		var plain []byte
		plain, openErr = secret.OpenBlob(s.Bytes(), blob)
		submitted = append(submitted, plain)
		return openErr == nil
	})
	if err = errors.Join(err, openErr); err != nil {
		return nil, err
	}
	if len(newest) == share.VerifiableSize && countOccurrences(submitted, newest) > 1 {
		return nil, newRefusal(InvalidInput,
			"Another member has submitted this recovery share already. Shares submitted by others are kept.")
	}
	out := &Submission{
		FullKey: share.IsFullKey(newest), Submitted: len(submitted),
		Threshold: config.RecoveryThreshold,
	}
	out.Message = fmt.Sprintf("%d/%d recovery shares successfully submitted",
		out.Submitted, out.Threshold)
	if out.FullKey {
		out.Message = "Full recovery key successfully submitted"
		submitted = [][]byte{newest}
	}
	if !out.FullKey && uint64(out.Submitted) < out.Threshold {
		return out, nil
	}
	if err := e.startRecovery(tx, submitted, int(out.Threshold)); err != nil {
		return nil, err
	}
	out.Message += "\nEnd of recovery procedure initiated"
	out.RecoveryStarted = true
	return out, nil
}

// countOccurrences counts a share among the submitted ones.
func countOccurrences(submitted [][]byte, plain []byte) (n int) {
	for _, s := range submitted {
		n += subtle.ConstantTimeCompare(s, plain)
	}
	return n
}

// startRecovery starts the recovery of the private ledger. If the shares do not restore the secret,
// it deletes those of all members, because nothing shows which one is wrong.
func (e *Engine) startRecovery(tx *kv.Tx, submitted [][]byte, threshold int) error {
	const failed = "Failed to initiate private recovery."
	if e.Node.Recover == nil {
		return newRefusal(Internal, failed)
	}
	err := e.Node.Recover(tx, submitted, threshold)
	if err == nil {
		return nil
	}
	if e.Log != nil {
		e.Log(slog.LevelError, "recovery", err.Error())
	}
	if errors.Is(err, ErrSecretsUnavailable) {
		return newRefusal(Internal, "%s Shares submitted before are kept: submit this one again.",
			failed)
	}
	tx.Map(tables.SubmittedSharesTable).Clear()
	return &Error{Code: Internal, Message: failed, KeepWrites: true}
}

// submittedShare is the payload of a submission. It has the share, or that sealed for each node.
type submittedShare struct {
	Share  []byte            `json:"share,omitempty"`
	Sealed map[string][]byte `json:"sealedShares,omitempty"`
}

func parseShare(payload []byte) (body submittedShare, err error) {
	if err := jsondoc.Unmarshal(payload, &body); err != nil {
		return body, newRefusal(InvalidInput, "%v", err)
	}
	return body, nil
}

// CheckPathMember checks that the member named by a path is the signer.
func CheckPathMember(pathID, signer string) error {
	if pathID != signer {
		return newRefusal(InvalidAuthenticationInfo,
			"Member ID from path parameter (%s) does not match member ID from body signature (%s).",
			formatMemberID(pathID), formatMemberID(signer))
	}
	return nil
}
