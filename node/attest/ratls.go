package attest

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"encoding/pem"
	"fmt"

	"concordat/ledger/cose"
)

// Evidence also goes into certificates in forms that other clients verify during the TLS handshake,
// without knowing anything of this project:
//
//   - "interoperable RA-TLS" of the Confidential Computing Consortium (Gramine, librats):
//     extension 2.23.133.5.4.9, a tagged CBOR array of the quote and of claims, whose
//     digest is the quote's report data; the claims have the digest of the key.
//   - Open Enclave's and EGo's: extension 1.3.6.1.4.1.311.105.1, a quote after Open
//     Enclave's header, whose report data is the digest of the key as Open Enclave hashes
//     it: PEM with the zero of a C string. EGo's clients accept that beside their own form.
//
// They are in the self-signed certificate that a node shows on interfaces with the authority Node.
// The certificate on channels between nodes uses the first extension number too, with other content
// (MarshalExtension). Neither form has collateral: the client gets that from its usual source.
var (
	oidInterop     = asn1.ObjectIdentifier{2, 23, 133, 5, 4, 9}
	oidOpenEnclave = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 105, 1}
)

// interopTags identify kinds of evidence. The one for Intel's quotes is registered with IANA. The
// one for SEV-SNP reports is that of librats.
var interopTags = map[Format]uint64{FormatSGX: 60000, FormatTDX: 60000, FormatSNP: 0x1a7504}

// sha256ID is SHA-256 in IANA's registry of named information hash algorithms.
const sha256ID = 1

// ClientExtensions returns both forms for the certificate of a key (SPKI DER). own is the evidence
// that the node already has for that key. Virtual evidence has no such form: it proves nothing.
func ClientExtensions(p Provider, own *Evidence, spki []byte) ([]pkix.Extension, error) {
	tag, ok := interopTags[own.Format]
	if !ok {
		return nil, nil
	}
	claims := interopClaims(spki)
	e, err := p.Attest(sha256.Sum256(claims))
	if err != nil {
		return nil, fmt.Errorf("evidence for clients of other makes: %w", err)
	}
	value := cose.AppendHead(cose.AppendHead(nil, cose.MajorTag, tag), cose.MajorArray, 2)
	value = cose.AppendBytes(cose.AppendBytes(value, stripOEHeader(e.Quote)), claims)
	list := []pkix.Extension{{Id: oidInterop, Value: value}}
	if own.Format == FormatSGX {
		if e, err = p.Attest(openEnclaveReportData(spki)); err != nil {
			return nil, fmt.Errorf("evidence for clients of Open Enclave: %w", err)
		}
		list = append(list, pkix.Extension{Id: oidOpenEnclave, Value: addOEHeader(e.Quote)})
	}
	return list, nil
}

// openEnclaveReportData returns the report data that Open Enclave's clients expect for a key.
func openEnclaveReportData(spki []byte) ReportData {
	return sha256.Sum256(append(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: spki}), 0))
}

// interopClaims returns the claims whose digest is the report data. The digest of the key is
// wrapped twice: a byte string that holds an array.
func interopClaims(spki []byte) []byte {
	const name = "pubkey-hash"
	digest := sha256.Sum256(spki)
	entry := cose.AppendHead(nil, cose.MajorArray, 2)
	entry = cose.AppendBytes(cose.AppendHead(entry, cose.MajorUint, sha256ID), digest[:])
	out := cose.AppendText(cose.AppendHead(nil, cose.MajorMap, 1), name)
	return cose.AppendBytes(out, entry)
}

// Open Enclave's header of a remote report: version 1, type 2, size of the quote.
const oeHeaderSize = 16

func oeHeader(quote []byte) []byte {
	h := binary.LittleEndian.AppendUint32(nil, 1)
	h = binary.LittleEndian.AppendUint32(h, 2)
	return binary.LittleEndian.AppendUint64(h, uint64(len(quote)))
}

// stripOEHeader removes Open Enclave's header, and addOEHeader adds it, if necessary.
func stripOEHeader(quote []byte) []byte {
	if len(quote) > oeHeaderSize && bytes.Equal(quote[:oeHeaderSize],
		oeHeader(quote[oeHeaderSize:])) {
		return quote[oeHeaderSize:]
	}
	return quote
}

func addOEHeader(quote []byte) []byte {
	q := stripOEHeader(quote)
	return append(oeHeader(q), q...)
}
