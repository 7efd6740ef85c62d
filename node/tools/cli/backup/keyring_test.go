package backup

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"

	"concordat/ledger/keys"
	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// backupIDWithNewKeys returns the id of one path for a member with new keys. They are in the folder
// of an organisation, unless its name is "".
func backupIDWithNewKeys(t *testing.T, organisation string) string {
	dir, template := t.TempDir(), new(x509.Certificate)
	key := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	fixture.Check(t, err)
	p := &profile.Profile{Name: organisation, MemberCert: filepath.Join(dir, "member_cert.pem")}
	fixture.Write(t, p.MemberCert, string(keys.CertPEM(cert)))
	if organisation != "" {
		fixture.Check(t, p.Write(filepath.Join(dir, profile.FolderFile)))
	}
	p.Name = "production" // as after a login
	c := new(cobra.Command)
	c.SetContext(t.Context())
	new(cmdutil.App).ReplaceProfile(c, p)
	return new(targetFlags).backupID(c, "/mnt/backup")
}

// Nodes would retain the report under an earlier id, and never complete an erasure again.
func TestTheIDOfABackupOutlastsNewKeysOfItsOrganisation(t *testing.T) {
	bob := backupIDWithNewKeys(t, "bob")
	fixture.Equal(t, backupIDWithNewKeys(t, "bob"), bob)
	fixture.Equal(t, backupIDWithNewKeys(t, "alice") == bob, false)
	for _, name := range []string{"", "member"} {
		first := backupIDWithNewKeys(t, name)
		fixture.Equal(t, backupIDWithNewKeys(t, name) == first, false, name)
	}
}
