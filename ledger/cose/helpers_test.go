package cose

import (
	"crypto/elliptic"
	"crypto/rand"
	"testing"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

func newKey(t testing.TB, c elliptic.Curve) *keys.PrivateKey {
	t.Helper()
	return fixture.Must(keys.Generate(c, rand.Reader))(t)
}
