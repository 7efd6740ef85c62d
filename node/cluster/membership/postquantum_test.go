package membership

import (
	"crypto/rand"
	"testing"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func TestUnderThePostQuantumRuleOnlyANodeWithHybridKeysJoins(t *testing.T) {
	for _, c := range []struct{ isHybrid, offersKey bool }{
		{false, false}, {false, true}, {true, false}, {true, true},
	} {
		w, n := newTestEnv(t, tables.ServiceOpening), newNode(t, here)
		w.put(func(tx *kv.Tx) { tx.Map(tables.PostQuantumTable).Put(tables.Z8, []byte("{}")) })
		csr := &n.info.CertificateSigningRequest
		*csr = features.Own(features.OldestPeer).Declare([]byte(*csr))
		if c.isHybrid {
			key := fixture.Must(keys.GenerateHybridKey())(t)
			n.info.EncryptionPubKey += string(fixture.Must(key.PublicPEM())(t)) // after its RSA key
		}
		body := fixture.Must(Encode(&n.info, nil))(t)
		if c.offersKey {
			h := fixture.Must(NewHandover(rand.Reader, n.key))(t)
			body = fixture.Must(h.Encode(&n.info, nil, nil))(t)
		}
		_, err := w.requestJoin(fixture.Must(ParseRequest(body))(t), n.cert, true)
		if c.isHybrid && c.offersKey {
			fixture.Check(t, err)
		} else {
			fixture.Fails(t, err, "only to hybrid keys", c)
		}
	}
}
