package proof

import (
	"slices"
	"unicode/utf8"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
)

// IsBareReceipt reports whether a file is a receipt and nothing else, as docs/spec/clients.md
// defines that. It verifies nothing.
func IsBareReceipt(file []byte) bool { return isReceiptWith(file) }

// IsCosignedReceipt is IsBareReceipt for verifiers that check co-signatures.
func IsCosignedReceipt(file []byte) bool { return isReceiptWith(file, "cosignatures") }

// isReceiptWith is IsBareReceipt, but allows more members.
func isReceiptWith(file []byte, more ...string) bool {
	text, _ := textfile.Decode(file) // without a text there is no JSON
	doc, err := jsondoc.Parse(text)
	if err != nil || !utf8.Valid(file) { // UTF-16 is not bare
		return isBareCOSE(file)
	}
	for _, step := range doc.Get("proof").Items() {
		if !hasOnly(step, "left", "right") {
			return false
		}
	}
	if text, ok := doc.Get("ca_endorsement").Str(); ok {
		_, err = keys.ParseCertPEM([]byte(text))
	}
	leaf := doc.Get("leaf_components")
	return err == nil && hasOnly(leaf, "claims_digest", "commit_evidence", "write_set_digest") &&
		hasOnly(doc, append(more, "ca_endorsement", "cert", "is_signature_transaction",
			"leaf_components", "node_id", "proof", "service_endorsements", "signature")...)
}

func hasOnly(object jsondoc.Value, names ...string) bool {
	for _, m := range object.Members() {
		if !slices.Contains(names, m.Name) {
			return false
		}
	}
	return object.Kind() == jsondoc.Object
}
