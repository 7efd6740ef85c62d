package platform

import (
	"context"
	"encoding/hex"

	"concordat/node/attest"
	"concordat/node/attest/dcap"
)

// intelProvider makes evidence of an SGX enclave or a TDX machine.
type intelProvider struct {
	ctx    context.Context
	o      *Options
	format attest.Format
	quote  reportFunc
}

// Attest implements attest.Provider.
func (p *intelProvider) Attest(data attest.ReportData) (*attest.Evidence, error) {
	var all [64]byte
	copy(all[:], data[:])
	resp, err := p.quote(all)
	if err != nil {
		return nil, err
	}
	raw := resp.Report
	q, err := dcap.ParseQuote(raw)
	if err != nil {
		return nil, err
	}
	need, err := dcap.RequiredCollateral(raw)
	if err != nil {
		return nil, err
	}
	e := &attest.Evidence{Format: p.format, Quote: raw}
	if e.Endorsements, err = p.o.Fetch.IntelCollateral(p.ctx, p.o.PCCS, need); err != nil {
		return nil, err
	}
	if q.Enclave != nil {
		e.Measurement = hex.EncodeToString(q.Enclave.MREnclave[:])
		return e, nil
	}
	e.Measurement, e.HostData = dcap.Measure(q.TD), hex.EncodeToString(q.TD.MRConfigID[:])
	return e, nil
}
