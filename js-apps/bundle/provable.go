package bundle

import (
	"encoding/json"
	"errors"

	"concordat/ledger/answer"
	"concordat/ledger/base/jsondoc"
)

// ParseProvable reads the property provable of an endpoint with this respond_after and mode. CCF
// ignores it.
func ParseProvable(raw, respondAfter json.RawMessage, mode string) (bool, error) {
	if len(raw) == 0 {
		return false, nil
	}
	provable, ok := decodeAs[bool](raw)
	switch after, _ := decodeString(respondAfter); {
	case !ok:
		return false, errors.New("provable must be true or false")
	case *provable && mode == "historical":
		return false, errors.New("provable is for endpoints of mode readwrite or readonly: a historical one has the receipt of its transaction")
	case *provable && after == afterReceipt:
		return false, errors.New("respond_after commit+receipt would change the response that provable proves: use commit")
	}
	return *provable, nil
}

// Digest returns what names the application in proofs and pins, once its Proposal is accepted.
func (b *Bundle) Digest() (string, error) {
	text, err := b.JSON()
	if err != nil {
		return "", err
	}
	doc, err := jsondoc.Parse(text)
	if err != nil {
		return "", err
	}
	return answer.BundleDigest(doc), nil
}
