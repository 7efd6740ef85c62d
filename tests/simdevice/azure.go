// azure.go simulates a confidential virtual machine of Azure: a paravisor on the processor, and its
// TPM.

package simdevice

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing/fstest"

	"github.com/google/go-tpm/tpm2"

	"concordat/ledger/firmware"
	"concordat/node/attest/azure"
	"concordat/node/attest/device"
	"concordat/node/attest/platform"
)

// Azure is a machine whose firmware measured an image. It implements azure.Device.
type Azure struct {
	*Machine
	Key  *rsa.PrivateKey // signs quotes
	PCRs [16][sha256.Size]byte
}

// quoteKey is that of all machines of a process, because making one takes time.
var quoteKey = sync.OnceValues(func() (*rsa.PrivateKey, error) {
	return rsa.GenerateKey(rand.Reader, 2048)
})

// StartAzure starts an image under a paravisor that has Microsoft's ID key.
func StartAzure(image string) (*Azure, error) {
	m, err := Start("paravisor")
	if err != nil {
		return nil, err
	}
	if _, err := hex.Decode(m.IDKeyDigest[:], []byte(firmware.AzureIDKey)); err != nil {
		return nil, err
	}
	m.FamilyID, m.GuestSVN = [16]byte{0x02, 0x21, 0x20}, azure.MinVersion
	a := &Azure{Machine: m}
	a.PCRs[2], a.PCRs[4] = azure.EmptyPCR2(), sha256.Sum256([]byte(image))
	a.PCRs[9] = sha256.Sum256([]byte("initramfs of " + image))
	a.Key, err = quoteKey()
	return a, err
}

// HostData returns what members list for the machine's image.
func (a *Azure) HostData() string { return azure.HostData(a.PCRs[2], a.PCRs[4], a.PCRs[9]) }

// Devices returns a node's access to the machine: a TPM, and a hypervisor that tells of SEV-SNP.
func (a *Azure) Devices() *platform.Devices {
	d := a.Machine.Devices()
	d.TSM = func() (device.Files, error) { return nil, os.ErrNotExist }
	d.Guest = func() (device.Processor, error) { return nil, os.ErrNotExist }
	d.TPM = func() (azure.Device, error) {
		a.traceUse("open")
		return a, nil
	}
	d.Root = fstest.MapFS{"proc/cpuinfo": {Data: []byte("flags : hypervisor\n")}}
	d.CPUID = func(leaf uint32) (eax, ebx, ecx, edx uint32) {
		r := map[uint32][4]uint32{
			0x40000000: {0x4000000c, 0x7263694d, 0x666f736f, 0x76482074}, // "Microsoft Hv"
			0x40000003: {1: 1 << 22}, 0x4000000c: {1: 0xba2},
		}[leaf]
		return r[0], r[1], r[2], r[3]
	}
	return d
}

// ParavisorReport returns the content of the TPM's index, for a TPM with this key.
func (a *Azure) ParavisorReport(key *rsa.PublicKey) ([]byte, error) {
	claims := fmt.Appendf(nil, `{"keys":[{"kid":"HCLAkPub","kty":"RSA","e":"AQAB","n":%q}]}`,
		base64.RawURLEncoding.EncodeToString(key.N.Bytes()))
	var data [64]byte
	*(*[sha256.Size]byte)(data[:]) = sha256.Sum256(claims)
	report, err := a.Processor.Report(data)
	out := slices.Concat([]byte("HCLA"), make([]byte, 28), report)
	for _, word := range []int{len(claims) + 20, 1, 2, 1, len(claims)} {
		out = binary.LittleEndian.AppendUint32(out, uint32(word))
	}
	return append(out, claims...), err
}

// ReadParavisor implements azure.Device.
func (a *Azure) ReadParavisor() (*azure.Paravisor, error) {
	report, err := a.ParavisorReport(&a.Key.PublicKey)
	if err != nil {
		return nil, err
	}
	return azure.ParseParavisor(report)
}

// Quote implements azure.Device.
func (a *Azure) Quote(data []byte) (*azure.Quote, error) {
	a.traceUse("quote")
	return a.QuoteWith(data, func(*tpm2.TPMSAttest) {})
}

// QuoteWith signs a quote after a change to its message.
func (a *Azure) QuoteWith(data []byte, change func(*tpm2.TPMSAttest)) (*azure.Quote, error) {
	q := &azure.Quote{}
	for _, value := range a.PCRs {
		q.PCRs = append(q.PCRs, value[:]...)
	}
	digest := sha256.Sum256(q.PCRs)
	message := tpm2.TPMSAttest{
		Magic: tpm2.TPMGeneratedValue, Type: tpm2.TPMSTAttestQuote,
		ExtraData: tpm2.TPM2BData{Buffer: data},
		Attested: tpm2.NewTPMUAttest(tpm2.TPMSTAttestQuote, &tpm2.TPMSQuoteInfo{
			PCRSelect: tpm2.TPMLPCRSelection{PCRSelections: []tpm2.TPMSPCRSelection{
				{Hash: tpm2.TPMAlgSHA256, PCRSelect: []byte{0xff, 0xff, 0}},
			}},
			PCRDigest: tpm2.TPM2BDigest{Buffer: digest[:]},
		}),
	}
	change(&message)
	q.Message = tpm2.Marshal(message)
	signed := sha256.Sum256(q.Message)
	signature, err := rsa.SignPKCS1v15(nil, a.Key, crypto.SHA256, signed[:])
	q.Signature = tpm2.Marshal(tpm2.TPMTSignature{
		SigAlg: tpm2.TPMAlgRSASSA,
		Signature: tpm2.NewTPMUSignature(tpm2.TPMAlgRSASSA, &tpm2.TPMSSignatureRSA{
			Hash: tpm2.TPMAlgSHA256, Sig: tpm2.TPM2BPublicKeyRSA{Buffer: signature},
		}),
	})
	return q, err
}

// ExtendPCR9 implements azure.Device.
func (a *Azure) ExtendPCR9(event []byte) error {
	a.traceUse("extend")
	digest := sha256.Sum256(event)
	a.PCRs[9] = sha256.Sum256(slices.Concat(a.PCRs[9][:], digest[:]))
	return nil
}
