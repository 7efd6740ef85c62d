package constitution_test

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"testing"

	"concordat/governance/action"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// A thief of the voting key must not get the member's share.
func TestOnlyTheOldKeyNamesTheNewOne(t *testing.T) {
	scripts := newScripts(t)
	own := fixture.Must(rsa.GenerateKey(rand.Reader, 2048))(t)
	thief := fixture.Must(rsa.GenerateKey(rand.Reader, 2048))(t)
	public := pem.EncodeToMemory(&pem.Block{
		Type: "PUBLIC KEY", Bytes: fixture.Must(x509.MarshalPKIXPublicKey(&own.PublicKey))(t),
	})
	newKey := func() string {
		return string(fixture.Must(fixture.Must(keys.GenerateHybridKey())(t).PublicPEM())(t))
	}
	next := newKey()
	const forged = "throws: Error: the signature is not by the member's present recovery key"
	for name, c := range map[string]struct {
		signer                    *rsa.PrivateKey
		member, signedFor, signed string
		want                      string
	}{
		"its own":            {own, "alice", "alice", next, "encryption_public_keys @alice = "},
		"another signer":     {thief, "alice", "alice", next, forged},
		"for another key":    {own, "alice", "alice", newKey(), forged},
		"for another member": {own, "alice", "bob", next, forged},
		"without a share":    {own, "carol", "carol", next, "member @carol has no RSA recovery key"},
	} {
		w := newConsortium(t, scripts)
		w.commitWrites(func(tx *kv.Tx) {
			tx.Map("public:ccf.gov.members.encryption_public_keys").Put([]byte(w.ids["alice"]), public)
		})
		digest := sha256.Sum256([]byte("concordat-recovery-key/1 " + w.ids[c.signedFor] + "\n" + c.signed))
		signature := fixture.Must(rsa.SignPSS(rand.Reader, c.signer, crypto.SHA256, digest[:],
			&rsa.PSSOptions{SaltLength: sha256.Size}))(t)
		args := fmt.Sprintf(`{"member_id":%q,"encryption_pub_key":%s,"signature":"%x"}`,
			w.ids[c.member], quote(next), signature)
		t.Run(name, func(t *testing.T) {
			step := singleActionProposal(action.HybridRecoveryKey, args)
			fixture.Contains(t, w.act(withRoles(), action.HybridRecoveryKey, step), c.want)
		})
	}
}
