package keys_test

import (
	"errors"
	"slices"
	"testing"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestAFileMayHaveSeveralCertificates(t *testing.T) {
	a, b := pki.Authority(t, "a"), pki.Authority(t, "b")
	key := fixture.Must(a.Key.PEM())(t)
	certs := fixture.Must(keys.ParseCertsPEM(slices.Concat([]byte("# a\n"), a.PEM, key, b.PEM)))(t)
	fixture.Equal(t, len(certs) == 2 && certs[0].Equal(a.Cert) && certs[1].Equal(b.Cert), true)
	fixture.Equal(t, len(fixture.Must(keys.ParseCertsPEM(slices.Concat(key, a.PEM)))(t)), 1)
	fixture.Fails(t, fixture.Err(keys.ParseCertsPEM(slices.Concat(a.PEM, b.PEM[:100]))),
		"certificate 2 of 2")
	fixture.Fails(t, fixture.Err(keys.ParseCertsPEM(nil)), keys.ErrPEM)
}

func TestEachAnchorIsTried(t *testing.T) {
	try := func(reason string) (int, error) {
		if reason == "" {
			return 7, nil
		}
		return 1, errors.New(reason)
	}
	fixture.Equal(t, fixture.Must(keys.TryEach([]string{"a", "", "b"}, try))(t), 7)
	_, err := keys.TryEach([]string{"a", "a", "b"}, try)
	fixture.Equal(t, err.Error(), "a; under certificate 3 of the file: b")
	fixture.Fails(t, fixture.Err(keys.TryEach(nil, try)), keys.ErrPEM)
}
