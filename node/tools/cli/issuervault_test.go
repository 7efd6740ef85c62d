//go:build integration

package cli

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/tools/audit/issuer"
	"concordat/tests/fixture"
)

// The vault's answer counts only if it is by the key of the issuer's certificate.
func TestAnIssuerInAVault(t *testing.T) {
	const script = `#!/bin/sh
sed 's/.*"value":"\([^"]*\)".*/\1/' | base64 -d | openssl pkeyutl -sign -inkey "$0.key" | base64 -w0
`
	own := fixture.Must(issuer.Generate("own", time.Now()))(t)
	f := registerFlags{
		issuerSigner: filepath.Join(t.TempDir(), "sign"),
		issuerCert: fixture.Save(t, "chain.pem",
			append(keys.CertPEM(own.Chain[0]), keys.CertPEM(own.Chain[1])...)),
	}
	fixture.Check(t, os.WriteFile(f.issuerSigner, []byte(script), 0o700))
	loaded := fixture.Must(f.loadVaultIssuer(t.Context()))(t)
	fixture.Equal(t, loaded.DID, own.DID)
	for _, by := range []*issuer.Issuer{own, fixture.Must(issuer.Generate("other", time.Now()))(t)} {
		fixture.Write(t, f.issuerSigner+".key", pem.EncodeToMemory(&pem.Block{
			Type: "PRIVATE KEY", Bytes: fixture.Must(x509.MarshalPKCS8PrivateKey(by.Key))(t),
		}))
		_, err := loaded.SignDigest("tool", "text/plain", ledger.Digest{}, time.Now())
		fixture.Equal(t, err == nil, by == own, err)
	}
}
