package attest

import (
	"bytes"
	"crypto/x509"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/snp"
	"concordat/node/tools/cli/cmdutil"
)

// verifyAzure verifies the evidence that a node shows, or the paravisor's report with the parts of
// a quote among the files.
func verifyAzure(p *checkPolicy, evidence []byte, files [][]byte) (*attest.Claims, error) {
	e := &attest.Evidence{Format: attest.FormatAzureSNP, Quote: evidence}
	var quoteParts [][]byte
	for _, b := range files {
		if _, err := snp.ParseEndorsements(b); err == nil {
			e.Endorsements = b
		} else if list, err := x509.ParseRevocationList(b); err == nil {
			p.CRLs = append(p.CRLs, list)
		} else {
			quoteParts = append(quoteParts, b)
		}
	}
	if azure.IsParavisorReport(evidence) {
		paravisor, err := azure.ParseParavisor(evidence)
		if err != nil {
			return nil, cmdutil.Usagef("--evidence: %w", err)
		}
		quote, ok := assembleQuote(quoteParts)
		if !ok {
			return nil, cmdutil.Usagef("--collateral: the paravisor's report needs the TPM's quote (TPMS_ATTEST), its signature (TPMT_SIGNATURE) and the registers' values, each in a file")
		}
		e.Quote = (&azure.Chain{Paravisor: *paravisor, Quote: quote}).Encode()
	} else if len(quoteParts) > 0 {
		return nil, cmdutil.Usagef("--collateral: a node's evidence needs only certificates, or a list of revoked ones")
	}
	if e.Endorsements == nil {
		return nil, errNoAMDCertificates()
	}
	return verifyEvidence(p, e)
}

// assembleQuote tells the three files of a quote apart. Only the values are a multiple of 256 bytes
// long: there are 16 or 24 of them.
func assembleQuote(files [][]byte) (q azure.Quote, ok bool) {
	for _, b := range files {
		switch {
		case len(b)%256 == 0:
			q.PCRs = b
		case bytes.HasPrefix(b, []byte("\xffTCG")):
			q.Message = b
		default:
			q.Signature = b
		}
	}
	return q, len(files) == 3 && q.PCRs != nil && q.Message != nil && q.Signature != nil
}
