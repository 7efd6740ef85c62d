package protocol

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"concordat/js-apps/onnx"
	"concordat/ledger"
	"concordat/tests/fixture"
)

// The example's digests were made from the words of the page, by a program in another language.
func TestTheExampleOfTheSpecification(t *testing.T) {
	page := fixture.File(t, filepath.Join(fixture.Root(t), "docs", "spec", "inference.md"))
	_, text, _ := strings.Cut(string(page), "```json\n")
	text, _, _ = strings.Cut(text, "```")
	var example struct {
		Request, Answer json.RawMessage
		Claims          string
		Digest          string `json:"claims_digest"`
		Evidence        string `json:"commit_evidence"`
		Stamp           string
	}
	fixture.Decode(t, []byte(text), &example)
	r := fixture.Must(ParseRequest(example.Request, ""))(t)
	a := fixture.Must(ParseAnswer(example.Answer, ""))(t)
	made := NewClaims(fmt.Sprintf("%x", sha256.Sum256(nil)), r.Inputs.Digest(), a.Outputs.Digest(),
		Salt{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15})
	made.Executor = onnx.Version1
	claims := made.String()
	fixture.Equal(t, claims, example.Claims)
	digest := ledger.Digest(sha256.Sum256([]byte(claims)))
	fixture.Equal(t, digest.Hex(), example.Digest)
	fixture.Equal(t, ledger.Stamp(digest, ledger.CommitEvidenceDigest(example.Evidence)).Hex(),
		example.Stamp)
}
