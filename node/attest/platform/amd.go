package platform

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"

	"concordat/ledger/base/textfile"
	"concordat/ledger/firmware"
	"concordat/node/attest"
	"concordat/node/attest/device"
	"concordat/node/attest/snp"
)

// amdProvider makes evidence of an SEV-SNP machine.
type amdProvider struct {
	ctx    context.Context
	o      *Options
	report reportFunc
	uvm    []byte // about the builder of the machine; nil when it is the operator's own
	policy string // the text with the digest in the host data; "" if unknown
	// mark is the second half of the report data. It tells others if the node is not measured.
	mark [32]byte
}

// Attest implements attest.Provider.
func (p *amdProvider) Attest(data attest.ReportData) (*attest.Evidence, error) {
	resp, r, err := p.requestReport(data)
	if err != nil {
		return nil, err
	}
	endorsements, err := p.findEndorsements(r, resp.Certificates)
	if err != nil {
		return nil, err
	}
	return &attest.Evidence{
		Format: attest.FormatSNP, Quote: resp.Report, Endorsements: endorsements,
		UVMEndorsements: p.uvm,
		Measurement:     hex.EncodeToString(r.Measurement[:]),
		HostData:        hex.EncodeToString(r.HostData[:]), SecurityPolicy: p.policy,
	}, nil
}

func (p *amdProvider) requestReport(data attest.ReportData) (*device.Response, *snp.Report, error) {
	var all [64]byte
	copy(all[:], data[:])
	copy(all[len(data):], p.mark[:])
	resp, err := p.report(all)
	if err != nil {
		return nil, nil, err
	}
	r, err := snp.ParseReport(resp.Report)
	return resp, r, err
}

// findEndorsements returns those in the file if they are for the current firmware, else the host's,
// else a server's.
func (p *amdProvider) findEndorsements(r *snp.Report, table []byte) ([]byte, error) {
	text, err := p.o.readBase64File("attestation.snp_endorsements_file", p.o.EndorsementsFile)
	if err != nil {
		return nil, err
	}
	if text != nil {
		e, err := snp.ParseEndorsements(text)
		switch {
		case err != nil:
			return nil, fmt.Errorf("attestation.snp_endorsements_file: %w", err)
		case e.TCB == "" || e.TCB == r.TCB.String():
			return e.PEM(), nil
		}
		p.o.Log.Warn("attestation.snp_endorsements_file is for another firmware: asking the servers", "file", e.TCB, "processor", r.TCB)
	}
	if e := p.hostEndorsements(r, table); e != nil {
		return e.PEM(), nil
	}
	e, err := p.o.Fetch.SNPEndorsements(p.ctx, r, p.o.Servers)
	if err != nil {
		return nil, err
	}
	return e.PEM(), nil
}

// hostEndorsements returns the certificates that the host gave with a report, nil if they do not
// belong to it.
func (p *amdProvider) hostEndorsements(r *snp.Report, table []byte) *snp.Endorsements {
	if len(table) == 0 {
		return nil
	}
	e, err := snp.ParseTable(table)
	if err == nil {
		err = e.Endorses(r, p.o.Fetch.Now())
	}
	if err != nil {
		p.o.Log.Info("the host's certificates of this processor cannot be used: asking the servers",
			"err", err)
		return nil
	}
	return e
}

func (o *Options) openSNP(ctx context.Context, report reportFunc) (*Platform, error) {
	provider := &amdProvider{ctx: ctx, o: o, report: report}
	resp, r, err := provider.requestReport(attest.ReportData{})
	if err != nil {
		return nil, err
	}
	firmwareOnly, err := o.checkFirmwareOnly(resp.Report, r)
	if err != nil {
		return nil, err
	}
	if provider.uvm, err = o.readBase64File("attestation.snp_uvm_endorsements_file",
		o.UVMFile); err != nil {
		return nil, err
	}
	if provider.policy, err = o.readSecurityPolicy(hex.EncodeToString(r.HostData[:])); err != nil {
		return nil, err
	}
	if firmwareOnly { // every other program on this processor would get the same keys
		provider.mark = firmware.Mark()
		return &Platform{Kind: SNP, Provider: provider}, nil
	}
	return &Platform{Kind: SNP, Provider: provider, Sealer: o.snpSealer(r, provider.uvm != nil)},
		nil
}

// snpSealer returns nil when others can read the machine's memory, and when keys do not depend on
// the code that really runs. On Azure's container instances the measurement is that of Microsoft's
// machine. Which containers run in it follows from the host data, which the processor does not mix
// into keys: any other container there could open the boxes.
func (o *Options) snpSealer(r *snp.Report, endorsed bool) *attest.KeySealer {
	if r.Policy.Debug || r.Policy.Migration {
		o.Log.Warn("the policy that this machine was started with lets others read or copy its memory: services refuse it, and it seals nothing")
		return nil
	}
	if endorsed || r.HostData != [32]byte{} {
		o.Log.Info("this platform seals nothing: the measurement of this machine does not cover what runs in it")
		return nil
	}
	d, err := o.Devices.Guest()
	if err != nil {
		o.Log.Info("this platform seals nothing: "+device.Path+" cannot be opened", "err", err)
		return nil
	}
	_ = d.Close() // nothing was requested
	return attest.NewSealer(&device.Keys{
		Open: o.Devices.Guest, TCB: binary.LittleEndian.Uint64(r.TCB[:]), Level: r.VMPL,
	}, o.Random)
}

// maxFile bounds the files that Azure gives a container group.
const maxFile = 1 << 20

// readBase64File reads one of them; nil when none is named. Azure encodes them in base64.
func (o *Options) readBase64File(what, name string) ([]byte, error) {
	if name == "" {
		return nil, nil
	}
	path := os.Expand(name, o.Getenv)
	text, err := textfile.ReadBounded(path, maxFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: name a file that this node can read", what, err)
	}
	decoded, err := base64.StdEncoding.DecodeString(string(bytes.TrimSpace(text)))
	if err != nil || len(decoded) == 0 {
		return nil, fmt.Errorf("%s: %s does not hold base64", what, path)
	}
	return decoded, nil
}
