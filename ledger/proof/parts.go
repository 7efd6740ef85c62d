package proof

import (
	"bytes"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
)

// wireClaims are claims as answer.Claims.Append writes them.
type wireClaims struct {
	Version, Salt    string
	App              answer.App
	Caller           []answer.Credential
	Method, Target   string
	Status           int
	Inference, Wrote bool
	RequestType      string `json:"request_type"`
	RequestDigest    string `json:"request_digest"`
	SignatureSize    int    `json:"signature_size"`
	SignatureDigest  string `json:"signature_digest"`
	ResponseType     string `json:"response_type"`
	ResponseDigest   string `json:"response_digest"`
	AppClaims        string `json:"claims_digest"`
	Time             int64

	// These are of an event.
	To          string
	Index       uint64
	TxID        string `json:"transaction_id"`
	ValueDigest string `json:"value_digest"`
}

// ParseClaims reads claims, and does not verify them. It ignores members that later nodes may add:
// the stamp covers each byte.
func ParseClaims(text []byte) (*answer.Claims, error) {
	var w wireClaims
	ok := len(text) <= answer.MaxClaims && json.Unmarshal(text, &w) == nil &&
		(w.Version == answer.Version || w.Version == answer.EventVersion)
	digest := func(digits string) (d ledger.Digest) {
		b, err := hex.DecodeString(digits)
		ok = ok && err == nil && len(b) == len(d)
		copy(d[:], b)
		return d
	}
	if w.Version == answer.EventVersion {
		id, err := ledger.ParseTxID(w.TxID)
		c := &answer.Claims{
			Salt: digest(w.Salt), App: w.App, Time: w.Time,
			Response: answer.Content{Digest: digest(w.ValueDigest)},
			Event:    &answer.Event{To: w.To, TxID: id, Index: w.Index},
		}
		if !ok || err != nil {
			return nil, errForeignClaims
		}
		return c, nil
	}
	c := &answer.Claims{
		Salt: digest(w.Salt), App: w.App, Caller: w.Caller, Method: w.Method, Target: w.Target,
		Request:  answer.Content{Type: w.RequestType, Digest: digest(w.RequestDigest)},
		Response: answer.Content{Type: w.ResponseType, Digest: digest(w.ResponseDigest)},
		Status:   w.Status, Inference: w.Inference, Wrote: w.Wrote, Time: w.Time,
	}
	if w.SignatureSize > 0 {
		c.Signature = answer.Signature{Size: w.SignatureSize, Digest: digest(w.SignatureDigest)}
	}
	if w.AppClaims != "" {
		c.AppClaims = digest(w.AppClaims)
	}
	if !ok {
		return nil, errForeignClaims
	}
	return c, nil
}

var errForeignClaims = malformedf("the claims of the proof are not those of %s or %s",
	answer.Version, answer.EventVersion)

// parseBareReceipt reads the receipt of a transaction in just the form in which nodes write it.
// Package receipt also takes other spellings, and ignores what is added.
func parseBareReceipt(b []byte) (*receipt.Receipt, error) {
	if len(b) > receipt.MaxReceipt {
		return nil, errForeignReceipt
	}
	r, err := receipt.ParseEither(b)
	if err != nil {
		return nil, err
	}
	if r.Components == nil || r.Components.Claims == nil || !isBareJSON(r, b) && !isBareCOSE(b) {
		return nil, errForeignReceipt
	}
	return r, nil
}

var errForeignReceipt = malformedf(
	"the receipt of the proof is not as a node writes it: fetch it again, and change nothing")

func isBareJSON(r *receipt.Receipt, b []byte) bool {
	certs := append([]string{r.Cert}, r.Endorsements...)
	if r.CAEndorsement != "" {
		certs = append(certs, r.CAEndorsement)
	}
	for _, text := range certs {
		cert, err := keys.ParseCertPEM([]byte(text))
		if err != nil || string(keys.CertPEM(cert.Raw)) != text {
			return false
		}
	}
	return bytes.Equal(r.Marshal(), b)
}

func isBareCOSE(b []byte) bool {
	r, err := cose.ParseReceipt(b)
	if err != nil {
		return false
	}
	var chain []*x509.Certificate
	for _, der := range r.SignerChain() {
		cert, err := keys.ParseUntrustedCert(der)
		if err != nil {
			return false
		}
		chain = append(chain, cert)
	}
	rebuilt, err := cose.BuildReceipt(b, r.Proofs[0].Marshal())
	if err == nil && chain != nil {
		rebuilt, err = cose.AddSignerChain(rebuilt, chain)
	}
	return err == nil && bytes.Equal(rebuilt, b)
}
