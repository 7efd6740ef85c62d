// swtpm.go prepares an emulated TPM as Azure's paravisor prepares its own.

package simdevice

import (
	"crypto/rsa"
	"net"
	"slices"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"

	"concordat/node/attest/azure"
)

// DialTPM connects to the socket on which swtpm takes commands.
func DialTPM(socket string) (transport.TPMCloser, error) {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return nil, err
	}
	return transport.FromReadWriteCloser(conn), nil
}

// quoteKeyTemplate describes a key that signs only what the TPM made.
var quoteKeyTemplate = tpm2.TPMTPublic{
	Type: tpm2.TPMAlgRSA, NameAlg: tpm2.TPMAlgSHA256,
	ObjectAttributes: tpm2.TPMAObject{
		FixedTPM: true, FixedParent: true, SensitiveDataOrigin: true, UserWithAuth: true,
		NoDA: true, Restricted: true, SignEncrypt: true,
	},
	Parameters: tpm2.NewTPMUPublicParms(tpm2.TPMAlgRSA, &tpm2.TPMSRSAParms{
		KeyBits: 2048,
		Scheme: tpm2.TPMTRSAScheme{
			Scheme: tpm2.TPMAlgRSASSA,
			Details: tpm2.NewTPMUAsymScheme(tpm2.TPMAlgRSASSA,
				&tpm2.TPMSSigSchemeRSASSA{HashAlg: tpm2.TPMAlgSHA256}),
		},
	}),
}

// CreateQuoteKey makes the key that signs quotes, and stores it in the TPM.
func CreateQuoteKey(t transport.TPM) (*rsa.PublicKey, error) {
	key, err := tpm2.CreatePrimary{
		PrimaryHandle: tpm2.TPMRHEndorsement, InPublic: tpm2.New2B(quoteKeyTemplate),
	}.Execute(t)
	if err != nil {
		return nil, err
	}
	if _, err := (tpm2.EvictControl{
		Auth: tpm2.TPMRHOwner, PersistentHandle: azure.QuoteKeyHandle,
		ObjectHandle: tpm2.NamedHandle{Handle: key.ObjectHandle, Name: key.Name},
	}).Execute(t); err != nil {
		return nil, err
	}
	if _, err := (tpm2.FlushContext{FlushHandle: key.ObjectHandle}).Execute(t); err != nil {
		return nil, err
	}
	public, err := key.OutPublic.Contents()
	if err != nil {
		return nil, err
	}
	generic, err := tpm2.Pub(*public)
	result, _ := generic.(*rsa.PublicKey)
	return result, err
}

// StoreParavisorReport writes a report to its index.
func StoreParavisorReport(t transport.TPM, report []byte) error {
	if _, err := (tpm2.NVDefineSpace{
		AuthHandle: tpm2.TPMRHOwner,
		PublicInfo: tpm2.New2B(tpm2.TPMSNVPublic{
			NVIndex: azure.ReportIndex, NameAlg: tpm2.TPMAlgSHA256, DataSize: uint16(len(report)),
			Attributes: tpm2.TPMANV{OwnerWrite: true, OwnerRead: true, AuthRead: true, NoDA: true},
		}),
	}).Execute(t); err != nil {
		return err
	}
	at := 0
	for part := range slices.Chunk(report, 1024) {
		index, err := tpm2.NVReadPublic{NVIndex: azure.ReportIndex}.Execute(t)
		if err != nil {
			return err
		}
		if _, err := (tpm2.NVWrite{
			AuthHandle: tpm2.TPMRHOwner,
			NVIndex:    tpm2.NamedHandle{Handle: azure.ReportIndex, Name: index.NVName},
			Data:       tpm2.TPM2BMaxNVBuffer{Buffer: part}, Offset: uint16(at),
		}).Execute(t); err != nil {
			return err
		}
		at += len(part)
	}
	return nil
}
