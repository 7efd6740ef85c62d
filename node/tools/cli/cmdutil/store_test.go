package cmdutil

import (
	"crypto/rand"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/tools/recover/backup"
	"concordat/tests/fixture"
)

// TestUnparsableCACertificatesAreSkipped: lists of authorities may have certificates that are no
// longer accepted. The store's authority is still found.
func TestUnparsableCACertificatesAreSkipped(t *testing.T) {
	m := fixture.Must(keys.NewMember(rand.Reader, "authority", keys.ValidForDays(time.Now(), 1)))(t)
	odd := string(keys.CertPEM([]byte{0x30, 0}))
	name := filepath.Join(t.TempDir(), "authorities.pem")
	f := StoreFlags{Endpoint: "https://127.0.0.1:1", ca: name}
	var said strings.Builder
	a := &App{Env: func(string) string { return "x" }}
	a.Err = &said
	for text, want := range map[string]string{
		odd + string(m.Cert) + odd: "", odd: "the certificates of the store's authority: ",
	} {
		fixture.Write(t, name, text)
		_, err := f.OpenStore(a, "s3://bucket", true)
		fixture.FailsOrNoError(t, err, want)
	}
	fixture.Contains(t, said.String(), "2 of its certificates cannot be read")
}

func TestNamedKeysComeBeforeTheEnvironment(t *testing.T) {
	env := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_PROFILE": "env", "HOME": "home"}
	for p, want := range map[StoreFlags][3]string{
		{}:             {"id", "", "env"},
		{keys: "file"}: {"", "file", "env"},
		{profile: "p"}: {"", filepath.Join("home", ".aws", "credentials"), "p"},
	} {
		var o backup.Options
		p.chooseKeys(&o, func(name string) string { return env[name] })
		fixture.Equal(t, [3]string{o.Keys.ID, o.KeysFile, o.Profile}, want)
	}
	_, err := new(StoreFlags).OpenStore(nil, "s3://id:hid/den@bucket/a", false)
	fixture.Equal(t, fixture.ErrorContains(err, "takes no keys") && !fixture.ErrorContains(err,
		"hid"), true, err)
}
