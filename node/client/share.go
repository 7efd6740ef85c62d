package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// ServiceInfo is the service's description of itself for members.
type ServiceInfo struct {
	Status        string `json:"status"`
	Certificate   string `json:"certificate"`
	Created       string `json:"creationTransactionId"`
	RecoveryCount uint64 `json:"recoveryCount"`
	// PostQuantumFrom is the first seqno that the rule set_post_quantum protects, 0 for none.
	PostQuantumFrom ledger.Seqno `json:"postQuantumFrom,omitempty"`
	Configuration   struct {
		RecoveryThreshold int `json:"recoveryThreshold"`
	} `json:"configuration"`
}

// ServiceInfo fetches the service's status, certificate and recovery threshold.
func (c *Client) ServiceInfo(ctx context.Context) (*ServiceInfo, error) {
	info := new(ServiceInfo)
	return info, c.GetJSON(ctx, "/gov/service/info"+govVersion, info)
}

// EncryptedShare is a member's recovery share on the ledger. Only the member's encryption key opens
// it.
type EncryptedShare struct {
	Share []byte `json:"encryptedShare"`
	// Commitments serve to check a verifiable share. They are nil with CCF's shares.
	Commitments []byte `json:"commitments"`
	// NodeKeys are the encryption keys of the trusted nodes, by their ids. Only a share for a
	// hybrid key comes with them.
	NodeKeys map[string]string `json:"nodeKeys,omitempty"`
}

// EncryptedShare returns a member's recovery share.
func (c *Client) EncryptedShare(ctx context.Context, member string) (*EncryptedShare, error) {
	row := new(EncryptedShare)
	return row, c.GetJSON(ctx, "/gov/recovery/encrypted-shares/"+url.PathEscape(member)+govVersion,
		row)
}

// Submission is the response to a recovery share.
type Submission struct {
	Full      bool   `json:"fullKeySubmitted"`
	Message   string `json:"message"`
	Threshold int    `json:"recoveryThreshold"`
	Submitted int    `json:"submittedCount"`
	// TxID is the transaction of the response.
	TxID ledger.TxID `json:"-"`
}

// Missing returns how many more shares the recovery needs.
func (s *Submission) Missing() int {
	if s.Full {
		return 0
	}
	return max(s.Threshold-s.Submitted, 0)
}

// encodeSubmission seals a share for the nodes if it was dealt to a hybrid key. It never falls back
// to the plain form: a node that names no hybrid keys could write all old secrets under RSA.
func encodeSubmission(member string, dealt *EncryptedShare, share []byte) ([]byte, error) {
	if !keys.IsHybridCiphertext(dealt.Share) {
		return json.Marshal(map[string][]byte{"share": share})
	}
	if len(dealt.NodeKeys) == 0 {
		return nil, fmt.Errorf("%w: this node names no hybrid keys of the nodes: recover again with a current program", ErrNotPostQuantum)
	}
	sealed := map[string][]byte{}
	for id, pem := range dealt.NodeKeys {
		key, err := keys.ParseHybridRecipientPEM([]byte(pem))
		if err != nil {
			return nil, fmt.Errorf("%w: node %.8q has no hybrid key: remove it, or recover again with a current program", ErrNotPostQuantum, id)
		}
		if sealed[id], err = key.Seal(rand.Reader, keys.SubmissionFor(member, id),
			share); err != nil {
			return nil, err
		}
	}
	return json.Marshal(map[string]any{"sealedShares": sealed})
}

// ErrNotPostQuantum means that a share of a hybrid key was not sent.
var ErrNotPostQuantum = errors.New("the share was not submitted, since the ledger's secrets would come under RSA")

// SubmitShare submits a member's decrypted recovery share. A node that the service trusts reads it,
// and seals it before it is written. SubmitShare asks the service which kind of key the share was
// dealt to, so use SubmitOpenedShare for a hybrid key.
func (c *Client) SubmitShare(ctx context.Context, m *Member, share []byte) (*Submission, error) {
	dealt, err := c.EncryptedShare(ctx, m.ID)
	if refused, ok := errors.AsType[*ServiceError](err); ok &&
		strings.HasPrefix(refused.Message, "Recovery share not found") {
		err = nil // the service refuses the submission in its own words
	}
	if err != nil {
		return nil, err
	}
	return c.SubmitOpenedShare(ctx, m, dealt, share)
}

// SubmitOpenedShare is SubmitShare for a share that the caller has opened from dealt. If that is
// sealed for a hybrid key, the share travels sealed for the nodes, whatever a node answers later.
func (c *Client) SubmitOpenedShare(ctx context.Context, m *Member, dealt *EncryptedShare,
	share []byte) (*Submission, error) {
	payload, err := encodeSubmission(m.ID, dealt, share)
	if err != nil {
		return nil, err
	}
	a, err := c.sendSigned(ctx, m, Signing{
		Type: cose.TypeRecoveryShare, Path: "/gov/recovery/members/" + m.ID + ":recover",
		Payload: payload,
	})
	if err != nil {
		return nil, err
	}
	if a.Status == http.StatusNoContent {
		return nil, fmt.Errorf("the service's answer to the recovery share is empty: ask it with GET /node/network how far the recovery is")
	}
	s := &Submission{TxID: a.TxID()}
	if err := json.Unmarshal(a.Body, s); err != nil {
		return nil, fmt.Errorf("the service's answer: %w", err)
	}
	return s, nil
}
