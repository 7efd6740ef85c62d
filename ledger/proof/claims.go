package proof

import (
	"crypto/sha256"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/receipt"
)

// VerifyClaims verifies the claims and the receipt of a proof whose holder withholds both bodies.
func VerifyClaims(claims, receiptBytes, serviceCertPEM []byte) (*answer.Claims, error) {
	r, err := parseBareReceipt(receiptBytes)
	if err != nil {
		return nil, err
	}
	evidence := ledger.CommitEvidenceDigest(r.Components.CommitEvidence)
	if *r.Components.Claims != answer.Stamp(sha256.Sum256(claims), evidence) {
		return nil, invalidf("no node gave this answer in the transaction of the receipt")
	}
	options := receipt.Options{ClaimsDigest: r.Components.Claims}
	if _, err := receipt.Verify(receiptBytes, serviceCertPEM, options); err != nil {
		return nil, err
	}
	return ParseClaims(claims)
}
