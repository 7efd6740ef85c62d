package receipt

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
)

// Envelope is the JSON that applications, and Azure confidential ledger, put around a receipt. The
// receipt proves only the application claims in it.
type Envelope struct {
	// TxIDs are the transactions that it names. There should be at most one.
	TxIDs []string
	// claims are the application claims that come with the receipt; null if there are none.
	claims jsondoc.Value
}

// azureNames maps the names in receipts of Azure confidential ledger to ours, where they differ.
var azureNames = map[string]string{
	"node_id": "nodeId", "leaf_components": "leafComponents", "claims_digest": "claimsDigest",
	"commit_evidence": "commitEvidence", "write_set_digest": "writeSetDigest",
	"service_endorsements": "serviceEndorsements", "application_claims": "applicationClaims",
}

// errNotReady: the envelope has no receipt yet.
var errNotReady = errors.New("the service had no receipt yet when it answered: ask it again")

// JSON reports whether a receipt is JSON, and returns its text. Binary tensors may follow JSON in
// UTF-8.
func JSON(b []byte) ([]byte, bool) {
	text := bytes.TrimSpace(b)
	if len(text) > 0 && text[0] == '{' && (len(text) == 1 || text[1] != 0) {
		return text, true
	}
	text, err := textfile.Decode(b)
	text = bytes.TrimSpace(text)
	return text, err == nil && len(text) > 0 && text[0] == '{'
}

// unwrapEnvelope takes a receipt out of its envelope, if it is in one.
func unwrapEnvelope(doc jsondoc.Value) (jsondoc.Value, *Envelope, error) {
	names := &wireReader{}
	inner, claims := doc.Get("receipt"), names.readMember(doc, "application_claims", jsondoc.Array)
	if names.failed {
		return doc, nil, ErrMalformed
	}
	if !doc.Get("signature").IsNull() || inner.IsNull() {
		if state, ok := doc.Get("state").Str(); ok && state != "Ready" {
			return doc, nil, errNotReady
		}
		if claims.IsNull() {
			return doc, nil, nil
		}
		inner = doc
	}
	return inner, newEnvelope(doc, claims), nil
}

func newEnvelope(doc, claims jsondoc.Value) *Envelope {
	e := &Envelope{claims: claims}
	for _, name := range []string{"transactionId", "transaction_id"} {
		if id, ok := doc.Get(name).Str(); ok {
			e.TxIDs = append(e.TxIDs, id)
		}
	}
	return e
}

// CheckEnvelope compares the transaction id and the application claims in a JSON object with the
// verdict on a receipt that the caller took out of it. It counts the proven claims in the verdict.
func CheckEnvelope(doc jsondoc.Value, v *Verdict) error {
	names := &wireReader{}
	e := newEnvelope(doc, names.readMember(doc, "application_claims", jsondoc.Array))
	if names.failed {
		return fmt.Errorf("%w: its application claims are not one list", ErrMalformed)
	}
	digest, count, err := e.applicationClaims()
	if err != nil {
		return err
	}
	if err := e.checkTxID(v.TxID); err != nil {
		return err
	}
	return v.checkApplicationClaims(digest, count)
}

// checkTxID returns an error if an envelope names another transaction than its receipt. An id
// of another form is the application's own, and as unproven as the rest of the envelope.
func (e *Envelope) checkTxID(id ledger.TxID) error {
	if e == nil || id.IsZero() {
		return nil
	}
	for _, named := range e.TxIDs {
		if txID, err := ledger.ParseTxID(strings.TrimSpace(named)); err == nil && txID != id {
			return fmt.Errorf("%w: it is about transaction %v, but the JSON around it names %.64q", ErrInvalid, id, named)
		}
	}
	return nil
}
