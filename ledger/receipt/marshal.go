package receipt

import (
	"encoding/base64"
	"encoding/hex"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/merkle"
)

// Marshal writes the receipt as CCF does: sorted keys, no blanks. A node does so for most writes,
// so the usual receipt takes one allocation and no reflection.
func (r *Receipt) Marshal() []byte {
	const stepSize, otherSize = 77, 640
	b := make([]byte, 0, len(r.CAEndorsement)+len(r.Cert)+stepSize*len(r.Proof)+otherSize)
	b = append(b, '{')
	if r.CAEndorsement != "" {
		b = jsondoc.AppendString(append(b, `"ca_endorsement":`...), r.CAEndorsement)
		b = append(b, ',')
	}
	b = jsondoc.AppendString(append(b, `"cert":`...), r.Cert)
	if r.Cosignatures != nil {
		b = append(append(b, `,"cosignatures":`...), marshalInOrder(r.Cosignatures)...)
	}
	if r.Leaf != nil {
		b = appendDigest(append(b, `,"leaf":`...), *r.Leaf)
	}
	if r.Components != nil {
		b = appendComponents(append(b, `,"leaf_components":`...), r.Components)
	}
	b = jsondoc.AppendString(append(b, `,"node_id":`...), r.NodeID)
	b = appendProof(append(b, `,"proof":`...), r.Proof)
	if len(r.Endorsements) > 0 {
		b = append(append(b, `,"service_endorsements":`...), marshalInOrder(r.Endorsements)...)
	}
	b = base64.StdEncoding.AppendEncode(append(b, `,"signature":"`...), r.Signature)
	return append(b, `"}`...)
}

func appendComponents(b []byte, c *Components) []byte {
	b = append(b, '{')
	if c.Claims != nil {
		b = appendDigest(append(b, `"claims_digest":`...), *c.Claims)
		b = append(b, ',')
	}
	b = jsondoc.AppendString(append(b, `"commit_evidence":`...), c.CommitEvidence)
	b = appendDigest(append(b, `,"write_set_digest":`...), c.WriteSetDigest)
	return append(b, '}')
}

func appendProof(b []byte, steps []merkle.Step) []byte {
	b = append(b, '[')
	for i, s := range steps {
		if i > 0 {
			b = append(b, ',')
		}
		side := `{"right":`
		if s.Left {
			side = `{"left":`
		}
		b = appendDigest(append(b, side...), s.Hash)
		b = append(b, '}')
	}
	return append(b, ']')
}

func appendDigest(b []byte, d ledger.Digest) []byte {
	return append(hex.AppendEncode(append(b, '"'), d[:]), '"')
}
