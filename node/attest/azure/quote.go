// quote.go verifies the TPM's word on its registers (TPM 2.0 Library, part 2, section 10.12).

package azure

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/google/go-tpm/tpm2"
)

// Quote is a TPM's signed statement about its first registers of the SHA-256 bank.
type Quote struct {
	Message   []byte // TPMS_ATTEST
	Signature []byte // TPMT_SIGNATURE
	PCRs      []byte // the values, from PCR 0 on
}

// The registers that say what runs.
const (
	pcrDrivers = 2 // what the firmware loaded from cards
	pcrBoot    = 4 // the programs that it started
	pcrKernel  = 9 // the kernel's command line and initramfs
)

// Nodes quote the registers that only a restart resets. Other programs quote all.
const (
	staticPCRs = 16
	allPCRs    = 24
)

// maxQuoteData is the size of report data, in bytes.
const maxQuoteData = 64

// PCR returns the value of a register, or zeros if the quote lacks it.
func (q *Quote) PCR(i int) (value [sha256.Size]byte) {
	if len(q.PCRs) >= (i+1)*sha256.Size {
		copy(value[:], q.PCRs[i*sha256.Size:])
	}
	return value
}

// HostData returns what members list for the image that the registers name.
func (q *Quote) HostData() string {
	return HostData(q.PCR(pcrDrivers), q.PCR(pcrBoot), q.PCR(pcrKernel))
}

// Verify checks that the key signed a quote of these registers, and returns the quote's data.
func (q *Quote) Verify(key *rsa.PublicKey) (data []byte, err error) {
	digest := sha256.Sum256(q.Message)
	signature, ok := parseSignature(q.Signature)
	if !ok || rsa.VerifyPKCS1v15(key, crypto.SHA256, digest[:], signature) != nil {
		return nil, errors.New("the TPM's key did not sign the quote")
	}
	return q.checkMessage()
}

// parseSignature reads a signature of RSASSA with SHA-256, without anything behind it.
func parseSignature(b []byte) ([]byte, bool) {
	s, err := tpm2.Unmarshal[tpm2.TPMTSignature](b)
	if err != nil {
		return nil, false
	}
	inner, err := s.Signature.RSASSA()
	if err != nil || inner.Hash != tpm2.TPMAlgSHA256 || !bytes.Equal(tpm2.Marshal(s), b) {
		return nil, false
	}
	return inner.Sig.Buffer, true
}

var errOtherValues = errors.New("the registers do not have the values that the TPM quoted")

// checkMessage compares the message with the registers, and returns its data.
func (q *Quote) checkMessage() ([]byte, error) {
	if n := len(q.PCRs); n != staticPCRs*sha256.Size && n != allPCRs*sha256.Size {
		return nil, fmt.Errorf("a quote needs the values of %d or %d registers, not %d bytes",
			staticPCRs, allPCRs, n)
	}
	m, err := tpm2.Unmarshal[tpm2.TPMSAttest](q.Message)
	// The key signs anybody's bytes, unless they begin with this mark. Unmarshal does not check it.
	if err != nil || m.Magic != tpm2.TPMGeneratedValue {
		return nil, errors.New("the signed message is not one that the TPM made")
	}
	info, err := m.Attested.Quote()
	if err != nil {
		return nil, errors.New("the TPM's message is not a quote")
	}
	// The digest alone would also fit other registers, which the guest can set to these values.
	want := selectPCRs(0, len(q.PCRs)/sha256.Size)
	if !bytes.Equal(tpm2.Marshal(info.PCRSelect), tpm2.Marshal(want)) {
		return nil, errors.New("the quote is about other registers")
	}
	if digest := sha256.Sum256(q.PCRs); !bytes.Equal(digest[:], info.PCRDigest.Buffer) {
		return nil, errOtherValues
	}
	if len(m.ExtraData.Buffer) > maxQuoteData {
		return nil, fmt.Errorf("the quote's data has more than %d bytes", maxQuoteData)
	}
	return m.ExtraData.Buffer, nil
}

// selectPCRs names the registers from first up to end, which is not included.
func selectPCRs(first, end int) tpm2.TPMLPCRSelection {
	bits := make([]byte, allPCRs/8)
	for i := first; i < end; i++ {
		bits[i/8] |= 1 << (i % 8)
	}
	return tpm2.TPMLPCRSelection{
		PCRSelections: []tpm2.TPMSPCRSelection{{Hash: tpm2.TPMAlgSHA256, PCRSelect: bits}},
	}
}
