package attest

import "concordat/node/attest"

// NewVerifier returns the verifier of all platforms that accepts these words of --allow.
func NewVerifier(allow []string) (attest.Verifier, error) {
	return (&Policy{allow: allow}).newVerifiers(nil)
}
