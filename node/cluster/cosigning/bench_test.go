package cosigning

import (
	"crypto/rand"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/cosign"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// signing has the keys of a group of nodes, and does their work for a signature transaction.
type signing struct {
	b        *testing.B
	service  *keys.PrivateKey
	nodes    []*keys.PrivateKey
	quantum  *cosign.MLDSASigner
	verifier keys.Verifiers
	seqno    uint64
}

func newSigning(b *testing.B, n int) *signing {
	s := &signing{b: b}
	for range n + 1 {
		k := pki.Key(b)
		s.nodes = append(s.nodes, k)
	}
	s.service, s.nodes = s.nodes[n], s.nodes[:n]
	var err error
	if s.quantum, err = cosign.GenerateMLDSA(rand.Reader); err != nil {
		b.Fatal(err)
	}
	for range 100 { // a key that is used often verifies faster
		s.cosigned(true, false)
	}
	return s
}

func (s *signing) must(ok bool, err error) {
	if err != nil || !ok {
		s.b.Fatal("a signature is not right", err)
	}
}

// plain does the work of every signature transaction: two signatures by the primary, which each
// other node checks.
func (s *signing) plain() cosign.Root {
	s.seqno++
	r := cosign.Root{
		ID:   ledger.TxID{View: 2, Seqno: s.seqno},
		Root: ledger.Digest{byte(s.seqno), byte(s.seqno >> 8)},
	}
	der, err := s.nodes[0].SignDigestDER(rand.Reader, r.Root[:])
	s.must(true, err)
	message, err := cose.SignRoot(rand.Reader, s.service, cose.RootHeader{TxID: r.ID}, r.Root)
	s.must(true, err)
	for range s.nodes[1:] {
		s.must(s.verifier.Of(s.nodes[0].Public()).VerifyDigestDER(r.Root[:], der), nil)
		parsed, err := cose.ParseRoot(message)
		s.must(true, err)
		s.must(true, parsed.VerifyBy(s.verifier.Of(s.service.Public()), r.Root))
	}
	return r
}

// cosigned does one round: it signs the root, and then the transaction with these signatures.
func (s *signing) cosigned(majority, quantum bool) {
	st := &cosign.Statement{Roots: []cosign.Root{s.plain()}}
	for _, k := range s.nodes {
		st.Nodes = append(st.Nodes, k.ID())
	}
	slices.Sort(st.Nodes)
	signers := s.nodes[:1]
	if majority {
		signers = s.nodes
	}
	signed := &cosign.Signed{Statement: *st}
	for _, k := range signers {
		n, err := cosign.Sign(rand.Reader, k, st)
		s.must(true, err)
		signed.Add(n)
	}
	if majority {
		for i := range signed.Signatures[1:] {
			s.must(signed.Signatures[i+1].Valid(st, &s.verifier), nil)
		}
		s.must(true, signed.Complete(st.Nodes))
	}
	if quantum {
		_, err := s.quantum.Sign(st)
		s.must(true, err)
	}
	s.plain()
}

// Measures the CPU time that three nodes together spend on one signed root of an idle service, with
// each option. Under load one round serves every root of a quarter of a second.
func BenchmarkSignedRoot(b *testing.B) {
	s := newSigning(b, 3)
	plain := 0.0
	for _, c := range []struct {
		name string
		do   func()
	}{
		{"plain", func() { s.plain() }},
		{"majority", func() { s.cosigned(true, false) }},
		{"mldsa", func() { s.cosigned(false, true) }},
		{"both", func() { s.cosigned(true, true) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			before := fixture.CPU()
			for b.Loop() {
				c.do()
			}
			each := float64((fixture.CPU() - before).Microseconds()) / float64(b.N)
			if c.name == "plain" {
				plain = each
			}
			b.ReportMetric(each, "cpu-µs/op")
			b.ReportMetric(each/plain, "x-plain")
		})
	}
}
