package action

import (
	"encoding/json"

	"concordat/ledger/answer"
	"concordat/ledger/base/jsondoc"
)

// describeAppDigest returns a further sentence with the digest by which proofs will name a bundle.
func describeAppDigest(bundle map[string]any) string {
	text, _ := json.Marshal(bundle) // it was JSON
	doc, err := jsondoc.Parse(text)
	if err != nil || bundle == nil {
		return ""
	}
	return " Its digest is " + answer.BundleDigest(doc) + "."
}
