// Package maa verifies tokens of Microsoft Azure Attestation, a service that checks evidence of SGX
// enclaves and SEV-SNP machines and signs the result. To trust a token is to trust Azure instead of
// the processor's vendor.
//
// A token is accepted only if one of the provider's keys signed it, with RS256 and nothing else.
// The caller gets these keys from the provider. Keys in a token or in the evidence are ignored.
package maa

import (
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"concordat/ledger/base/jsondoc"
	"concordat/node/attest"
)

// Bounds of a token.
const (
	maxToken = 64 << 10 // bytes; Azure's take 4 KiB
	maxKeyID = 256      // bytes
	// leeway is how far the provider's clock may be ahead.
	leeway = time.Minute
)

// Verifier verifies the tokens of one provider. It is safe for concurrent use if Keys is.
type Verifier struct {
	Now func() time.Time
	// Issuer is the provider's address, such as https://sharedeus.eus.attest.azure.net.
	Issuer string
	// Keys finds a key of the provider: Keys.Find for a key set, FetchKeys for the
	// published keys.
	Keys func(id string) (*Key, error)
	// AllowDebug accepts code whose memory the operator can read.
	AllowDebug bool
}

// Verify implements attest.Verifier. The token is the quote of the evidence.
func (v *Verifier) Verify(e *attest.Evidence) (*attest.Claims, error) {
	if len(e.Quote) > maxToken {
		return nil, fmt.Errorf("a token has at most %d bytes, not %d", maxToken, len(e.Quote))
	}
	signed, signature, ok := cutLastDot(string(e.Quote))
	header, payload, two := strings.Cut(signed, ".")
	if !ok || !two {
		return nil, errors.New("the token does not have three parts")
	}
	if err := v.verifySignature(header, signed, signature); err != nil {
		return nil, err
	}
	var s tokenClaims
	if err := decodeTokenPart(payload, &s); err != nil {
		return nil, fmt.Errorf("the token's claims: %w", err)
	}
	if err := v.checkIssuerAndValidity(&s); err != nil {
		return nil, err
	}
	c, err := s.toClaims()
	if err != nil {
		return nil, err
	}
	if c.Debug && !v.AllowDebug {
		return nil, errors.New("the operator can read the memory of this code (debug)")
	}
	return c, nil
}

func cutLastDot(s string) (before, after string, ok bool) {
	i := strings.LastIndexByte(s, '.')
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+1:], true
}

// verifySignature checks the signature, RFC 7515. The header only chooses among the provider's
// keys, not how they are used.
func (v *Verifier) verifySignature(header, text, signature string) error {
	var h struct {
		Alg  string          `json:"alg"`
		Kid  string          `json:"kid"`
		Crit json.RawMessage `json:"crit"`
	}
	if err := decodeTokenPart(header, &h); err != nil {
		return fmt.Errorf("the token's header: %w", err)
	}
	if h.Alg != "RS256" || h.Crit != nil || h.Kid == "" || len(h.Kid) > maxKeyID {
		return errors.New("the token is not signed with RS256 by a key it names")
	}
	key, err := v.Keys(h.Kid)
	if err != nil {
		return err
	}
	if now := v.Now(); now.Before(key.notBefore.Add(-leeway)) || now.After(key.notAfter) {
		return errors.New("the provider's key has expired or is not valid yet")
	}
	raw, err := base64.RawURLEncoding.Strict().DecodeString(signature)
	if err != nil {
		return errors.New("the token's signature is not base64url")
	}
	digest := sha256.Sum256([]byte(text))
	if rsa.VerifyPKCS1v15(key.public, crypto.SHA256, digest[:], raw) != nil {
		return errors.New("the token is not signed by the provider")
	}
	return nil
}

func (v *Verifier) checkIssuerAndValidity(s *tokenClaims) error {
	now := v.Now()
	switch {
	// Azure's policies write a slash at the end
	case v.Issuer == "" || strings.TrimSuffix(s.Issuer, "/") != strings.TrimSuffix(v.Issuer, "/"):
		return errors.New("the token is of another provider")
	case s.Expires <= 0 || !now.Before(time.Unix(s.Expires, 0)):
		return errors.New("the token has expired")
	case now.Add(leeway).Before(time.Unix(s.NotBefore, 0)):
		return errors.New("the token is not valid yet")
	}
	return nil
}

// decodeTokenPart reads one part of a token.
func decodeTokenPart(part string, into any) error {
	b, err := base64.RawURLEncoding.Strict().DecodeString(part)
	if err != nil {
		return errors.New("not base64url")
	}
	if jsondoc.Unmarshal(b, into) != nil {
		// the parser's own text quotes the input
		return errors.New("not the JSON that Azure writes")
	}
	return nil
}
