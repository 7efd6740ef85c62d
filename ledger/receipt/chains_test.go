package receipt

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func (s *service) issuer(t *testing.T) keys.Issuer {
	return keys.Issuer{Key: s.key, Cert: pki.Parse(t, s.cert)}
}

func (s *service) endorsedBy(t *testing.T, by keys.Issuer) []byte {
	return fixture.Must(keys.EndorseIdentity(rand.Reader, pki.Parse(t, s.cert), by))(t)
}

func (s *service) certifiedBy(t *testing.T, by keys.Issuer) []byte {
	return fixture.Must(keys.CertifyService(rand.Reader, pki.Parse(t, s.cert), by))(t)
}

// withChain returns both forms of the receipt with these certificates. Each may be nil.
func (s *service) withChain(t *testing.T, endorsed, certified []byte) (asJSON, asCOSE []byte) {
	r := *s.json
	var chain []*x509.Certificate
	if endorsed != nil {
		r.Endorsements = []string{string(endorsed)}
		chain = append(chain, pki.Parse(t, endorsed))
	}
	if certified == nil {
		return r.Marshal(), s.cose
	}
	r.CAEndorsement = string(certified)
	chain = append(chain, pki.Parse(t, certified))
	return r.Marshal(), fixture.Must(cose.AddSignerChain(s.cose, chain))(t)
}

func newAuthority(t *testing.T, days keys.Validity) keys.Issuer {
	key := newKey(t)
	cert := fixture.Must(keys.AuthorityCert(rand.Reader, key, days))(t)
	return keys.Issuer{Key: key, Cert: pki.Parse(t, cert)}
}

func TestChains(t *testing.T) {
	s, next, stranger := newServiceOn(t, elliptic.P256()), newService(t), newService(t)
	authority, other := newAuthority(t, s.days), newAuthority(t, s.days)
	ca := keys.CertPEM(authority.Cert.Raw)
	named := func(key *keys.PrivateKey, name string) keys.Issuer {
		cert := fixture.Must(keys.ServiceCert(rand.Reader, key, "CN="+name, s.days))(t)
		return keys.Issuer{Key: key, Cert: pki.Parse(t, cert)}
	}
	namesake := named(other.Key, authority.Cert.Subject.CommonName)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, s.key, "CN=S", nil))(t)
	asNodeOf := func(by keys.Issuer) []byte {
		return fixture.Must(keys.EndorseNode(rand.Reader, csr, by, s.days))(t)
	}
	endorsed, certified := s.endorsedBy(t, next.issuer(t)), next.certifiedBy(t, authority)
	for _, c := range []struct {
		name                         string
		endorsed, certified, trusted []byte
		json, cose                   bool
	}{
		{"under the service", nil, s.certifiedBy(t, authority), s.cert, true, true},
		{"under the authority", nil, s.certifiedBy(t, authority), ca, true, true},
		{"recovered, under the authority", endorsed, certified, ca, true, true},
		{"recovered, under the new service", endorsed, certified, next.cert, true, false},
		{"recovered, under the old service", endorsed, certified, s.cert, false, true},
		{"recovered, without an endorsement", nil, certified, ca, false, false},
		{"not certified", nil, nil, ca, false, false},
		{"self-signed", nil, s.cert, ca, false, false},
		{"another authority", nil, s.certifiedBy(t, other), ca, false, false},
		{"the authority's name", nil, s.certifiedBy(t, namesake), ca, false, false},
		{"only its key", nil, s.certifiedBy(t, named(authority.Key, "X")), ca, false, false},
		{"the authority as a service", s.endorsedBy(t, authority), ca, ca, false, false},
		{"certified as a node", nil, asNodeOf(authority), ca, false, false},
		{"certified as an earlier identity", nil, s.endorsedBy(t, authority), ca, false, false},
		{"a service as an authority", nil, s.certifiedBy(t, next.issuer(t)), next.cert, false, false},
		{"a node as an earlier service", asNodeOf(next.issuer(t)), certified, ca, false, false},
		{"endorsed by a stranger", s.endorsedBy(t, stranger.issuer(t)), certified, ca, false, false},
		{"endorsed in another name", s.endorsedBy(t, named(next.key, "X")), certified, ca, false, false},
	} {
		asJSON, asCOSE := s.withChain(t, c.endorsed, c.certified)
		expectVector(t, "JSON, "+c.name, asJSON, c.trusted, c.json)
		expectVector(t, "COSE, "+c.name, asCOSE, c.trusted, c.cose)
	}
}

// Each of these has a good signature by the service, so only the rule in question refuses it.
func TestSignedButIrregular(t *testing.T) {
	s := newService(t)
	proof := fixture.Must(cose.ParseReceipt(s.cose))(t).Proofs[0]
	root := proof.Root()
	changed := func(change func(m *cose.Sign1)) []byte {
		m := fixture.Must(cose.ParseSign1(s.cose))(t)
		change(m)
		signed := cose.AppendBytes([]byte("\x84\x6aSignature1"), m.Protected)
		signed = cose.AppendBytes(cose.AppendBytes(signed, nil), root[:])
		m.Signature = signRaw(t, s.key, signed)
		return m.Marshal()
	}
	replaced := func(old, with string) []byte {
		return changed(func(m *cose.Sign1) {
			m.Protected = bytes.Replace(m.Protected, []byte(old), []byte(with), 1)
		})
	}
	withProofs := func(n int) []byte {
		return changed(func(m *cose.Sign1) {
			list := cose.AppendHead([]byte("\xa1\x19\x01\x8c\xa1\x20"), cose.MajorArray, uint64(n))
			m.Unprotected = append(list, bytes.Repeat(cose.AppendBytes(nil, proof.Marshal()), n)...)
		})
	}
	byService := *s.json
	byService.Cert, byService.NodeID = string(s.cert), s.key.ID()
	byService.Signature = fixture.Must(s.key.SignDigestDER(rand.Reader, root[:]))(t)

	const begin = "\xa5\x01\x38\x22" // a map of five, and ES384
	expectVector(t, "regular", withProofs(1), s.cert, true)
	for name, forged := range map[string][]byte{
		"no proof":                  withProofs(0),
		"two proofs":                withProofs(2),
		"a payload":                 changed(func(m *cose.Sign1) { m.Detached, m.Payload = false, root[:] }),
		"signed at its own seqno":   replaced("2.8", "2.7"),
		"signed in an earlier view": replaced("2.8", "1.8"),
		"another kind of tree":      replaced("\x19\x01\x8b\x02", "\x19\x01\x8b\x01"),
		"another algorithm":         replaced(begin, "\xa5\x01\x26"),
		"another kid":               replaced(s.key.ID(), ledger.Digest{}.Hex()),
		"a label twice":             replaced(begin, "\xa6\x01\x38\x22\x01\x38\x22"),
		"an unknown critical label": replaced(begin, "\xa7\x01\x38\x22\x02\x81\x17\x17\x00"),
		"a byte too many":           slices.Concat(s.cose, []byte{0}),
		"a byte too few":            s.cose[:len(s.cose)-1],
		"no tag":                    s.cose[1:],
		"the service as a node":     byService.Marshal(),
	} {
		expectVector(t, name, forged, s.cert, false)
	}
}

// signRaw returns r and s of a signature on P-384, side by side.
func signRaw(t *testing.T, key *keys.PrivateKey, message []byte) []byte {
	r, s, err := ecdsa.Sign(rand.Reader, key.ECDSA(), messageDigest(key, message))
	fixture.Check(t, err)
	return append(r.FillBytes(make([]byte, 48)), s.FillBytes(make([]byte, 48))...)
}
