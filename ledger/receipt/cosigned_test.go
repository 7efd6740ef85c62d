package receipt

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/cosign"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/tests/fixture"
)

// cosigningService is a test service with three nodes that co-sign, and what a verifier keeps of
// it. The first node is the primary, which signs receipts.
type cosigningService struct {
	*service
	nodes   []*keys.PrivateKey
	quantum *cosign.MLDSASigner
	anchors *cosign.Anchors
	signed  ledger.Seqno // where they say that the root was signed
}

func newCosigningService(t *testing.T) *cosigningService { return withCosigners(t, newService(t)) }

func withCosigners(t *testing.T, s *service) *cosigningService {
	t.Helper()
	q := &cosigningService{service: s, signed: 8}
	q.nodes = []*keys.PrivateKey{q.node, newKey(t), newKey(t)}
	var err error
	if q.quantum, err = cosign.GenerateMLDSA(rand.Reader); err != nil {
		t.Fatal(err)
	}
	q.cosign(t, q.nodes, q.nodes[:2], q.quantum)
	q.anchors = &cosign.Anchors{
		Handovers: []*cosign.Signed{q.json.Cosignatures}, MLDSA: q.quantum.Public(),
	}
	return q
}

// cosign makes some nodes sign that the receipt's root was committed while a group was trusted.
func (q *cosigningService) cosign(t *testing.T, group, by []*keys.PrivateKey,
	quantum *cosign.MLDSASigner) {
	t.Helper()
	s := &cosign.Signed{Statement: cosign.Statement{Roots: []cosign.Root{{ID: ledger.TxID{
		View: 2, Seqno: q.signed,
	}, Root: q.json.Root()}}}}
	for _, k := range group {
		s.Nodes = append(s.Nodes, k.ID())
	}
	slices.Sort(s.Nodes)
	for _, k := range by {
		n := fixture.Must(cosign.Sign(rand.Reader, k, &s.Statement))(t)
		s.Add(n)
	}
	var err error
	if s.MLDSA, err = quantum.Sign(&s.Statement); err != nil {
		t.Fatal(err)
	}
	q.json.Cosignatures = s
}

// verify checks the receipt as it is now, as a public vector.
func (q *cosigningService) verify(t *testing.T, name string, o Options) (*Verdict, error) {
	t.Helper()
	r := *q.json
	if r.Cosignatures == nil {
		return verifyVector(t, name, r.Marshal(), q.cert, o)
	}
	if !o.Quantum { // it would be most of the file
		r.Cosignatures = new(*r.Cosignatures)
		r.Cosignatures.MLDSA = nil
	}
	return verifyForeign(t, name, r.Marshal(), q.cert, o)
}

// A thief who breaks one node has its key, the service's key and its ML-DSA key. That is enough to
// forge a receipt that every verifier of CCF's kind accepts. It does not give a majority of the
// nodes, whatever else the thief invents.
func TestMajorityWithstandsAStolenNode(t *testing.T) {
	q := newCosigningService(t)
	majority := Options{Majority: true, Anchors: q.anchors}
	if _, err := q.verify(t, "genuine", majority); err != nil {
		t.Fatalf("the honest receipt: %v", err)
	}
	honest := q.json.Cosignatures
	q.json.Cosignatures = nil
	fixture.Must(q.verify(t, "genuine, bare", Options{}))(t)
	q.json.Components.WriteSetDigest = ledger.Digest{66} // a transaction that never was
	q.sign(t)
	invented := []*keys.PrivateKey{newKey(t), newKey(t)} // nodes that the service's key endorses
	for _, k := range invented {
		q.nodeCert(t, k)
	}
	for name, c := range map[string]struct {
		forge func()
		want  string
	}{
		"no co-signatures":              {func() { q.json.Cosignatures = nil }, "carries no co-signatures"},
		"those of another root":         {func() { q.json.Cosignatures = honest }, "are of other roots"},
		"its own alone":                 {func() { q.cosign(t, q.nodes, q.nodes[:1], q.quantum) }, "1 of 3 nodes signed"},
		"its own and of invented nodes": {func() { q.cosign(t, q.nodes, append(invented, q.nodes[0]), q.quantum) }, "1 of 3 nodes signed"},
		"a group of its own making": {func() {
			group := append(invented, q.nodes[0])
			q.cosign(t, group, group, q.quantum)
		}, "take new ones"},
		"a group of itself": {func() { q.cosign(t, q.nodes[:1], q.nodes[:1], q.quantum) }, "a single node"},
	} {
		c.forge()
		if _, err := Verify(q.json.Marshal(), q.cert, Options{}); err != nil {
			t.Errorf("%s: the plain verifier refuses, and the test shows nothing: %v", name, err)
		}
		if _, err := q.verify(t, name, majority); !errors.Is(err, ErrInvalid) ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// Nodes that left also have the service's key, and were a majority of the nodes trusted once. They
// prove nothing of transactions since then.
func TestNodesThatLeft(t *testing.T) {
	q := newCosigningService(t)
	left := q.nodes
	trusted := []*keys.PrivateKey{newKey(t), newKey(t), newKey(t)}
	q.signed = 3
	q.cosign(t, left, left, q.quantum)
	before := q.json.Cosignatures
	q.signed = 6
	q.cosign(t, trusted, trusted, q.quantum)
	majority := Options{Majority: true, Anchors: &cosign.Anchors{Handovers: []*cosign.Signed{
		before, q.json.Cosignatures,
	}}}
	for name, c := range map[string]struct {
		by   []*keys.PrivateKey
		at   ledger.Seqno
		want string
	}{
		"trusted":                     {trusted, 8, ""},
		"left, and say so":            {left, 8, "take new ones"},
		"left, and say it is earlier": {left, 4, "older than transaction 2.7"},
	} {
		q.signed = c.at
		q.cosign(t, c.by, c.by, q.quantum)
		v, err := q.verify(t, name, majority)
		if (err == nil) != (c.want == "") ||
			err != nil && (!errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %+v, %v, want %q", name, v, err, c.want)
		}
	}
}

// An attacker who computes private keys from public ones has every key except the ML-DSA key.
func TestMLDSAWithstandsABrokenCurve(t *testing.T) {
	q := newCosigningService(t)
	quantum := Options{Quantum: true, Anchors: q.anchors}
	if _, err := q.verify(t, "genuine", quantum); err != nil {
		t.Fatalf("the honest receipt: %v", err)
	}
	q.json.Components.WriteSetDigest = ledger.Digest{66}
	q.sign(t)
	own := fixture.Must(cosign.GenerateMLDSA(rand.Reader))(t)
	q.cosign(t, q.nodes, q.nodes, own)
	if _, err := Verify(q.json.Marshal(), q.cert,
		Options{Majority: true, Anchors: q.anchors}); err != nil {
		t.Errorf("all nodes signed, and the test shows nothing: %v", err)
	}
	if _, err := q.verify(t, "another key", quantum); !errors.Is(err, ErrInvalid) ||
		!strings.Contains(err.Error(), "not by the key") {
		t.Errorf("%v", err)
	}
	q.json.Cosignatures.MLDSA = nil
	if _, err := q.verify(t, "no signature", quantum); !errors.Is(err, ErrInvalid) {
		t.Errorf("without the signature: %v", err)
	}
}

func TestCOSEReceiptsCarryNoCosignatures(t *testing.T) {
	q := newCosigningService(t)
	for name, o := range map[string]Options{
		"majority": {Majority: true, Anchors: q.anchors}, "ML-DSA": {Quantum: true, Anchors: q.anchors},
	} {
		if _, err := verifyVector(t, name, q.service.cose, q.cert, o); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	if _, err := q.verify(t, "no anchors", Options{Majority: true}); err == nil {
		t.Error("a majority of nobody knows whom")
	}
}

// The keys of a recovered service may have been stolen. The current service endorses only the
// stretch of the ledger that the earlier one signed.
func TestAnEarlierServiceProvesNothingOfLaterTransactions(t *testing.T) {
	present, earlier := newService(t), newKey(t)
	endorsement := fixture.Must(cose.SignIdentity(rand.Reader, present.key, cose.Identity{
		IssuedAt: 1, Start: ledger.TxID{View: 2, Seqno: 1}, End: ledger.TxID{View: 2, Seqno: 100},
		Key: earlier.SPKI(),
	}))(t)
	for _, c := range []struct {
		tx, signature ledger.TxID
		want          string
	}{
		{ledger.TxID{View: 2, Seqno: 50}, ledger.TxID{View: 2, Seqno: 60}, ""},
		{ledger.TxID{View: 4, Seqno: 150}, ledger.TxID{View: 2, Seqno: 60}, "older than transaction 4.150"},
		{ledger.TxID{View: 4, Seqno: 50}, ledger.TxID{View: 2, Seqno: 60}, "older than transaction 4.50"},
		{ledger.TxID{View: 4, Seqno: 50}, ledger.TxID{View: 4, Seqno: 60}, "does not hold 4.60"},
		{ledger.TxID{View: 4, Seqno: 150}, ledger.TxID{View: 4, Seqno: 160}, "does not hold 4.160"},
	} {
		proof := &cose.Proof{
			CommitEvidence: ledger.CommitEvidence(c.tx, [32]byte{}), Path: []merkle.Step{{}},
		}
		signed := fixture.Must(cose.SignRoot(rand.Reader, earlier,
			cose.RootHeader{TxID: c.signature, IssuedAt: 1}, proof.Root()))(t)
		b, err := cose.BuildReceipt(signed, proof.Marshal())
		fixture.Check(t, err)
		_, err = verifyVector(t, c.tx.String()+" under "+c.signature.String(), b, present.cert,
			Options{Identities: [][]byte{endorsement}})
		if (err == nil) != (c.want == "") ||
			err != nil && (!errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s under a signature at %s: %v, want %q", c.tx, c.signature, err, c.want)
		}
	}
}
