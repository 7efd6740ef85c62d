// tpm.go uses the paravisor's TPM from within the machine.

package azure

import (
	"errors"
	"fmt"
	"os"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"
)

// Device is the paravisor's TPM. TPM implements it, and tests have their own.
type Device interface {
	// ReadParavisor returns the report that the paravisor left in the TPM.
	ReadParavisor() (*Paravisor, error)
	// Quote returns a quote of PCR 0 to 15 with this data.
	Quote(data []byte) (*Quote, error)
	// ExtendPCR9 changes PCR 9 in all banks, until the machine restarts.
	ExtendPCR9(event []byte) error
	Close() error
}

// Path is Linux's path of the TPM.
const Path = "/dev/tpmrm0"

// Where the paravisor keeps its report, and the key that signs quotes.
const (
	ReportIndex    tpm2.TPMHandle = 0x01400001
	QuoteKeyHandle tpm2.TPMHandle = 0x81000003
)

// TPM implements Device with the commands of TPM 2.0.
type TPM struct{ conn transport.TPMCloser }

// NewTPM returns the TPM at the end of a connection, which Close closes.
func NewTPM(conn transport.TPMCloser) *TPM { return &TPM{conn} }

// OpenTPM opens the TPM of this machine.
func OpenTPM() (Device, error) {
	f, err := os.OpenFile(Path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return NewTPM(transport.FromReadWriteCloser(f)), nil
}

// Close implements Device.
func (t *TPM) Close() error { return t.conn.Close() }

// readSize is what one command reads of an index, in bytes. Every TPM has room for it.
const readSize = 512

// ReadParavisor implements Device.
func (t *TPM) ReadParavisor() (*Paravisor, error) {
	index, err := tpm2.NVReadPublic{NVIndex: ReportIndex}.Execute(t.conn)
	if errors.Is(err, tpm2.TPMRCHandle) {
		return nil, errors.New("the TPM has no report of a paravisor: this is not a confidential machine of Azure")
	}
	var public *tpm2.TPMSNVPublic
	if err == nil {
		public, err = index.NVPublic.Contents()
	}
	if err != nil {
		return nil, fmt.Errorf("finding the paravisor's report in the TPM: %w", err)
	}
	var content []byte
	for at, size := 0, int(public.DataSize); at < size; at += readSize {
		part, err := tpm2.NVRead{
			AuthHandle: tpm2.TPMRHOwner,
			NVIndex:    tpm2.NamedHandle{Handle: ReportIndex, Name: index.NVName},
			Offset:     uint16(at), Size: uint16(min(readSize, size-at)),
		}.Execute(t.conn)
		if err != nil {
			return nil, fmt.Errorf("reading the paravisor's report from the TPM: %w", err)
		}
		content = append(content, part.Data.Buffer...)
	}
	return ParseParavisor(content)
}

// maxQuoteAttempts bounds the quotes of a machine whose kernel extends a register meanwhile.
const maxQuoteAttempts = 5

// Quote implements Device.
func (t *TPM) Quote(data []byte) (*Quote, error) {
	for attempt := 1; ; attempt++ {
		q, err := t.quoteOnce(data)
		if err == nil {
			return q, nil
		}
		if !errors.Is(err, errOtherValues) || attempt == maxQuoteAttempts {
			return nil, fmt.Errorf("a quote of the TPM: %w", err)
		}
	}
}

// pcrsPerRead is the most registers that a TPM returns at once.
const pcrsPerRead = 8

func (t *TPM) quoteOnce(data []byte) (*Quote, error) {
	key, err := tpm2.ReadPublic{ObjectHandle: QuoteKeyHandle}.Execute(t.conn)
	if err != nil {
		return nil, fmt.Errorf("its key %#x: %w", uint32(QuoteKeyHandle), err)
	}
	signed, err := tpm2.Quote{
		SignHandle:     tpm2.NamedHandle{Handle: QuoteKeyHandle, Name: key.Name},
		QualifyingData: tpm2.TPM2BData{Buffer: data}, PCRSelect: selectPCRs(0, staticPCRs),
	}.Execute(t.conn)
	if err != nil {
		return nil, err
	}
	q := &Quote{Message: signed.Quoted.Bytes(), Signature: tpm2.Marshal(signed.Signature)}
	for first := 0; first < staticPCRs; first += pcrsPerRead {
		read, err := tpm2.PCRRead{PCRSelectionIn: selectPCRs(first, first+pcrsPerRead)}.
			Execute(t.conn)
		if err != nil {
			return nil, err
		}
		for _, value := range read.PCRValues.Digests {
			q.PCRs = append(q.PCRs, value.Buffer...)
		}
	}
	_, err = q.checkMessage()
	return q, err
}

// ExtendPCR9 implements Device. An event extends every bank; an extension only those that it names.
func (t *TPM) ExtendPCR9(event []byte) error {
	_, err := tpm2.PCREvent{
		PCRHandle: tpm2.AuthHandle{Handle: pcrKernel, Auth: tpm2.PasswordAuth(nil)},
		EventData: tpm2.TPM2BEvent{Buffer: event},
	}.Execute(t.conn)
	if err != nil {
		return fmt.Errorf("extending PCR 9: %w", err)
	}
	return nil
}
