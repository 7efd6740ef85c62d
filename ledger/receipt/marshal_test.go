package receipt

import (
	"bytes"
	"encoding/base64"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cosign"
	"concordat/ledger/merkle"
)

func marshalByReflection(r *Receipt) []byte {
	signature := base64.StdEncoding.EncodeToString(r.Signature)
	w := wireReceipt{
		Cert: r.Cert, Cosignatures: r.Cosignatures, NodeID: r.NodeID, Endorsements: r.Endorsements,
		Signature: &signature, Proof: make([]wireStep, 0, len(r.Proof)), Authority: r.CAEndorsement,
	}
	if r.Leaf != nil {
		w.Leaf = hexPointer(*r.Leaf)
	}
	if c := r.Components; c != nil {
		w.Components = &wireComponents{
			CommitEvidence: &c.CommitEvidence, WriteSetDigest: hexPointer(c.WriteSetDigest),
		}
		if c.Claims != nil {
			w.Components.Claims = hexPointer(*c.Claims)
		}
	}
	for _, s := range r.Proof {
		if s.Left {
			w.Proof = append(w.Proof, wireStep{Left: hexPointer(s.Hash)})
		} else {
			w.Proof = append(w.Proof, wireStep{Right: hexPointer(s.Hash)})
		}
	}
	return marshalInOrder(w)
}

func hexPointer(d ledger.Digest) *string {
	s := d.Hex()
	return &s
}

// Each bit of parts adds one optional part.
func receiptWithParts(parts int, text string) *Receipt {
	r := &Receipt{Cert: text, NodeID: "n" + text, Signature: []byte(text)}
	components := &Components{WriteSetDigest: ledger.Digest{0xab}, CommitEvidence: "ce:" + text}
	for bit, add := range []func(){
		func() { r.CAEndorsement = "ca" + text },
		func() { r.Cosignatures = &cosign.Signed{} },
		func() { r.Leaf = &ledger.Digest{1} },
		func() { r.Components = components },
		func() { components.Claims = &ledger.Digest{2} },
		func() { r.Proof = append(r.Proof, merkle.Step{Left: true, Hash: ledger.Digest{3}}) },
		func() { r.Proof = append(r.Proof, merkle.Step{Hash: ledger.Digest{4}}) },
		func() { r.Endorsements = []string{text, "e"} },
	} {
		if parts>>bit&1 == 1 {
			add()
		}
	}
	return r
}

func TestMarshalAgreesWithEncodingJSON(t *testing.T) {
	var everyByte []byte
	for c := range 256 {
		everyByte = append(everyByte, byte(c))
	}
	for _, text := range []string{"", "a\nb\n", "é\u2028\ufffd\\u2028<&>", string(everyByte)} {
		for parts := range 1 << 8 {
			r := receiptWithParts(parts, text)
			got, want := r.Marshal(), marshalByReflection(r)
			if !bytes.Equal(got, want) {
				t.Fatalf("got  %s\nwant %s", got, want)
			}
		}
	}
}

func TestUsualReceiptTakesOneAllocation(t *testing.T) {
	line := strings.Repeat("a", 64)
	r := &Receipt{
		Cert: strings.Repeat(line+"\n", 12), NodeID: line, Signature: make([]byte, 104),
		Components: &Components{CommitEvidence: "ce:2.1000000000:" + line, Claims: &ledger.Digest{}},
		Proof:      make([]merkle.Step, 20),
	}
	allocations := testing.AllocsPerRun(100, func() { r.Marshal() })
	if allocations != 1 {
		t.Errorf("%v allocations", allocations)
	}
}
