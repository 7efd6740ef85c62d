// Package dcap verifies evidence of Intel's platforms, SGX and TDX, up to Intel's root key. It
// works on any machine and without a network (DCAP: data center attestation primitives).
//
//	v, err := dcap.New(dcap.Options{Now: time.Now})
//	registry := attest.Registry{attest.FormatSGX: v, attest.FormatTDX: v}
//
// Evidence.Quote is the quote, plain or as Open Enclave and EGo wrap it. Evidence.Endorsements is
// the collateral: Open Enclave's endorsements or a dump of Intel's library, as Collateral.Marshal
// writes them. RequiredCollateral says which collateral to fetch for a quote.
//
// Meaning of the claims:
//
//   - Measurement is MRENCLAVE for SGX. For TDX it is a digest over all that the machine
//     was started with, see Measure.
//   - HostData is MRCONFIGID for TDX, and empty for SGX.
//   - TCB has the kind of processor (FMSPC) and its versions: CPUSVN, then PCESVN.
//   - Expires is the earliest expiry of a certificate or document. It is in the past only if
//     the policy allows that.
//
// Files: quote.go parses quotes and checks the signatures in them, chain.go verifies certificates,
// document.go reads Intel's statements about platforms, collateral.go holds them all.
package dcap

import (
	"errors"
	"fmt"
	"time"

	"concordat/node/attest"
)

// Options has what a Verifier needs.
type Options struct {
	// Now is the clock for the validity of certificates and collateral.
	Now func() time.Time
	// Root is the trusted root; zero stands for Intel's.
	Root Root
	// Policy says what is accepted beside fully up-to-date platforms.
	Policy Policy
}

// Verifier implements attest.Verifier for FormatSGX and FormatTDX. It is safe for
// concurrent use if its options are.
type Verifier struct{ o Options }

// New returns a verifier. It fails without a clock, or with a policy that contradicts itself.
func New(o Options) (*Verifier, error) {
	if o.Now == nil {
		return nil, errors.New("dcap: a verifier needs a clock")
	}
	if o.Root == (Root{}) {
		o.Root = Intel
	}
	return &Verifier{o}, o.Policy.validate()
}

// teeByFormat maps a format of evidence to its kind of quote.
var teeByFormat = map[attest.Format]TEE{attest.FormatSGX: SGX, attest.FormatTDX: TDX}

// Verify implements attest.Verifier.
func (v *Verifier) Verify(e *attest.Evidence) (*attest.Claims, error) {
	tee, known := teeByFormat[e.Format]
	if !known {
		return nil, errors.New("neither SGX nor TDX")
	}
	q, err := ParseQuote(e.Quote)
	if err != nil {
		return nil, err
	}
	if q.TEE != tee {
		return nil, fmt.Errorf("a quote about %s as evidence of %s", q.TEE, tee)
	}
	run := &verification{Options: &v.o, now: v.o.Now(), quote: q, links: SignatureCache{}}
	if err := run.verifyPCKChain(); err != nil {
		return nil, err
	}
	if len(e.Endorsements) == 0 {
		return nil, errors.New("the evidence has no collateral")
	}
	set, err := ParseCollateral(e.Endorsements)
	if err != nil {
		return nil, err
	}
	if err := run.verifyCollateral(set); err != nil {
		return nil, err
	}
	if err := v.o.Policy.checkQuote(q, run.level); err != nil {
		return nil, fmt.Errorf("%w%s", err, run.buildClaims(e.Format).Machine.Mend())
	}
	return run.buildClaims(e.Format), nil
}

// CollateralID identifies the collateral for a quote, with the names of Intel's service (PCS).
type CollateralID struct {
	TEE   TEE
	FMSPC string // twelve hexadecimal digits, lower case
	CA    string // platform or processor: the issuer of the list of revoked certificates
}

// RequiredCollateral returns which collateral a quote needs. It verifies nothing.
func RequiredCollateral(raw []byte) (CollateralID, error) {
	q, err := ParseQuote(raw)
	if err != nil {
		return CollateralID{}, err
	}
	chain, err := ParseChain(q.Chain)
	if err != nil {
		return CollateralID{}, err
	}
	p, err := ParsePlatform(chain.Leaf())
	if err != nil {
		return CollateralID{}, err
	}
	ca, err := Authority(chain.Leaf())
	return CollateralID{TEE: q.TEE, FMSPC: fmt.Sprintf("%x", p.FMSPC), CA: ca}, err
}
