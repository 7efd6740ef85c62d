package recoveryplan

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/client/credential"
)

// Member is a member who takes part, with all keys that a recovery needs.
type Member struct {
	*client.Member
	Name     string
	recovery *keys.EncryptionKey
}

// LoadMember reads the files that `concordat keygen --name NAME --enc-key` wrote:
// NAME_cert.pem, NAME_privk.pem and NAME_enc_privk.pem.
func LoadMember(name string, files credential.Reader) (*Member, error) {
	m, err := client.LoadMember(name+"_cert.pem", name+"_privk.pem")
	if err != nil {
		return nil, err
	}
	return withRecoveryKey(m, name, files)
}

// LoadVaultMember is LoadMember for a member whose signing key is in a vault.
func LoadVaultMember(name string, by client.Signer, files credential.Reader) (*Member, error) {
	cert, err := textfile.ReadBounded(name+"_cert.pem", textfile.MaxTextSize)
	if err == nil {
		cert, err = textfile.Decode(cert)
	}
	if err != nil {
		return nil, fmt.Errorf("member certificate: %w", err)
	}
	m, err := client.VaultMember(cert, by)
	if err != nil {
		return nil, err
	}
	return withRecoveryKey(m, name, files)
}

func withRecoveryKey(m *client.Member, name string, files credential.Reader) (*Member, error) {
	text, err := files.ReadKey(name + "_enc_privk.pem")
	if err != nil {
		return nil, fmt.Errorf("the recovery key: %w", err)
	}
	key, err := keys.ParseEncryptionKeyPEM(text)
	if err != nil {
		return nil, fmt.Errorf("the recovery key %s_enc_privk.pem: %w", name, err)
	}
	return &Member{m, name, key}, nil
}

const approveBallot = "export function vote(proposal, proposerId) { return true; }"

// voteToOpen lets the members vote to open the service, as in a real recovery.
func (r *rehearsalRun) voteToOpen(ctx context.Context) (string, bool, error) {
	if len(r.Members) == 0 {
		return "no member came with keys: whether members can vote, whether their recovery keys are at hand, and whether the private ledger can be read, is not proven", true, nil
	}
	info, err := r.node.ServiceInfo(ctx)
	if err != nil {
		return "", false, err
	}
	text, err := json.Marshal(map[string]any{"actions": []any{map[string]any{"name": "transition_service_to_open", "args": map[string]string{
		"previous_service_identity": r.report.Copy.Service.Certificate,
		"next_service_identity":     info.Certificate,
	}}}})
	if err != nil {
		return "", false, err
	}
	p, err := r.node.Propose(ctx, r.Members[0].Member, text)
	if err != nil {
		return "", false, fmt.Errorf("the proposal of %s: %w", r.Members[0].Name, err)
	}
	for _, m := range r.Members {
		if p.State != "Open" {
			break
		}
		if p, err = r.node.Vote(ctx, m.Member, p.ID, approveBallot); err != nil {
			return "", false, fmt.Errorf("the vote of %s: %w", m.Name, err)
		}
	}
	switch p.State {
	case "Accepted":
		return fmt.Sprintf("%s opened the service, as its constitution asks",
				escape.Plural(p.Ballots, "ballot", "ballots")),
			false, r.node.WaitCommitted(ctx, p.TxID)
	case "Open":
		return fmt.Sprintf("the votes of the %s who came are not enough for the constitution",
			escape.Plural(len(r.Members), "member", "members")), true, nil
	}
	return "", false, fmt.Errorf("the proposal to open the service is %s", p.State)
}

// submitShares decrypts the members' recovery shares, and submits as many as the recovery needs. It
// decrypts all of them first, to test every key.
func (r *rehearsalRun) submitShares(ctx context.Context) (string, bool, error) {
	opened, holders := map[*Member][]byte{}, r.report.Copy.Shares
	if holders == nil {
		return "", false,
			errors.New("the ledger holds none: the service was never open, and what is private in it cannot be recovered")
	}
	for _, m := range r.Members {
		share, err := r.decryptShare(ctx, m)
		if err != nil {
			return "", false, fmt.Errorf("the share of %s: %w", m.Name, err)
		}
		if share != nil {
			opened[m] = share
		}
	}
	for m, share := range opened {
		s, err := r.node.SubmitShare(ctx, m.Member, share)
		if err == nil {
			err = r.node.WaitCommitted(ctx, s.TxID)
		}
		if err != nil {
			return "", false, fmt.Errorf("the share of %s: %w", m.Name, err)
		}
		if s.Missing() == 0 {
			return fmt.Sprintf("%s, and the recovery takes %d: they open the ledger secret",
				formatOpenedShares(len(opened)), holders.Threshold), false, nil
		}
	}
	return fmt.Sprintf("%s, and the recovery takes %d: more members must come",
		formatOpenedShares(len(opened)),
		holders.Threshold), true, nil
}

func formatOpenedShares(opened int) string {
	if opened == 1 {
		return "1 recovery key opens its share"
	}
	return fmt.Sprintf("%d recovery keys open their shares", opened)
}

// decryptShare returns a member's share in the clear, nil for a member without a share.
func (r *rehearsalRun) decryptShare(ctx context.Context, m *Member) ([]byte, error) {
	encrypted, err := r.node.EncryptedShare(ctx, m.ID)
	if refused, ok := errors.AsType[*client.ServiceError](err); ok &&
		refused.Status == http.StatusNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	plain, err := m.recovery.Decrypt(encrypted.Share)
	if err != nil {
		return nil, errors.New("the recovery key does not open it: it is not the key that the service has of this member")
	}
	return plain, nil
}

// awaitPrivateRecovery waits until the node has read the private part of the ledger and the service
// is open.
func (r *rehearsalRun) awaitPrivateRecovery(ctx context.Context) (string, bool, error) {
	if err := r.node.pollUntil(ctx, r.stateCondition("PartOfNetwork")); err != nil {
		return "", false, err
	}
	err := r.node.pollUntil(ctx, func(ctx context.Context) (bool, error) {
		info, err := r.node.ServiceInfo(ctx)
		return err == nil && info.Status == "Open", nil
	})
	return fmt.Sprintf("every private entry up to %s opens, and the service is open",
		r.report.Copy.LastSigned), false, err
}
