package cose

import (
	"crypto/x509"

	"concordat/ledger/keys"
)

// AddSignerChain puts certificates into the unprotected header of a receipt that BuildReceipt made,
// if the key of the first signed the receipt. The signed kid binds them to the signature.
func AddSignerChain(receipt []byte, chain []*x509.Certificate) ([]byte, error) {
	s, err := splitSign1(receipt)
	if err != nil || string(findKid(s.Protected)) != keys.CertKeyID(chain[0]) {
		return receipt, err
	}
	header := NewCBORReader(s.Unprotected)
	if header.ExpectHead(MajorMap, 1); header.failed {
		return nil, ErrMalformed
	}
	u := AppendInt(AppendHead(nil, MajorMap, 2), labelX5Chain)
	if len(chain) > 1 {
		u = AppendHead(u, MajorArray, uint64(len(chain)))
	}
	for _, cert := range chain {
		u = AppendBytes(u, cert.Raw)
	}
	s.Unprotected = append(u, header.b...)
	return s.Marshal(), nil
}

// findKid returns the kid of an encoded header, nil if it has none. It decodes no other value.
func findKid(header []byte) []byte {
	c := NewCBORReader(header)
	for n := c.ExpectMajor(MajorMap); n > 0 && !c.failed; n-- {
		major, label := NewCBORReader(c.readRawItem()).readHead()
		if major == MajorUint && label == uint64(labelKid) {
			return c.ReadByteString()
		}
		c.readRawItem()
	}
	return nil
}

// SignerChain returns the one or two certificates that AddSignerChain added, as DER, or nil. They
// are not verified.
func (r *Receipt) SignerChain() [][]byte {
	header, err := parseHeader(r.Message.Unprotected)
	if err != nil {
		return nil
	}
	if cert, ok := header.Bytes(labelX5Chain); ok {
		return [][]byte{cert}
	}
	c := NewCBORReader(header.Raw(labelX5Chain))
	c.ExpectHead(MajorArray, 2)
	chain := [][]byte{c.ReadByteString(), c.ReadByteString()}
	if !c.finishedCleanly() {
		return nil
	}
	return chain
}
