package scitt

import (
	"crypto/ecdsa"
	"maps"
	"slices"
	"strings"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// ProblemType is the media type of a Problem.
const ProblemType = "application/concise-problem-details+cbor"

// Labels of concise problem details.
const (
	labelTitle  int64 = -1
	labelDetail int64 = -2
)

// Problem is an error as concise problem details, RFC 9290. Clients match on its title.
type Problem struct{ Title, Detail string }

// Encode returns the problem as CBOR.
func (p Problem) Encode() []byte {
	b := cose.AppendHead(nil, cose.MajorMap, 2)
	b = appendText(cose.AppendInt(b, labelTitle), p.Title)
	return appendText(cose.AppendInt(b, labelDetail), p.Detail)
}

// ParseProblem reads concise problem details. ok is false if b is something else, or has no title.
func ParseProblem(b []byte) (p Problem, ok bool) {
	m, err := cose.ParseMap(b)
	if err != nil {
		return p, false
	}
	p.Detail, _ = m.Text(labelDetail)
	p.Title, ok = m.Text(labelTitle)
	return p, ok
}

// EncodeTexts returns a CBOR map of texts, such as the state of an operation.
func EncodeTexts(texts map[string]string) []byte {
	b := cose.AppendHead(nil, cose.MajorMap, uint64(len(texts)))
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		b = appendText(appendText(b, name), texts[name])
	}
	return b
}

// appendText writes a text that may quote a request. Decoders refuse one that is not UTF-8.
func appendText(dst []byte, text string) []byte {
	return cose.AppendText(dst, strings.ToValidUTF8(text, "\uFFFD"))
}

// EncodeKey returns a service's key as a COSE_Key. Its kid is that in receipts: the SHA-256 of the
// key's DER, in hex.
func EncodeKey(key *ecdsa.PublicKey) ([]byte, error) {
	der, err := keys.MarshalSPKI(key)
	if err != nil {
		return nil, err
	}
	return cose.AppendKey(nil, key, []byte(keys.NodeID(der)))
}

// EncodeKeySet returns the keys of a service as a COSE_KeySet.
func EncodeKeySet(list []*ecdsa.PublicKey) ([]byte, error) {
	set := cose.AppendHead(nil, cose.MajorArray, uint64(len(list)))
	for _, key := range list {
		b, err := EncodeKey(key)
		if err != nil {
			return nil, err
		}
		set = append(set, b...)
	}
	return set, nil
}
