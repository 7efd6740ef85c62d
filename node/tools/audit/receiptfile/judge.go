// judge.go compares all that a file has besides its receipt with what that receipt proves.

package receiptfile

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"concordat/js-apps/onnx/protocol"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
)

// Errors of Judge for a genuine receipt that proves too little.
var (
	ErrUnproven    = errors.New("its receipt is genuine, but does not prove the rest of the file")
	ErrUncommitted = errors.New("its receipt is genuine, but names no transaction, and so proves no commit")
)

// Demands say with how little the holder of a file is content.
type Demands struct {
	// HasClaims: the holder has named the claims, and relies on those and not on the file. The file
	// must still not show other claims.
	HasClaims                       bool
	AllowUnproven, AllowUncommitted bool
}

// Judge returns an error unless the verdict on the receipt proves a commit and all of the file, as
// far as the demands go. It returns the parts that are not proven, and counts the proven
// application claims in the verdict.
func (f *File) Judge(v *receipt.Verdict, d Demands) (unproven []string, err error) {
	if err := receipt.CheckEnvelope(f.envelope, v); err != nil {
		return nil, err
	}
	if err := f.response.checkTransaction(v.TxID); err != nil {
		return nil, err
	}
	showsOtherClaims := false
	for _, name := range f.listUnprovenMembers(v) {
		unproven = append(unproven, fmt.Sprintf("the member %+.40q", name))
		showsOtherClaims = showsOtherClaims || slices.Contains(claimsMembers, name)
	}
	unproven = append(unproven, f.listUnprovenInResponse(v)...)
	if more := len(unproven) - maxListed; more > 0 {
		unproven = append(unproven[:maxListed], fmt.Sprintf("%d more", more))
	}
	switch {
	case v.Proves != receipt.ProvesTransaction && !d.AllowUncommitted:
		return nil, ErrUncommitted
	case len(unproven) > 0 && !d.AllowUnproven && (!d.HasClaims || showsOtherClaims):
		return nil, fmt.Errorf("%w: %s", ErrUnproven, strings.Join(unproven, ", "))
	}
	return unproven, nil
}

// maxListed bounds the unproven parts that are named.
const maxListed = 8

// The members of a JSON receipt, as nodes, scripts and Azure name them.
var (
	receiptMembers = []string{
		"ca_endorsement", "cert", "cosignatures", "leaf", "leaf_components", "leafComponents",
		"node_id", "nodeId", "proof", "root_hex", "service_endorsements", "serviceEndorsements",
		"signature",
	}
	leafMembers = []string{
		"claims_digest", "claimsDigest", "commit_evidence", "commitEvidence", "write_set_digest",
		"writeSetDigest",
	}
	stepMembers = []string{"left", "right"}
)

// claimsMembers are those in which apps and models show what the claims are about.
var claimsMembers = []string{"claim", "claims", "claims_digest", "outputs"}

// listUnprovenMembers returns names in the JSON of the file.
func (f *File) listUnprovenMembers(v *receipt.Verdict) (names []string) {
	inner := f.envelope
	if f.isNested {
		inner = inner.Get("receipt")
		names = listOthers(inner, func(m jsondoc.Member) bool { return isOfReceipt(m, v) })
	}
	proven := f.newTextMatcher(v)
	isInference := !f.envelope.Get("outputs").IsNull() && f.isProvenInference(v, proven)
	names = append(names, listOthers(f.envelope, func(m jsondoc.Member) bool {
		text, isText := m.Value.Str()
		switch {
		case f.isNested && m.Name == "receipt", !f.isNested && isOfReceipt(m, v):
			return true
		case m.Name == "applicationClaims" || m.Name == "application_claims":
			return true // CheckEnvelope has compared them
		case m.Name == "outputs" || m.Name == "model_version":
			return isInference
		case m.Name == "state":
			return text == "Ready"
		case m.Name == "transactionId" || m.Name == "transaction_id":
			return text == v.TxID.String()
		}
		return isText && proven(text)
	})...)
	isOneOf := func(known []string) func(jsondoc.Member) bool {
		return func(m jsondoc.Member) bool { return slices.Contains(known, m.Name) }
	}
	for _, name := range []string{"leaf_components", "leafComponents"} {
		names = append(names, listOthers(inner.Get(name), isOneOf(leafMembers))...)
	}
	for _, step := range inner.Get("proof").Items() {
		names = append(names, listOthers(step, isOneOf(stepMembers))...)
	}
	return names
}

// isProvenInference reports whether the file is the answer of a model, whose outputs, model and
// transaction are those that the receipt proves.
func (f *File) isProvenInference(v *receipt.Verdict, isProven func(string) bool) bool {
	text := f.saved
	if !bytes.HasPrefix(text, []byte("{")) { // an editor has saved it, so it has no binary data
		text, _ = receipt.JSON(text)
	}
	a, err := protocol.ParseAnswer(text, protocol.JSONLength(text))
	if err != nil || !isProven(a.Claims) {
		return false
	}
	c, err := protocol.ParseClaims(a.Claims)
	return err == nil && c.Output == a.Outputs.Digest() && c.Model == a.Version &&
		a.Transaction == v.TxID.String()
}

// listOthers returns the members of an object that say something unknown.
func listOthers(object jsondoc.Value, isKnown func(jsondoc.Member) bool) (names []string) {
	for _, m := range object.Members() {
		if !m.Value.IsNull() && !isKnown(m) {
			names = append(names, m.Name)
		}
	}
	return names
}

func isOfReceipt(m jsondoc.Member, v *receipt.Verdict) bool {
	if m.Name == "is_signature_transaction" {
		isSignature := v.Proves == receipt.ProvesSignature
		return string(m.Value.Append(nil)) == strconv.FormatBool(isSignature)
	}
	return slices.Contains(receiptMembers, m.Name)
}

// newTextMatcher returns a test for the texts that a receipt proves: its claims, and their digest.
func (f *File) newTextMatcher(v *receipt.Verdict) func(text string) bool {
	var evidence ledger.Digest
	if r, err := receipt.ParseEither(f.Receipt); err == nil && r.Components != nil {
		evidence = ledger.CommitEvidenceDigest(r.Components.CommitEvidence)
	}
	return func(text string) bool {
		digest := sha256.Sum256([]byte(text))
		return text == v.Claims.Hex() || digest == v.Claims ||
			ledger.Stamp(digest, evidence) == v.Claims
	}
}

// transportHeaders begin the names of headers that say how a response travelled, and not what the
// app answered. No receipt covers them.
var transportHeaders = []string{
	"access-control-", "alt-svc", "cache-control", "connection", "content-length",
	"content-security-policy", "content-type", "date", "idempotent-replayed", "keep-alive",
	"referrer-policy", "server", "strict-transport-security", "transfer-encoding", "vary", "via",
	"x-concordat-", "x-content-type-options", "x-ms-",
}

func (h header) isOfTransport() bool {
	return slices.ContainsFunc(transportHeaders, func(name string) bool {
		return h.name == name || strings.HasSuffix(name, "-") && strings.HasPrefix(h.name, name)
	})
}

func (f *File) listUnprovenInResponse(v *receipt.Verdict) (parts []string) {
	r := f.response
	if r == nil {
		return nil
	}
	for i, h := range slices.Concat(r.skipped, r.headers) {
		if !h.isOfTransport() && (h.name != "location" || i >= len(r.skipped)) {
			parts = append(parts, fmt.Sprintf("the header %+.40q", h.name))
		}
	}
	isClaims := func(body []byte) bool { return sha256.Sum256(body) == v.Claims }
	if f.Proof == nil && r.hasBody() && !slices.ContainsFunc(r.bodies(), isClaims) {
		parts = append(parts, "the body")
	}
	return parts
}

func (r *response) hasBody() bool { return len(bytes.TrimSpace(r.body)) > 0 }

// bodies returns the body as it is saved, and without a line end that a shell may have added.
func (r *response) bodies() [][]byte {
	return [][]byte{
		r.body, bytes.TrimSuffix(r.body, []byte("\n")), bytes.TrimSuffix(r.body, []byte("\r\n")),
	}
}

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", receipt.ErrInvalid, fmt.Sprintf(format, args...))
}

// checkTransaction compares the header that names it, unless the receipt is the body: that of a
// historical read is about an earlier transaction than the response. r may be nil.
func (r *response) checkTransaction(id ledger.TxID) error {
	if r == nil || r.values(receiptHeader) == nil {
		return nil
	}
	for _, named := range r.values("x-ms-ccf-transaction-id") {
		if named != id.String() {
			return invalidf("it is about transaction %v, but the response names %.64q", id, named)
		}
	}
	return nil
}

// VerifyAnswer verifies Proof, which must be set, with a function that verifies its receipt. Of a
// saved response it compares status, type and body with the claims.
func (f *File) VerifyAnswer(verifyReceipt func([]byte, receipt.Options) (*receipt.Verdict, error),
	o receipt.Options) (*proof.Verdict, error) {
	if f.response == nil {
		return f.Proof.VerifyWith(verifyReceipt, o)
	}
	v, err := f.Proof.VerifyClaimsWith(verifyReceipt, o)
	if err == nil {
		f.Proof.Response, err = f.response.matchClaims(v.Answer)
	}
	if err != nil {
		return nil, err
	}
	return v, nil
}

// matchClaims returns the body that the node sent, or nil if only headers were saved.
func (r *response) matchClaims(c *answer.Claims) ([]byte, error) {
	status := strings.Fields(string(r.status))
	if len(status) > 0 && (len(status) < 2 || status[1] != strconv.Itoa(c.Status)) {
		return nil, invalidf("the status in the file is not %d, which was answered", c.Status)
	}
	for _, named := range r.values("content-type") {
		if named != c.Response.Type {
			return nil, invalidf("the content-type in the file is not the one that was answered")
		}
	}
	for _, body := range r.bodies() {
		if sha256.Sum256(body) == c.Response.Digest {
			return body, nil
		}
	}
	if r.hasBody() {
		return nil, invalidf("the body in the file is not the one that was answered")
	}
	return nil, nil
}
