package virtual

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"

	"concordat/ledger/base/jsondoc"
	"concordat/node/attest"
)

// Bounds of a quote, in bytes.
const (
	maxQuote       = 4 << 10
	maxMeasurement = 256
	hostDataSize   = 32
)

var (
	errQuote    = errors.New("a virtual quote is an object with host_data, measurement and report_data, each once and nothing else")
	errHostData = errors.New(
		"the host data of a virtual quote is 64 lower-case hexadecimal digits")
	errReportData  = errors.New("the report data of a virtual quote is 32 to 64 bytes in base64")
	errMeasurement = errors.New("the measurement of a virtual quote is 1 to 256 bytes of text")
)

// Verifier reads virtual quotes. Anybody can write one, so only the form is checked: a service with
// this verifier in its registry trusts every machine.
type Verifier struct{}

// Verify implements attest.Verifier.
func (Verifier) Verify(e *attest.Evidence) (*attest.Claims, error) {
	if len(e.Quote) > maxQuote {
		return nil, errQuote
	}
	var q quote
	if err := json.Unmarshal(e.Quote, &q); err != nil {
		return nil, errQuote // the parser's own text quotes the input
	}
	reencoded, err := q.marshalCanonical()
	canonical, bad := jsondoc.Canonical(e.Quote) // CCF accepts any spaces and order
	if err != nil || bad != nil || !bytes.Equal(reencoded, canonical) {
		return nil, errQuote // no unknown members, and names in the right case
	}
	host, err := hex.DecodeString(q.HostData)
	if err != nil || len(host) != hostDataSize || hex.EncodeToString(host) != q.HostData {
		return nil, errHostData
	}
	if q.Measurement == "" || len(q.Measurement) > maxMeasurement {
		return nil, errMeasurement
	}
	c := &attest.Claims{
		Format: attest.FormatVirtual, Measurement: q.Measurement, HostData: q.HostData,
	}
	data, err := base64.StdEncoding.Strict().DecodeString(q.ReportData)
	if err != nil || len(data) < len(attest.ReportData{}) || len(data) > len(c.ReportData) {
		return nil, errReportData
	}
	copy(c.ReportData[:], data)
	return c, nil
}

// marshalCanonical encodes the quote as CCF does: members in order, no spaces.
func (q *quote) marshalCanonical() ([]byte, error) {
	return jsonv2.Marshal(q, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false))
}
