//go:build integration

package keys

import (
	"crypto/rand"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

func TestOpenSSLAcceptsWhatIsIssued(t *testing.T) {
	openssl, err := exec.LookPath("openssl")
	if err != nil {
		fixture.Missing(t, "openssl")
	}
	dir := t.TempDir()
	write := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		fixture.Write(t, path, text)
		return path
	}
	for _, c := range curves {
		key, cert := newService(t, c)
		csr := fixture.Must(NodeCSR(rand.Reader, newKey(t, c), "CN=CCF Node",
			[]SAN{{DNS: "localhost"}}))(t)
		node := fixture.Must(EndorseNode(rand.Reader, csr, Issuer{key, cert},
			ValidForDays(start, 30)))(t)
		ca, leaf := write("ca.pem", CertPEM(cert.Raw)), write("leaf.pem", node)
		for _, args := range [][]string{
			{"verify", "-x509_strict", "-attime", fmt.Sprint(start.Unix() + 60), "-CAfile", ca, leaf},
			{"req", "-verify", "-noout", "-in", write("csr.pem", csr)},
		} {
			if out, err := exec.Command(openssl, args...).CombinedOutput(); err != nil {
				t.Errorf("openssl %s: %v\n%s", args[0], err, out)
			}
		}
	}
}
