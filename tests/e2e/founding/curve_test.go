//go:build integration

package founding

import (
	"crypto/ecdsa"
	"os"
	"testing"

	"concordat/ledger/keys"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
)

// The chosen curve reaches founders, a folder that is written later, and a recovered service.
func TestAServiceOnP256(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t, orgs.WithFlags("--curve secp256r1"))
	alice, carol := list[0], list[2]
	alice.Run(foundLine(alice) + " --curve secp521r1").Exits(exitUsage).PrintsStderr("secp256r1")
	fixture.Check(t, os.Remove(carol.Path("node/config.json")))
	carol.Run(joinLine(carol)).Exits(0)

	orgs.CutPower(list)
	for _, o := range list {
		o.Boot()
	}
	checkOpen(t, list, 1)
	serviceCert := fixture.Must(alice.Client().ServiceInfo(t.Context()))(t).Certificate
	certs := [][]byte{[]byte(serviceCert)}
	for _, o := range list {
		certs = append(certs, fixture.File(t, o.Path("node/nodecert.pem")))
	}
	for _, text := range certs {
		key := fixture.Must(keys.ParseCertPEM(text))(t).PublicKey.(*ecdsa.PublicKey)
		fixture.Equal(t, key.Curve.Params().Name, "P-256")
	}
	alice.Run("concordat status --wait --probe").Exits(0)
}
