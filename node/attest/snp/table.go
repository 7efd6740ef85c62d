package snp

import (
	"errors"
	"fmt"
	"time"

	"github.com/google/go-sev-guest/abi"

	"concordat/ledger/keys"
)

// maxTable bounds the table of certificates that a host gives its guests, in bytes; three
// certificates take 4 KiB.
const maxTable = 64 << 10

// ParseTable reads that table (Guest-Host Communication Block, 4.1.8.1).
func ParseTable(b []byte) (*Endorsements, error) {
	if len(b) > maxTable {
		return nil, fmt.Errorf("SEV-SNP: the host's table of certificates has %d bytes, at most %d",
			len(b), maxTable)
	}
	entries, err := abi.ParseSnpCertTableHeader(b)
	if err != nil {
		return nil, errors.New("SEV-SNP: the host's table of certificates is malformed")
	}
	found := map[string][]byte{}
	for _, e := range entries {
		end := uint64(e.Offset) + uint64(e.Length)
		if end > uint64(len(b)) {
			return nil, errors.New("SEV-SNP: the host's table of certificates is malformed")
		}
		found[e.GUID.String()] = b[e.Offset:end]
	}
	out := &Endorsements{}
	if out.Leaf, err = keys.ParseUntrustedCert(found[abi.VcekGUID]); err == nil {
		out.Intermediate, err = keys.ParseUntrustedCert(found[abi.AskGUID])
	}
	if err == nil {
		out.Root, err = keys.ParseUntrustedCert(found[abi.ArkGUID])
	}
	if err != nil {
		return nil, errors.New("SEV-SNP: the host's table lacks a usable certificate: the processor's (VCEK), the product's (ASK), or AMD's root (ARK)")
	}
	return out, nil
}

// Endorses checks that these are the certificates above a report. Whether their root is AMD's
// is checked when the evidence is verified.
func (e *Endorsements) Endorses(r *Report, now time.Time) error {
	if err := e.verifyChain(r.Product, Roots{r.Product: {e.Root}}, now); err != nil {
		return err
	}
	return e.verifyReport(r)
}
