package explorer

import (
	"context"
	"fmt"

	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/node/tools/audit/receiptfile"
)

// uncheckedSentence is the best that can be said of evidence without the service's certificate.
const uncheckedSentence = "It agrees with this ledger. Whose both are was not checked: " +
	"anybody can write such a pair."

// Receipt verifies a receipt, and looks for its transaction in the ledger.
func (x *Explorer) Receipt(ctx context.Context, b []byte) (*Evidence, error) {
	v, err := receipt.Verify(b, x.serviceCert(), receipt.Options{})
	if err != nil {
		return invalidEvidence(err), nil
	}
	if v.TxID.IsZero() {
		return &Evidence{Sentence: "The receipt names no transaction: it proves only a " +
			string(v.Proves) + "."}, nil
	}
	out := &Evidence{ID: v.TxID.String()}
	if !v.Claims.IsZero() {
		out.Claims = v.Claims.Hex()
	}
	e, err := x.readEntry(ctx, v.TxID.Seqno)
	switch {
	case err != nil:
		return nil, err
	case !x.wasAudited(v.TxID.Seqno):
		out.Sentence = "The receipt is good, but this ledger does not have " + out.ID +
			": it is cut, or the transaction is in files that are missing."
	case e == nil || e.ID() != v.TxID || e.WriteSetDigest() != v.WriteSetDigest &&
		!v.WriteSetDigest.IsZero():
		out.Sentence = "The receipt is good, but this ledger has something else in the place of " +
			out.ID + ": it was altered, or is another history."
	case x.report.Of(v.TxID.Seqno) != audit.Proven:
		out.Sentence = "The receipt is good, but no signature in this ledger proves " + out.ID + "."
	case x.trustedCert == nil:
		out.Consistent, out.Sentence = true, uncheckedSentence
	default:
		out.Valid, out.Sentence = true, "The service committed "+out.ID+", and this ledger has it."
	}
	return out, nil
}

// Proof verifies the proof of an answer or an event as Receipt does, and says what it proves.
func (x *Explorer) Proof(ctx context.Context, b []byte) (*Evidence, error) {
	p, err := proof.Parse(b)
	if err != nil {
		return invalidEvidence(err), nil
	}
	v, err := p.Verify(x.serviceCert(), receipt.Options{})
	if err != nil {
		return invalidEvidence(err), nil
	}
	out, err := x.Receipt(ctx, p.Receipt)
	if err == nil && (out.Valid || out.Consistent) {
		out.Answer, out.IsEvent = receiptfile.DescribeAnswer(p, v.Answer), v.Answer.Event != nil
	}
	return out, err
}

// Snapshot verifies a snapshot file, by its receipt and by the transaction in the ledger that has
// its digest. name is that of the file.
func (x *Explorer) Snapshot(ctx context.Context, name string, b []byte) (*Evidence, error) {
	n, ok := snapshot.ParseName(name)
	if !ok {
		return invalidEvidence(fmt.Errorf("%q is not the name of a snapshot", name)), nil
	}
	s, err := snapshot.Read(snapshot.Bytes(b))
	if err == nil {
		_, err = s.Verify(x.serviceCert(), n, receipt.Options{})
	}
	if err != nil {
		return invalidEvidence(err), nil
	}
	e, err := x.readEntry(ctx, n.Evidence)
	if err != nil {
		return nil, err
	}
	out := &Evidence{Claims: s.Digest().Hex()}
	switch {
	case e == nil:
		out.Sentence = fmt.Sprintf("This ledger does not have entry %d, which must vouch for it.",
			n.Evidence)
		return out, nil
	case x.report.Of(n.Evidence) != audit.Proven:
		out.Sentence = fmt.Sprintf("The entry that vouches for it, %s, is not proven.", e.ID())
		return out, nil
	}
	if err := s.VerifyEvidenceEntry(n, e.Raw); err != nil {
		return invalidEvidence(err), nil
	}
	if out.ID = e.ID().String(); x.trustedCert == nil {
		out.Consistent, out.Sentence = true, uncheckedSentence
		return out, nil
	}
	out.Valid = true
	out.Sentence = fmt.Sprintf("This is the state after entry %d, and %s vouches for it.",
		s.Seqno, out.ID)
	return out, nil
}

// serviceCert returns the certificate to verify with: the one given, or what the ledger says.
func (x *Explorer) serviceCert() []byte {
	if x.trustedCert != nil {
		return x.trustedCert
	}
	return []byte(x.report.Service.Cert)
}

func invalidEvidence(err error) *Evidence {
	return &Evidence{Sentence: escape.Line(err.Error())}
}
