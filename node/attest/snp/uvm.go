// uvm.go verifies the endorsement of a utility VM: the machine that Azure starts around a group of
// confidential containers. Its measurement is the one in the report.
//
// An endorsement is a COSE_Sign1 that names its signer by did:x509 and has the signer's
// certificates. It states a measurement, a feed and a security version. Members decide which
// signers they trust.

package snp

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"concordat/ledger/cose"
	"concordat/ledger/didx509"
	"concordat/node/attest"
)

// maxUVMEndorsement bounds an endorsement, in bytes; Azure's take 11 KiB.
const maxUVMEndorsement = 64 << 10

// Header parameters. Older endorsements have their own ones for issuer and feed, newer ones use the
// claims of RFC 9597 and the envelope of a digest (RFC 9995).
const (
	labelContentType         int64 = 3
	labelClaims              int64 = 15
	labelPreimageContentType int64 = 259
	claimIssuer              int64 = 1
	claimSubject             int64 = 2
	claimSVN                       = "svn"
)

// ErrMeasurement means that the endorsement is for another machine.
var ErrMeasurement = errors.New("the UVM endorsement is for another measurement")

// uvmPayload is the signed content of older endorsements. Later ones have the version as a number.
type uvmPayload struct {
	Measurement string          `json:"x-ms-sevsnpvm-launchmeasurement"`
	SVN         json.RawMessage `json:"x-ms-sevsnpvm-guestsvn"`
}

// VerifyUVM checks an endorsement, and that it is for this measurement. As in CCF the signer's
// certificates may have expired since: the endorsement of a running machine does not expire.
func VerifyUVM(endorsement, measurement []byte) (*attest.UVMClaims, error) {
	c, endorsed, err := OpenUVM(endorsement)
	if err != nil {
		return nil, err
	}
	if len(endorsed) == 0 || !bytes.Equal(endorsed, measurement) {
		return nil, ErrMeasurement
	}
	return c, nil
}

// OpenUVM checks an endorsement and returns the measurement that it is for.
func OpenUVM(endorsement []byte) (c *attest.UVMClaims, measurement []byte, err error) {
	if len(endorsement) > maxUVMEndorsement {
		return nil, nil, fmt.Errorf("a UVM endorsement has at most %d bytes, not %d",
			maxUVMEndorsement, len(endorsement))
	}
	m, err := cose.ParseSign1(endorsement)
	if err != nil {
		return nil, nil, fmt.Errorf("UVM endorsement: %w", err)
	}
	c, measurement, err = parseUVMClaims(m)
	if err != nil {
		return nil, nil, fmt.Errorf("UVM endorsement: %w", err)
	}
	chain, err := m.Header.Chain()
	if err != nil {
		return nil, nil, fmt.Errorf("UVM endorsement: %w", err)
	}
	signer, err := didx509.Resolve(c.DID, chain)
	if err != nil {
		return nil, nil, fmt.Errorf("UVM endorsement: %w", err)
	}
	if err := m.VerifyAny(signer.PublicKey); err != nil {
		return nil, nil, fmt.Errorf("UVM endorsement: %w", err)
	}
	return c, measurement, nil
}

// parseUVMClaims returns the claims of an endorsement, of either generation.
func parseUVMClaims(m *cose.Sign1) (*attest.UVMClaims, []byte, error) {
	if m.Detached {
		return nil, nil, errors.New("it has no payload")
	}
	claims, ok := m.Header.Map(labelClaims)
	if !ok {
		return parseLegacyUVMClaims(m)
	}
	did, okDID := claims.Text(claimIssuer)
	feed, okFeed := claims.Text(claimSubject)
	svn, okSVN := claims.Uint(claimSVN)
	kind, _ := m.Header.Text(labelPreimageContentType)
	if !okDID || !okFeed || !okSVN || kind != "application/octet-stream" {
		return nil, nil,
			errors.New("its claims need an issuer, a subject and a version, over application/octet-stream")
	}
	return &attest.UVMClaims{DID: did, Feed: feed, SVN: strconv.FormatUint(svn, 10)}, m.Payload, nil
}

func parseLegacyUVMClaims(m *cose.Sign1) (*attest.UVMClaims, []byte, error) {
	did, okDID := m.Header.Text("iss")
	feed, okFeed := m.Header.Text("feed")
	kind, _ := m.Header.Text(labelContentType)
	if !okDID || !okFeed || kind != "application/json" {
		return nil, nil, errors.New("its header needs an issuer and a feed, over application/json")
	}
	var p uvmPayload
	if json.Unmarshal(m.Payload, &p) != nil {
		return nil, nil, errors.New("its payload is not the JSON of an endorsement")
	}
	measurement, err := hex.DecodeString(p.Measurement)
	if err != nil {
		return nil, nil, errors.New("its measurement is not hexadecimal")
	}
	svn, err := parseSVN(p.SVN)
	return &attest.UVMClaims{DID: did, Feed: feed, SVN: svn}, measurement, err
}

// parseSVN reads a number, or a text of one.
func parseSVN(raw []byte) (string, error) {
	var text string
	if json.Unmarshal(raw, &text) != nil {
		text = string(raw)
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return "", errors.New("its version is no number")
	}
	return strconv.FormatUint(n, 10), nil
}
