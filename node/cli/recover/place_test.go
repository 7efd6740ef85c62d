package recover

import (
	"crypto/rand"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger/fixture"
	"concordat/ledger/keys"
)

// TestOddAuthorities: lists of authorities may have certificates that are no longer accepted. The
// store's authority is still found.
func TestOddAuthorities(t *testing.T) {
	m := fixture.Must(keys.NewMember(rand.Reader, "authority", keys.Days(time.Now(), 1)))(t)
	odd := string(keys.CertPEM([]byte{0x30, 0}))
	name := filepath.Join(t.TempDir(), "authorities.pem")
	f := placeFlags{endpoint: "https://127.0.0.1:1", ca: name}
	env := func(string) string { return "x" }
	for text, want := range map[string]string{
		odd + string(m.Cert) + odd: "", odd: "the certificates of the store's authority: ",
	} {
		fixture.Write(t, name, text)
		_, err := f.open(env, "s3://bucket", true)
		fixture.Verdict(t, err, want)
	}
}
