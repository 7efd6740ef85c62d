// Package virtual is the platform without protection, for development. Its evidence has the shape
// of real evidence and proves nothing.
package virtual

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"

	"concordat/node/attest"
)

// Measurement is a fixed text in place of a real measurement. CCF's virtual nodes report the same
// text, and services list them by name.
const Measurement = "Insecure hard-coded virtual measurement v1"

// quote is CCF's virtual quote; the fields are in alphabetical order on the wire.
type quote struct {
	HostData    string `json:"host_data"`
	Measurement string `json:"measurement"`
	ReportData  string `json:"report_data"`
}

// Provider makes virtual evidence.
type Provider struct{ hostData string }

// New hashes the program and uses the digest as host data.
func New(executable io.Reader) (*Provider, error) {
	h := sha256.New()
	if _, err := io.Copy(h, executable); err != nil {
		return nil, fmt.Errorf("virtual evidence: hashing the executable: %w", err)
	}
	return &Provider{hostData: hex.EncodeToString(h.Sum(nil))}, nil
}

// Attest implements attest.Provider.
func (p *Provider) Attest(rd attest.ReportData) (*attest.Evidence, error) {
	q, err := (&quote{
		HostData:    p.hostData,
		Measurement: Measurement,
		ReportData:  base64.StdEncoding.EncodeToString(rd[:]),
	}).marshalCanonical()
	if err != nil {
		return nil, fmt.Errorf("virtual evidence: %w", err)
	}
	return &attest.Evidence{
		Format: attest.FormatVirtual, Quote: q, Measurement: Measurement, HostData: p.hostData,
	}, nil
}
