package dcap

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
)

// Platform describes the processor and its firmware, according to a PCK certificate (Intel SGX PCK
// Certificate and CRL Profile Specification, section 1.3.5).
type Platform struct {
	FMSPC      [6]byte // family, model, stepping, platform type, custom SKU
	PCEID      [2]byte
	Components [16]uint8 // versions of microcode and firmware parts
	PCESVN     uint16    // version of the provisioning enclave
	CPUSVN     [16]byte  // the components as the processor has them
}

// Object identifiers of Intel's extension and its parts.
var (
	oidSGX    = asn1.ObjectIdentifier{1, 2, 840, 113741, 1, 13, 1}
	oidTCB    = append(oidSGX[:7:7], 2)
	oidPCEID  = append(oidSGX[:7:7], 3)
	oidFMSPC  = append(oidSGX[:7:7], 4)
	tcbPCESVN = 17 // 1 to 16 are the components
	tcbCPUSVN = 18
)

var errExtension = errors.New("the certificate of the processor's key does not say which platform it is for")

// extensionField is one pair of the extension.
type extensionField struct {
	ID    asn1.ObjectIdentifier
	Value asn1.RawValue
}

// ParsePlatform reads Intel's extension of a PCK certificate.
func ParsePlatform(cert *x509.Certificate) (*Platform, error) {
	fields, err := parseSGXExtension(cert)
	if err != nil {
		return nil, err
	}
	p := &Platform{}
	seen := 0
	for _, f := range fields {
		switch {
		case f.ID.Equal(oidTCB):
			err = p.parseTCBVersions(f.Value.FullBytes)
		case f.ID.Equal(oidPCEID):
			err = copyOctetString(p.PCEID[:], f.Value)
		case f.ID.Equal(oidFMSPC):
			err = copyOctetString(p.FMSPC[:], f.Value)
		default:
			continue // an id of the processor, its type, or its configuration
		}
		if err != nil {
			return nil, err
		}
		seen++
	}
	if seen != 3 {
		return nil, errExtension
	}
	return p, nil
}

func parseSGXExtension(cert *x509.Certificate) ([]extensionField, error) {
	for _, e := range cert.Extensions {
		if e.Id.Equal(oidSGX) {
			return parseFields(e.Value)
		}
	}
	return nil, errExtension
}

func parseFields(der []byte) ([]extensionField, error) {
	var fields []extensionField
	if rest, err := asn1.Unmarshal(der, &fields); err != nil || len(rest) > 0 {
		return nil, errExtension
	}
	return fields, nil
}

// parseTCBVersions reads the sequence below oidTCB, in which each number has its own identifier.
func (p *Platform) parseTCBVersions(der []byte) error {
	fields, err := parseFields(der)
	if err != nil || len(fields) != tcbCPUSVN {
		return errExtension
	}
	for i, f := range fields {
		want := append(oidTCB[:8:8], i+1)
		if !f.ID.Equal(want) {
			return errExtension
		}
		if i+1 == tcbCPUSVN {
			return copyOctetString(p.CPUSVN[:], f.Value)
		}
		var n int
		if rest, err := asn1.Unmarshal(f.Value.FullBytes, &n); err != nil || len(rest) > 0 ||
			n < 0 || n > 0xffff {
			return errExtension
		}
		if i+1 == tcbPCESVN {
			p.PCESVN = uint16(n)
			continue
		}
		if n > 0xff {
			return errExtension
		}
		p.Components[i] = uint8(n)
	}
	return nil
}

func copyOctetString(dst []byte, v asn1.RawValue) error {
	if v.Class != asn1.ClassUniversal || v.Tag != asn1.TagOctetString || len(v.Bytes) != len(dst) {
		return errExtension
	}
	copy(dst, v.Bytes)
	return nil
}

// Authority returns the issuer of a PCK certificate as the value for the parameter ca of Intel's
// services.
func Authority(cert *x509.Certificate) (string, error) {
	switch name := cert.Issuer.CommonName; name {
	case "Intel SGX PCK Platform CA":
		return "platform", nil
	case "Intel SGX PCK Processor CA":
		return "processor", nil
	default:
		return "", fmt.Errorf("%.64q does not issue certificates for processors", name)
	}
}
