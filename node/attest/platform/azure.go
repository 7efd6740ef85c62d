package platform

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/snp"
)

// azureProvider makes evidence of a confidential virtual machine of Azure, once.
type azureProvider struct {
	ctx       context.Context
	o         *Options
	paravisor *azure.Paravisor
	spent     bool
}

// openAzure returns a platform that seals nothing: the processor's keys are the paravisor's.
func (o *Options) openAzure(ctx context.Context) (*Platform, error) {
	paravisor, err := o.readParavisor()
	if err != nil {
		return nil, err
	}
	provider := &azureProvider{ctx: ctx, o: o, paravisor: paravisor}
	return &Platform{Kind: AzureSNP, Provider: provider}, nil
}

func (o *Options) readParavisor() (*azure.Paravisor, error) {
	tpm, err := o.openTPM()
	if err != nil {
		return nil, err
	}
	defer tpm.Close()
	return tpm.ReadParavisor()
}

func (o *Options) openTPM() (tpm azure.Device, err error) {
	err = fs.ErrNotExist
	if o.Devices.TPM != nil {
		tpm, err = o.Devices.TPM()
	}
	if err != nil {
		return nil, fmt.Errorf("evidence of %s needs the TPM of a confidential machine of Azure (%s): %w", AzureSNP, azure.Path, err)
	}
	return tpm, nil
}

// Attest implements attest.Provider. The certificates come first, so that a server that fails does
// not cost the boot its one quote.
func (p *azureProvider) Attest(data attest.ReportData) (*attest.Evidence, error) {
	if p.spent {
		return nil, errors.New("this machine makes evidence once for each boot: restart it")
	}
	r, err := snp.ParseReport(p.paravisor.Report)
	if err != nil {
		return nil, err
	}
	endorsements, err := (&amdProvider{ctx: p.ctx, o: p.o}).findEndorsements(r, nil)
	if err != nil {
		return nil, err
	}
	p.spent = true
	quote, err := p.o.quoteAndExtend(data)
	if err != nil {
		return nil, err
	}
	chain := azure.Chain{Paravisor: *p.paravisor, Quote: *quote}
	return &attest.Evidence{
		Format: attest.FormatAzureSNP, Quote: chain.Encode(), Endorsements: endorsements,
		Measurement: fmt.Sprintf("%x", r.Measurement), HostData: quote.HostData(),
	}, nil
}

// quoteAndExtend takes a quote, and then changes PCR 9, so that no later quote of this boot shows
// listed host data. The event is random: members could list the result of a fixed one by mistake.
func (o *Options) quoteAndExtend(data attest.ReportData) (*azure.Quote, error) {
	event := make([]byte, 32)
	if _, err := io.ReadFull(o.Random, event); err != nil {
		return nil, err
	}
	tpm, err := o.openTPM()
	if err != nil {
		return nil, err
	}
	defer tpm.Close()
	quote, err := tpm.Quote(data[:])
	return quote, errors.Join(err, tpm.ExtendPCR9(event))
}
