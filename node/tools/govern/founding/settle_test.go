package founding

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"concordat/node/client/profile"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestAFolderTrustsEachCertificateOfItsFile(t *testing.T) {
	old, present := pki.Authority(t, "old").PEM, pki.Authority(t, "present").PEM
	f := &Folder{Profile: &profile.Profile{ServiceCert: filepath.Join(t.TempDir(), "ca.pem")}}
	fixture.Equal(t, f.TrustedCert() == nil, true, "without a file")
	text := slices.Concat([]byte("# replaced\n"), old, []byte("# in force\n"), present)
	fixture.Check(t, os.WriteFile(f.Profile.ServiceCert, text, 0o600))
	fixture.Equal(t, string(f.TrustedCert()), string(old)+string(present))
}
