package cose

import (
	"crypto/x509"

	"concordat/ledger/keys"
)

// AddSignerCert puts a certificate into the unprotected header of a receipt that BuildReceipt made,
// if its key signed the receipt. The signed kid binds it to the signature.
func AddSignerCert(receipt []byte, cert *x509.Certificate) ([]byte, error) {
	root, err := ParseRoot(receipt)
	if err != nil || root.Kid != keys.CertKeyID(cert) {
		return receipt, err
	}
	s := root.Message
	header := NewCBORReader(s.Unprotected)
	if header.ExpectHead(MajorMap, 1); header.failed {
		return nil, ErrMalformed
	}
	u := AppendBytes(AppendInt(AppendHead(nil, MajorMap, 2), labelX5Chain), cert.Raw)
	s.Unprotected = append(u, header.b...)
	return s.Marshal(), nil
}

// SignerCert returns the certificate that AddSignerCert added, as DER, or nil. It is not verified.
func (r *Receipt) SignerCert() []byte {
	header, err := parseHeader(r.Message.Unprotected)
	if err != nil {
		return nil
	}
	cert, _ := header.Bytes(labelX5Chain)
	return cert
}
