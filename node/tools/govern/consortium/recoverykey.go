// recoverykey.go builds the proposal by which a member makes its recovery key hybrid.

package consortium

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"

	"concordat/governance/action"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/govern/founding"
)

// FetchRecoveryKey returns a member's public recovery key, as the service has committed it.
func FetchRecoveryKey(ctx context.Context, c *client.Client, memberID string) (string, error) {
	a, err := c.Do(ctx, http.MethodGet, "/gov/service/members/"+memberID+apiVersion,
		http.Header{"X-Concordat-Read": {"linearizable"}}, nil)
	if err == nil {
		err = a.Err()
	}
	var member client.MemberInfo
	if err == nil {
		err = json.Unmarshal(a.Body, &member)
	}
	if err == nil && member.EncryptionKey == "" {
		err = refuse("your member has no recovery key, so there is nothing to replace")
	}
	return member.EncryptionKey, err
}

// ReplaceRecoveryKey prepares a hybrid key beside a file, and returns the proposal that names it.
// old is the private key of that file.
func ReplaceRecoveryKey(ctx context.Context, c *client.Client, memberID string, old []byte,
	file founding.RecoveryKeyFile) ([]byte, error) {
	s, err := fetchState(ctx, c, action.HybridRecoveryKey)
	if err != nil {
		return nil, err
	}
	key, err := keys.ParseEncryptionKeyPEM(old)
	if err != nil {
		return nil, refuse("%s is no recovery key: %v", file, err)
	}
	own, _ := key.PublicPEM() // without it no member matches
	if !slices.ContainsFunc(s.members, func(m client.MemberInfo) bool {
		return m.ID == memberID && maps.Equal(keyIDs(m.EncryptionKey), keyIDs(string(own)))
	}) {
		return nil, refuse("the service has another recovery key for you than %s: name that one with --recovery-key, or run `concordat gov rotate` if it is lost", file)
	}
	public, err := file.Prepare()
	if err != nil {
		return nil, err
	}
	signature, err := founding.SignRecoveryKey(old, memberID, public)
	return Proposal(Step{action.HybridRecoveryKey, map[string]any{
		"member_id": memberID, "encryption_pub_key": public, "signature": signature,
	}}), err
}
