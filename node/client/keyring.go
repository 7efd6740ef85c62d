package client

import (
	"context"
	"net/http"
	"net/url"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keyring"
)

const keyringReportPath = "/gov/recovery/keyring/"

// Keyring asks what the nodes and the organisations have of the keyring. Nothing in the response is
// verified. A node of CCF counts as one of a service without the vote set_erasure.
func (c *Client) Keyring(ctx context.Context) (*keyring.Status, error) {
	return c.fetchKeyringStatus(ctx, "/node/keyring")
}

// LocalKeyring is Keyring with only the answering node in Nodes, so it waits for no other node.
func (c *Client) LocalKeyring(ctx context.Context) (*keyring.Status, error) {
	return c.fetchKeyringStatus(ctx, "/node/keyring?local=true")
}

func (c *Client) fetchKeyringStatus(ctx context.Context, path string) (*keyring.Status, error) {
	s := new(keyring.Status)
	if err := c.GetJSON(ctx, path, s); err != nil && !NotThere(err) {
		return nil, err
	}
	return s, nil
}

// KeyringReportSigning returns the message by which a member reports its files of the keyring.
func KeyringReportSigning(memberID string, r keyring.Report) Signing {
	return Signing{
		Type: cose.TypeKeyringReport, Path: keyringReportPath + memberID, Payload: r.Marshal(),
	}
}

// ReportKeyring submits a message of type cose.TypeKeyringReport that a member or its follower has
// signed. It may be repeated.
func (c *Client) ReportKeyring(ctx context.Context, memberID string,
	envelope []byte) (ledger.TxID, error) {
	a, err := c.postCOSE(ctx, keyringReportPath+memberID, envelope)
	if err != nil {
		return ledger.TxID{}, err
	}
	return a.TxID(), nil
}

// ReportBackupKeyring tells one node which files of the keyring a backup retains. backupID has up
// to 64 characters, and is the same in each report about that backup. A node refuses the report
// unless the client has the identity of a member or of its follower.
func (c *Client) ReportBackupKeyring(ctx context.Context, backupID string, r keyring.Report) error {
	path := "/node/keyring_files:report?backup=" + url.QueryEscape(backupID)
	a, err := c.Do(ctx, http.MethodPost, path,
		http.Header{"Content-Type": {"application/json"}}, r.Marshal())
	if err != nil {
		return err
	}
	return a.Err()
}

// KeyringFile fetches a file that GET /node/keyring_files has listed. It is not verified. The file
// comes in one response unless that breaks off, since a node may replace it during a slow transfer.
func (c *Client) KeyringFile(ctx context.Context, name keyring.Name, size int64) ([]byte, error) {
	if size > keyring.MaxFileSize {
		return nil, keyring.ErrDamaged
	}
	large := c.Intercept(func(*http.Response) {})
	large.maxBodyBytes = keyring.MaxFileSize
	var file []byte
	for int64(len(file)) < size {
		a, broken, err := large.GetRange(ctx, "/node/keyring_files/"+name.String(),
			int64(len(file)), size-1)
		if err == nil {
			err = a.Err()
		}
		if err != nil {
			return nil, err
		}
		if file = append(file, a.Body...); !broken {
			break
		}
	}
	return file, nil
}
