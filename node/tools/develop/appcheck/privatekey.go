// privatekey.go finds private keys among the files of an app.

package appcheck

import (
	"fmt"
	"regexp"
	"strings"

	"concordat/js-apps/bundle"
)

// Libraries that parse keys have the first line of a PEM file too. So a key must follow it, perhaps
// after header lines, and the quotes and escapes of a text in code.
var (
	pemKey = regexp.MustCompile(`PRIVATE KEY(?: BLOCK)?-----` +
		`(?:\\[nr]|[\s"'` + "`" + `+,\\]|[\w-]+: [^\n\\]*)*[A-Za-z0-9+/]{40}`)
	jwkSecret = regexp.MustCompile(`\bd\\?["']?\s*:\s*\\?["'][\w-]{43}`)
)

// FindPrivateKey returns an error that names the first file with a key in PEM, or as a JWK.
func FindPrivateKey(files []bundle.Module) error {
	for _, f := range files {
		if strings.Contains(f.Module, "PRIVATE KEY") && pemKey.MatchString(f.Module) ||
			strings.Contains(f.Module, "kty") && jwkSecret.MatchString(f.Module) {
			return fmt.Errorf("%s has a private key, which would be public on the ledger: let the app generate its keys, and keep them in a private table", shown(f.Name))
		}
	}
	return nil
}
