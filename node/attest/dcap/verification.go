package dcap

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// verification verifies one quote, as of one time.
type verification struct {
	*Options
	now   time.Time
	quote *Quote
	links SignatureCache

	chain    Chain     // of the processor's key
	platform *Platform // the processor, according to its certificate
	level    Level
	// relaunch means that the machine is up to date once it is started again.
	relaunch bool
	expiry   time.Time // the earliest expiry of all that was used
}

// verifyPCKChain checks the quote up to the root.
func (v *verification) verifyPCKChain() (err error) {
	if v.chain, err = ParseChain(v.quote.Chain); err != nil {
		return err
	}
	key, err := v.chain.LeafKey()
	if err != nil {
		return errors.New("the processor has a key of an unknown kind")
	}
	if err := v.quote.Verify(key); err != nil {
		return err
	}
	if err := v.chain.Verify(v.Root, v.now, v.links); err != nil {
		return err
	}
	v.lowerExpiry(v.chain.NotAfter())
	if _, err := Authority(v.chain.Leaf()); err != nil {
		return err
	}
	v.platform, err = ParsePlatform(v.chain.Leaf())
	return err
}

// verifyCollateral checks the collateral and finds the common level of processor, TDX module and
// quoting enclave.
func (v *verification) verifyCollateral(set *Collateral) error {
	rootCRL, err := v.checkRevocation(set)
	if err != nil {
		return err
	}
	signer, key, err := v.parseSignerChain(set.TCBInfoChain, rootCRL)
	if err != nil {
		return err
	}
	info, err := ParseTCBInfo(set.TCBInfo, key, v.quote.TEE)
	if err != nil {
		return err
	}
	if err := v.checkDocument("the TCB info", signer, info.Window); err != nil {
		return err
	}
	if signer, key, err = v.parseSignerChain(set.QEIdentityChain, rootCRL); err != nil {
		return err
	}
	identity, err := ParseQEIdentity(set.QEIdentity, key, v.quote.TEE)
	if err != nil {
		return err
	}
	if err := v.checkDocument("the quoting enclave's identity", signer,
		identity.Window); err != nil {
		return err
	}
	level, err := info.Evaluate(v.platform, v.quote.TD)
	if err != nil {
		return err
	}
	enclave, err := identity.Evaluate(&v.quote.QE)
	if err != nil {
		return err
	}
	v.level = level.Combine(enclave)
	if td := v.quote.TD; td != nil && v.level.Status.Old() && td.Relaunched() != nil {
		relaunched, err := info.Evaluate(v.platform, td.Relaunched())
		v.relaunch = err == nil && !relaunched.Combine(enclave).Status.Old()
	}
	return nil
}

// checkRevocation checks the processor's certificates against both lists, and returns the root's.
func (v *verification) checkRevocation(set *Collateral) (*CRL, error) {
	root, err := v.verifyCRL("the root's list of revoked certificates", set.RootCRL, v.chain.Root())
	if err != nil {
		return nil, err
	}
	if err := root.CheckNotRevoked(v.chain.Issuer()); err != nil {
		return nil, err
	}
	const what = "the list of revoked processors"
	list, err := v.verifyCRL(what, set.PCKCRL, v.chain.Issuer())
	if err != nil {
		return nil, err
	}
	if len(set.PCKCRLChain) > 0 {
		chain, err := ParseChain(set.PCKCRLChain)
		if err != nil {
			return nil, err
		}
		if err := chain.Verify(v.Root, list.ThisUpdate, v.links); err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
		if !bytes.Equal(chain.Leaf().RawSubjectPublicKeyInfo,
			v.chain.Issuer().RawSubjectPublicKeyInfo) {
			return nil, fmt.Errorf("%s comes with certificates of another authority", what)
		}
	}
	return root, list.CheckNotRevoked(v.chain.Leaf())
}

func (v *verification) verifyCRL(what string, b []byte, authority *x509.Certificate) (*CRL, error) {
	if len(b) == 0 {
		return nil, fmt.Errorf("the collateral lacks %s", what)
	}
	l, err := ParseCRL(b)
	if err != nil {
		return nil, err
	}
	if err := l.VerifyIssuer(authority); err != nil {
		return nil, err
	}
	_, err = v.checkValidity(what, l.ThisUpdate, l.NextUpdate)
	return l, err
}

// tcbSignerName is the name of the signer of documents. Others also have certificates below the
// same root, among them every processor, and their statements about platforms must not count.
const tcbSignerName = "Intel SGX TCB Signing"

func (v *verification) parseSignerChain(text []byte,
	rootCRL *CRL) (Chain, *ecdsa.PublicKey, error) {
	chain, err := ParseChain(text)
	if err != nil {
		return nil, nil, err
	}
	if name := chain.Leaf().Subject.CommonName; len(chain) != 2 || name != tcbSignerName {
		return nil, nil, fmt.Errorf("%.64q may not sign what is said about platforms", name)
	}
	key, err := chain.LeafKey()
	if err != nil {
		return nil, nil, errors.New("the signer of a document has a key of an unknown kind")
	}
	return chain, key, rootCRL.CheckNotRevoked(chain.Leaf())
}

// checkDocument checks when a document is valid, and that its signer may sign it.
func (v *verification) checkDocument(what string, signer Chain, w Window) error {
	at, err := v.checkValidity(what, w.Issued, w.Next)
	if err != nil {
		return err
	}
	if w.Evaluation < v.Policy.MinEvaluation {
		return fmt.Errorf("%s is of evaluation %d, the policy demands %d: fetch newer collateral",
			what, w.Evaluation, v.Policy.MinEvaluation)
	}
	v.lowerExpiry(signer.NotAfter())
	return signer.Verify(v.Root, at, v.links)
}

// checkValidity checks the validity of a piece of collateral. It returns the time at which its
// signer must be valid: now, or the time when the piece was made if the policy accepts expired
// collateral.
func (v *verification) checkValidity(what string, from, to time.Time) (time.Time, error) {
	v.lowerExpiry(to)
	switch {
	case v.now.Before(from):
		return from, fmt.Errorf("%s is not valid before %s", what, from.UTC().Format(time.RFC3339))
	case v.Policy.Expired:
		return from, nil
	case v.now.After(to):
		return to, fmt.Errorf("%s expired at %s: fetch newer collateral; a cache (attestation.pccs_url, --pccs) may still have the old one, Intel's own service does not", what, to.UTC().Format(time.RFC3339))
	}
	return v.now, nil
}

func (v *verification) lowerExpiry(t time.Time) {
	if v.expiry.IsZero() || t.Before(v.expiry) {
		v.expiry = t
	}
}
