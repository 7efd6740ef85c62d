package client

import (
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestAShareForAHybridKeyGoesOnlyToHybridKeys(t *testing.T) {
	for name, nodeKeys := range map[string]map[string]string{
		"no keys": nil, "a curve alone": {"n": string(pki.Key(t).PublicPEM())},
	} {
		dealt := &EncryptedShare{Share: []byte("concordat-hpke/1 share\n"), NodeKeys: nodeKeys}
		fixture.Fails(t, fixture.Err(encodeSubmission("m", dealt, []byte("share"))), ErrNotPostQuantum, name)
	}
}
