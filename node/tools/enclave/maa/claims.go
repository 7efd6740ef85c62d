package maa

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"concordat/ledger/firmware"
	"concordat/node/attest"
)

// Values of x-ms-attestation-type: the kinds of evidence that a token can be about.
const (
	typeSGX = "sgx"
	typeSNP = "sevsnpvm"
	typeTDX = "tdxvm"
)

// tokenClaims has the claims that are used here, with the names that Azure documents.
type tokenClaims struct {
	Issuer     string `json:"iss"`
	Expires    int64  `json:"exp"`
	NotBefore  int64  `json:"nbf"`
	Type       string `json:"x-ms-attestation-type"`
	Compliance string `json:"x-ms-compliance-status"`

	Enclave    string `json:"x-ms-sgx-mrenclave"`
	Signer     string `json:"x-ms-sgx-mrsigner"`
	Product    uint16 `json:"x-ms-sgx-product-id"`
	SVN        uint16 `json:"x-ms-sgx-svn"`
	SGXDebug   *bool  `json:"x-ms-sgx-is-debuggable"`
	ReportData string `json:"x-ms-sgx-report-data"`
	Held       string `json:"x-ms-sgx-ehd"` // base64url; the report has its digest

	Launch     string `json:"x-ms-sevsnpvm-launchmeasurement"`
	HostData   string `json:"x-ms-sevsnpvm-hostdata"`
	IDKey      string `json:"x-ms-sevsnpvm-idkeydigest"`
	SNPReport  string `json:"x-ms-sevsnpvm-reportdata"`
	SNPDebug   *bool  `json:"x-ms-sevsnpvm-is-debuggable"`
	Migratable *bool  `json:"x-ms-sevsnpvm-migration-allowed"`
}

// Sizes of digests, in bytes.
const (
	sizeSGX      = 32
	sizeSNP      = 48
	sizeHostData = 32
)

func (s *tokenClaims) toClaims() (*attest.Claims, error) {
	c := &attest.Claims{
		Format: attest.FormatMAA, Status: s.Compliance, Expires: time.Unix(s.Expires, 0).UTC(),
	}
	switch s.Type {
	case typeSGX:
		return c, s.fillSGXClaims(c)
	case typeSNP:
		return c, s.fillSNPClaims(c)
	case typeTDX:
		return nil, errors.New("the token is about a TDX machine (tdxvm), of which only quotes are verified here: ask for the machine's own quote")
	}
	return nil, errors.New("the token is about neither an SGX enclave nor an SEV-SNP machine with evidence of its own")
}

func (s *tokenClaims) fillSGXClaims(c *attest.Claims) error {
	if s.SGXDebug == nil || !isHexDigest(s.Enclave, sizeSGX) || !isHexDigest(s.Signer, sizeSGX) {
		return missingClaimsError(s.Type)
	}
	c.Measurement, c.Debug = s.Enclave, *s.SGXDebug
	c.Enclave = &attest.EnclaveClaims{Signer: s.Signer, ProductID: s.Product, SVN: s.SVN}
	if s.ReportData != "" {
		return setReportData(c, s.ReportData)
	}
	held, err := base64.RawURLEncoding.DecodeString(s.Held)
	if err != nil || len(held) == 0 {
		return missingClaimsError(s.Type)
	}
	sum := sha256.Sum256(held)
	copy(c.ReportData[:], sum[:])
	return nil
}

func (s *tokenClaims) fillSNPClaims(c *attest.Claims) error {
	if s.SNPDebug == nil || s.Migratable == nil || !isHexDigest(s.Launch, sizeSNP) ||
		!isHexDigest(s.HostData, sizeHostData) {
		return missingClaimsError(s.Type)
	}
	if *s.Migratable {
		return errors.New("the machine's policy allows migration: there could be two copies of it")
	}
	c.Measurement, c.HostData, c.Debug = s.Launch, s.HostData, *s.SNPDebug
	if err := setReportData(c, s.SNPReport); err != nil {
		return err
	}
	c.FirmwareOnly = firmware.HasSign(c.ReportData, c.Measurement, s.IDKey)
	return nil
}

// setReportData reads the report data, which must have its full length.
func setReportData(c *attest.Claims, text string) error {
	if !isHexDigest(text, len(c.ReportData)) {
		return errors.New("the token's report data is not 128 hexadecimal digits")
	}
	_, err := hex.Decode(c.ReportData[:], []byte(text))
	return err
}

// isHexDigest reports whether a text is a digest of that many bytes in lower-case hex, as in the
// tables.
func isHexDigest(text string, size int) bool {
	b, err := hex.DecodeString(text)
	return err == nil && len(b) == size && hex.EncodeToString(b) == text
}

func missingClaimsError(kind string) error {
	return fmt.Errorf("the token lacks claims that belong to evidence of type %s", kind)
}
