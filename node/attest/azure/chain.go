// chain.go has the encodings: the paravisor's own, and the one that nodes show.

package azure

import (
	"bytes"
	"crypto/rsa"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"

	"concordat/ledger/cose"
	"concordat/node/attest/snp"
)

// Paravisor is what Azure's paravisor says about itself. Nothing of it is verified yet.
type Paravisor struct {
	Report []byte // of SEV-SNP
	Claims []byte // JSON, whose digest is in the report
}

// Chain is the quote in a node's evidence. It has only bytes that a signature covers.
type Chain struct {
	Paravisor
	Quote
}

// maxChain bounds a chain, and the paravisor's report, in bytes; they take 3.5 and 2.6 KiB.
const maxChain = 16 << 10

// The layout of the paravisor's report: a head, room for the processor's report, five words, and
// the claims. The last three words are the kind of processor, of digest, and the claims' length.
const (
	reportMagic = "HCLA"
	reportAt    = 32
	claimsAt    = reportAt + snp.ReportSize + 5*4

	kindSNP      = 2
	kindTDX      = 4
	digestSHA256 = 1
)

// IsParavisorReport reports whether bytes begin as the content of the TPM's index does.
func IsParavisorReport(b []byte) bool { return bytes.HasPrefix(b, []byte(reportMagic)) }

// ParseParavisor reads the content of the TPM's index. The result shares its memory.
func ParseParavisor(b []byte) (*Paravisor, error) {
	if !IsParavisorReport(b) || len(b) < claimsAt || len(b) > maxChain {
		return nil, errors.New("this is not a report of Azure's paravisor")
	}
	word := func(fromEnd int) uint32 { return binary.LittleEndian.Uint32(b[claimsAt-4*fromEnd:]) }
	switch kind, digest, size := word(3), word(2), word(1); {
	case kind == kindTDX:
		return nil, errors.New("this is a TDX machine of Azure, and this kind is not supported: take one with SEV-SNP")
	case kind != kindSNP:
		return nil, fmt.Errorf("this machine of Azure is not confidential (its report is of kind %d): take one with SEV-SNP", kind)
	case digest != digestSHA256:
		return nil, fmt.Errorf("the paravisor's claims have a digest of kind %d, not SHA-256", digest)
	case uint64(size) > uint64(len(b)-claimsAt):
		return nil, errors.New("the paravisor's report ends before its claims do")
	default:
		return &Paravisor{Report: b[reportAt:][:snp.ReportSize], Claims: b[claimsAt:][:size]}, nil
	}
}

// The key that signs quotes: its name in the claims, and its bounds in bits.
const (
	quoteKeyID             = "HCLAkPub"
	minKeyBits, maxKeyBits = 2048, 4096
)

// quoteKey returns the key of the TPM that the claims name.
func (p *Paravisor) quoteKey() (*rsa.PublicKey, error) {
	var claims struct {
		Keys []struct{ Kid, Kty, N, E string }
	}
	if json.Unmarshal(p.Claims, &claims) != nil {
		return nil, errors.New("the paravisor's claims are not the JSON of Azure")
	}
	for _, k := range claims.Keys {
		if k.Kid != quoteKeyID {
			continue
		}
		modulus, err := base64.RawURLEncoding.DecodeString(k.N)
		n := new(big.Int).SetBytes(modulus)
		if err != nil || k.Kty != "RSA" || k.E != "AQAB" || n.BitLen() < minKeyBits ||
			n.BitLen() > maxKeyBits {
			return nil, fmt.Errorf("the key %s is not RSA of %d to %d bits with the exponent 65537",
				quoteKeyID, minKeyBits, maxKeyBits)
		}
		return &rsa.PublicKey{N: n, E: 65537}, nil
	}
	return nil, errors.New("the paravisor's claims have no key " + quoteKeyID)
}

// parts returns the members of the encoding, in their order.
func (c *Chain) parts() []*[]byte {
	return []*[]byte{&c.Report, &c.Claims, &c.Message, &c.Signature, &c.PCRs}
}

// Encode returns a CBOR array of five byte strings.
func (c *Chain) Encode() []byte {
	parts := c.parts()
	out := cose.AppendHead(nil, cose.MajorArray, uint64(len(parts)))
	for _, part := range parts {
		out = cose.AppendBytes(out, *part)
	}
	return out
}

// ParseChain reads the output of Encode, and nothing else. The result shares its memory.
func ParseChain(b []byte) (*Chain, error) {
	if len(b) > maxChain {
		return nil, fmt.Errorf("evidence of Azure has at most %d bytes, not %d", maxChain, len(b))
	}
	c, r := &Chain{}, cose.NewCBORReader(b)
	r.ExpectMajor(cose.MajorArray)
	for _, part := range c.parts() {
		*part = r.ReadByteString()
	}
	if !bytes.Equal(c.Encode(), b) {
		return nil, errors.New("this is not a report of Azure's paravisor with a quote of its TPM")
	}
	return c, nil
}
