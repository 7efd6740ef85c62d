package dcap

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
)

// QEIdentity describes Intel's quoting enclave.
type QEIdentity struct {
	Window
	ID             string     `json:"id"`
	Version        int        `json:"version"`
	MiscSelect     string     `json:"miscselect"`
	MiscSelectMask string     `json:"miscselectMask"`
	Attributes     string     `json:"attributes"`
	AttributesMask string     `json:"attributesMask"`
	MRSigner       string     `json:"mrsigner"`
	ProductID      uint16     `json:"isvprodid"`
	Levels         []svnLevel `json:"tcbLevels"`
}

// quotingEnclaveIDs has the name of the quoting enclave for each kind of quote.
var quotingEnclaveIDs = map[TEE]string{SGX: "QE", TDX: "TD_QE"}

// ParseQEIdentity reads the identity of the quoting enclave for one kind of quote.
func ParseQEIdentity(text []byte, signer *ecdsa.PublicKey, tee TEE) (*QEIdentity, error) {
	i := &QEIdentity{}
	if err := verifyDocument(text, "enclaveIdentity", signer, i); err != nil {
		return nil, err
	}
	if i.Version != 2 || i.ID != quotingEnclaveIDs[tee] {
		return nil, fmt.Errorf("%w: it identifies %.16q (version %d), not the quoting enclave of %s", ErrDocument, i.ID, i.Version, tee)
	}
	return i, nil
}

// Evaluate returns the level of a quoting enclave. An enclave that is not Intel's is an error.
func (i *QEIdentity) Evaluate(qe *Enclave) (Level, error) {
	var signer [32]byte
	if !equalUnderMask(qe.MiscSelect[:], i.MiscSelect, i.MiscSelectMask) ||
		!equalUnderMask(qe.Attributes[:], i.Attributes, i.AttributesMask) ||
		!decodeHexInto(signer[:], i.MRSigner) || signer != qe.MRSigner ||
		i.ProductID != qe.ProductID {
		return Level{},
			errors.New("the quote was made by another enclave than Intel's quoting enclave")
	}
	l, found := findSVNLevel(i.Levels, qe.SVN)
	if !found {
		return Level{}, errors.New("the quoting enclave is older than any that Intel knows")
	}
	return l, nil
}
