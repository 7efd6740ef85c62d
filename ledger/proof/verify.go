package proof

import (
	"bytes"
	"crypto/sha256"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/receipt"
)

// Verdict tells what a valid proof proves. Compare Answer.App with the application that you expect:
// members can deploy one that answers anything. The proof of an event has Answer.Event.
type Verdict struct {
	Receipt *receipt.Verdict
	Answer  *answer.Claims
}

// Verify checks a proof against the certificate of the service, or of its authority. Claims in the
// options are compared with those that the application set.
func (p *Proof) Verify(serviceCertPEM []byte, o receipt.Options) (*Verdict, error) {
	return p.VerifyWith(func(text []byte, o receipt.Options) (*receipt.Verdict, error) {
		return receipt.Verify(text, serviceCertPEM, o)
	}, o)
}

// VerifyWith is Verify for other trust anchors, such as those of receipt.VerifyWithKeys.
func (p *Proof) VerifyWith(verifyReceipt func([]byte, receipt.Options) (*receipt.Verdict, error),
	o receipt.Options) (*Verdict, error) {
	if _, err := p.Validate(); err != nil {
		return nil, err
	}
	return p.VerifyClaimsWith(verifyReceipt, o)
}

// VerifyClaimsWith is VerifyWith for a holder who lacks a body. It ignores Request and Response, so
// compare those that you have with the digests in the verdict.
func (p *Proof) VerifyClaimsWith(
	verifyReceipt func([]byte, receipt.Options) (*receipt.Verdict, error),
	o receipt.Options) (*Verdict, error) {
	claims, r, err := p.matchStamp()
	if err != nil {
		return nil, err
	}
	if r.Cosignatures != nil && !o.Majority && !o.Quantum {
		return nil, invalidf("it has co-signatures that would stay unchecked: require them")
	}
	ofReceipt := o
	ofReceipt.Claims, ofReceipt.ClaimsDigest = nil, r.Components.Claims
	v, err := verifyReceipt(p.Receipt, ofReceipt)
	if err != nil {
		return nil, err
	}
	if o.Claims != nil || o.ClaimsDigest != nil {
		if err := checkAppClaims(claims, o); err != nil {
			return nil, err
		}
		v.Inference = claims.Inference
	}
	return &Verdict{Receipt: v, Answer: claims}, nil
}

// Validate checks that the parts belong together, and returns the claims. It verifies no signature.
func (p *Proof) Validate() (*answer.Claims, error) {
	claims, _, err := p.matchStamp()
	switch {
	case err != nil:
	case claims.Event != nil && len(p.Request) > 0:
		err = invalidf("a request was added to the proof of an event")
	case claims.Event != nil && claims.Response.Digest != sha256.Sum256(p.Response):
		err = invalidf("the value in the proof is not the one that was emitted")
	case claims.Event == nil && claims.Request.Digest != sha256.Sum256(p.Request):
		err = invalidf("the request in the proof is not the one that was answered")
	case claims.Response.Digest != sha256.Sum256(p.Response):
		err = invalidf("the response in the proof is not the one that was given")
	default:
		return claims, nil
	}
	return nil, err
}

// matchStamp checks that the receipt is about the claims.
func (p *Proof) matchStamp() (*answer.Claims, *receipt.Receipt, error) {
	claims, err := ParseClaims(p.Claims)
	if err != nil {
		return nil, nil, err
	}
	r, err := parseBareReceipt(p.Receipt)
	if err != nil {
		return nil, nil, err
	}
	evidence := ledger.CommitEvidenceDigest(r.Components.CommitEvidence)
	if *r.Components.Claims != answer.Stamp(sha256.Sum256(p.Claims), evidence) {
		return nil, nil, invalidf("no node gave this answer in the transaction of the receipt")
	}
	return claims, r, nil
}

// checkAppClaims compares the claims that the application set with the demanded ones.
func checkAppClaims(c *answer.Claims, o receipt.Options) error {
	want := ledger.Digest(sha256.Sum256(o.Claims))
	if o.Claims == nil {
		want = *o.ClaimsDigest
	}
	switch {
	case c.AppClaims != want:
		return invalidf("the application's claims digest is %s, the claims shown have %s",
			c.AppClaims.Hex(), want.Hex())
	case bytes.HasPrefix(o.Claims, []byte(`{"version":"concordat-inference/`)) && !c.Inference:
		return invalidf("an application set these claims, and no model gave them")
	}
	return nil
}
