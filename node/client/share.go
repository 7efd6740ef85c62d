package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"concordat/ledger"
	"concordat/ledger/cose"
)

// ServiceInfo is the service's description of itself for members.
type ServiceInfo struct {
	Status        string `json:"status"`
	Certificate   string `json:"certificate"`
	Created       string `json:"creationTransactionId"`
	RecoveryCount uint64 `json:"recoveryCount"`
	Configuration struct {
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

// SubmitShare submits a member's decrypted recovery share. A node that the service trusts reads it,
// and seals it before it is written.
func (c *Client) SubmitShare(ctx context.Context, m *Member, share []byte) (*Submission, error) {
	payload, err :=
		json.Marshal(map[string]string{"share": base64.StdEncoding.EncodeToString(share)})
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
