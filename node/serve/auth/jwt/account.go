package jwt

import (
	"crypto/sha256"
	"fmt"
)

// Account returns the account of a token's bearer, "" without a subject. It covers the issuer that
// members trust, since a token can claim any. It covers the claimed one too, since the tenants of
// one issuer share its keys.
func Account(keyIssuer, claimedIssuer, subject string) string {
	if subject == "" {
		return ""
	}
	var netstrings []byte
	for _, text := range []string{keyIssuer, claimedIssuer, subject} {
		netstrings = fmt.Appendf(netstrings, "%d:%s,", len(text), text)
	}
	return fmt.Sprintf("jwt:%x", sha256.Sum256(netstrings))
}
