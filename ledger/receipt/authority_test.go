package receipt

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"testing"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

func TestCOSEOfAnEarlierServiceUnderAnAuthority(t *testing.T) {
	parse := func(text []byte, err error) *x509.Certificate {
		fixture.Check(t, err)
		return fixture.Must(keys.ParseCertPEM(text))(t)
	}
	old, present, stranger, key := newService(t), newService(t), newService(t), newKey(t)
	ca := keys.Issuer{Key: key, Cert: parse(keys.AuthorityCert(rand.Reader, key, old.days))}
	certified := parse(keys.CertifyService(rand.Reader, parse(present.cert, nil), ca))
	endorsedBy := func(s *service) *x509.Certificate {
		return parse(keys.EndorseIdentity(rand.Reader, parse(old.cert, nil),
			keys.Issuer{Key: s.key, Cert: parse(s.cert, nil)}))
	}
	with := func(chain ...*x509.Certificate) []byte {
		return fixture.Must(cose.AddSignerChain(old.cose, chain))(t)
	}
	good, trusted := with(endorsedBy(present), certified), keys.CertPEM(ca.Cert.Raw)
	fixture.Equal(t, fixture.Must(verifyVector(t, "genuine", good, trusted, Options{}))(t).Older, 1)
	fixture.Equal(t, fixture.Must(Verify(good, old.cert, Options{}))(t).Older, 0)

	borrowed := fixture.Must(cose.ParseSign1(stranger.cose))(t)
	borrowed.Unprotected = fixture.Must(cose.ParseSign1(good))(t).Unprotected
	for what, forged := range map[string][]byte{
		"no chain":               old.cose,
		"half a chain":           with(endorsedBy(present)),
		"a self-signed signer":   with(parse(old.cert, nil), certified),
		"another endorser":       with(endorsedBy(stranger), certified),
		"an uncertified service": with(endorsedBy(stranger), parse(stranger.cert, nil)),
		"a node as the signer":   with(parse([]byte(present.nodeCert(t, old.key)), nil), certified),
		"a borrowed chain":       borrowed.Marshal(),
	} {
		_, err := verifyVector(t, what, forged, trusted, Options{})
		fixture.Equal(t, errors.Is(err, ErrInvalid), true, what, err)
	}
}
