package receipt

import (
	"encoding/json"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cosign"
)

// wire is the JSON form. Fields are in the byte order of their keys, because receipts are compared
// byte for byte.
type wire struct {
	Cert         string          `json:"cert"`
	Cosignatures *cosign.Signed  `json:"cosignatures,omitempty"`
	Leaf         *string         `json:"leaf,omitempty"`
	Components   *wireComponents `json:"leaf_components,omitempty"`
	NodeID       string          `json:"node_id"`
	Proof        []wireStep      `json:"proof"`
	Endorsements []string        `json:"service_endorsements,omitempty"`
	Signature    *string         `json:"signature"`
	around       *Envelope
}

type wireComponents struct {
	Claims         *string `json:"claims_digest,omitempty"`
	CommitEvidence *string `json:"commit_evidence"`
	WriteSetDigest *string `json:"write_set_digest"`
}

type wireStep struct {
	Left  *string `json:"left,omitempty"`
	Right *string `json:"right,omitempty"`
}

// readWire takes names literally, and the last value of a name that occurs twice, as other tools
// do. encoding/json would also take "LEAF" for "leaf", and a receipt would be verified for another
// digest than the one that people read in it.
func readWire(b []byte) (*wire, error) {
	doc, err := jsondoc.Parse(b)
	if err != nil {
		return nil, err
	}
	r := &wireReader{}
	if doc.Kind() != jsondoc.Object {
		r.bad = true
	}
	doc, around, err := unwrap(doc)
	if err != nil {
		return nil, err
	}
	w := &wire{around: around, Leaf: r.text(doc, "leaf"), Signature: r.text(doc, "signature")}
	if s := r.text(doc, "cert"); s != nil {
		w.Cert = *s
	}
	if s := r.text(doc, "node_id"); s != nil {
		w.NodeID = *s
	}
	for _, v := range r.list(doc, "service_endorsements") {
		s, ok := v.Str()
		r.bad = r.bad || !ok
		w.Endorsements = append(w.Endorsements, s)
	}
	r.steps(w, doc)
	if c := r.member(doc, "leaf_components", jsondoc.Object); !c.IsNull() {
		w.Components = &wireComponents{
			r.text(c, "claims_digest"), r.text(c, "commit_evidence"), r.text(c, "write_set_digest"),
		}
	}
	if c := doc.Get("cosignatures"); !c.IsNull() {
		if err := json.Unmarshal(c.Append(nil), &w.Cosignatures); err != nil {
			return nil, err
		}
	}
	if r.bad {
		return nil, ErrMalformed
	}
	return w, nil
}

// wireReader notes a member of the wrong kind. A member that is null counts as absent.
type wireReader struct{ bad bool }

func (r *wireReader) member(of jsondoc.Value, name string, want jsondoc.Kind) jsondoc.Value {
	v := of.Get(name)
	if other := azure[name]; other != "" {
		if w := of.Get(other); !w.IsNull() {
			r.bad = r.bad || !v.IsNull() // else one tool reads this value, and one that
			v = w
		}
	}
	if !v.IsNull() && v.Kind() != want {
		r.bad = true
	}
	return v
}

func (r *wireReader) text(of jsondoc.Value, name string) *string {
	v := r.member(of, name, jsondoc.String)
	if v.IsNull() {
		return nil
	}
	s, _ := v.Str()
	return &s
}

func (r *wireReader) list(of jsondoc.Value, name string) []jsondoc.Value {
	return r.member(of, name, jsondoc.Array).Items()
}

func (r *wireReader) steps(w *wire, doc jsondoc.Value) {
	if doc.Get("proof").IsNull() {
		return
	}
	items := r.list(doc, "proof")
	w.Proof = make([]wireStep, len(items))
	for i, v := range items {
		r.bad = r.bad || v.Kind() != jsondoc.Object
		w.Proof[i] = wireStep{Left: r.text(v, "left"), Right: r.text(v, "right")}
	}
}
