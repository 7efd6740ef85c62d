package cmdutil

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/tables"
	"concordat/ledger/base/textfile"
	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/node/attest/pin"
	"concordat/node/client"
	"concordat/node/client/attested"
	"concordat/node/tools/enclave/nodeevidence"
)

// EvidenceFlags list what a person accepts in addition to production code on an up-to-date
// platform. Every command that verifies evidence has them.
type EvidenceFlags struct {
	At    string
	Allow []string
	// CRLs are AMD's lists of revoked certificates.
	CRLs []*x509.RevocationList
	// FetchCollateral fetches Intel's current collateral. Nil means to use the collateral in the
	// evidence.
	FetchCollateral func(dcap.CollateralID) ([]byte, error)
}

// AddFlags declares the flags.
func (p *EvidenceFlags) AddFlags(c *cobra.Command) {
	var words []string
	for _, s := range dcap.Statuses {
		if s != dcap.UpToDate && s != dcap.Revoked {
			words = append(words, string(s))
		}
	}
	c.Flags().StringVar(&p.At, "at", "",
		"check certificates and collateral as of this time, e.g. 2026-06-20T00:00:00Z (default: now)")
	c.Flags().StringSliceVar(&p.Allow, "allow", nil,
		"also accept these, separated by commas: debug, expired-collateral, vlek (a key of the cloud instead of the chip's), other-paravisor (on Azure), virtual, "+
			strings.Join(words, ", "))
}

// Clock returns a function that gives the time of --at, or the current time.
func (p *EvidenceFlags) Clock() (func() time.Time, error) {
	if p.At == "" {
		return time.Now, nil
	}
	t, err := time.Parse(time.RFC3339, p.At)
	if err != nil {
		return nil, Usagef("--at %q: want a time as 2026-06-20T00:00:00Z", p.At)
	}
	return func() time.Time { return t }, nil
}

// Verifiers returns the verifiers for the policy. A given clock takes precedence over the
// flag's.
func (p *EvidenceFlags) Verifiers(now func() time.Time) (attest.Registry, error) {
	policy, err := p.Policy(now)
	if err != nil {
		return nil, err
	}
	r, err := policy.Verifier()
	return r, ExplainUnknownWord(err)
}

// Policy returns what the flags say.
func (p *EvidenceFlags) Policy(now func() time.Time) (policy attested.Policy, err error) {
	if now == nil {
		now, err = p.Clock()
	}
	return attested.Policy{
		Allow: p.Allow, Now: now, CRLs: p.CRLs, FetchCollateral: p.FetchCollateral,
	}, err
}

// PastPolicy is Policy for the evidence on a ledger. It has a clock only with --at.
func (p *EvidenceFlags) PastPolicy() (attested.Policy, error) {
	if err := p.Validate(); err != nil {
		return attested.Policy{}, err
	}
	policy, err := p.Policy(nil)
	if p.At == "" {
		policy.Now = nil
	}
	return policy, err
}

// ExplainUnknownWord makes a usage error of an error about a word of --allow.
func ExplainUnknownWord(err error) error {
	if word, ok := errors.AsType[attested.UnknownWordError](err); ok {
		return Usagef("--allow %q: see --help for what may be allowed", string(word))
	}
	return err
}

// Allows reports whether --allow has a word.
func (p *EvidenceFlags) Allows(word string) bool { return slices.Contains(p.Allow, word) }

// LoadPinVerifier reads a saved pin, and returns a function that accepts only nodes with its code.
func (p *EvidenceFlags) LoadPinVerifier(file string) (func(*client.Evidence) error, error) {
	expected, err := ReadPin(file)
	if err != nil {
		return nil, err
	}
	r, err := p.Verifiers(nil)
	if err != nil {
		return nil, err
	}
	return expected.Demand(r), nil
}

// AllowByDefault accepts these words, unless the flag --allow named any.
func (p *EvidenceFlags) AllowByDefault(words []string) {
	if len(p.Allow) == 0 {
		p.Allow = words
	}
}

// VerifiersAt returns the verifiers for a time, and that time. The one of --at takes precedence.
func (p *EvidenceFlags) VerifiersAt(at time.Time) (time.Time, attest.Registry, error) {
	if p.At != "" {
		now, err := p.Clock()
		if err != nil {
			return at, nil, err
		}
		at = now()
	}
	registry, err := p.Verifiers(func() time.Time { return at })
	return at, registry, err
}

// Validate returns an error if the flags cannot be understood.
func (p *EvidenceFlags) Validate() error {
	_, _, err := p.VerifiersAt(time.Now())
	return err
}

// VerifyNode verifies the evidence in the row of a node as of a time, or as of now if that is zero.
func (p *EvidenceFlags) VerifyNode(id string, row *tables.NodeInfo,
	at time.Time) (*attest.Claims, error) {
	_, registry, err := p.VerifiersAt(cmp.Or(at, time.Now()))
	if err != nil {
		return nil, err
	}
	return nodeevidence.VerifyRow(registry, id, row)
}

// Exceptions returns the flags of the policy as they were given.
func (p *EvidenceFlags) Exceptions() (flags []string) {
	if len(p.Allow) > 0 {
		flags = append(flags, "--allow "+strings.Join(p.Allow, ","))
	}
	if p.At != "" {
		flags = append(flags, "--at "+p.At)
	}
	return flags
}

// ReadPin reads the file of --pin.
func ReadPin(file string) (*pin.Pin, error) {
	text, err := textfile.ReadJSON(file, maxPinBytes)
	if err != nil {
		return nil, fmt.Errorf("--pin: %w", UsageIfMalformed(err))
	}
	p, err := pin.Parse(text)
	if err != nil {
		return nil, Usagef("--pin: %s: %w", file, err)
	}
	return p, nil
}

// maxPinBytes bounds the file of a pin.
const maxPinBytes = 1 << 20
