// joinline.go has what members tell an organisation that they admit after the opening.

package founding

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
)

// KeyFingerprint names the key of a service or of its authority in a form that people compare. It
// is "" for a text that is no certificate.
func KeyFingerprint(certPEM []byte) string {
	sum, _ := hex.DecodeString(keyID(certPEM))
	if len(sum) < fingerprintBytes {
		return ""
	}
	return formatFingerprint(sum)
}

// plainURL matches addresses that have no meaning to a shell, apart from the brackets of IPv6.
var plainURL = regexp.MustCompile(`^https://[\w.:\[\]-]+/?$`)

// JoinLine returns the command that an admitted organisation runs. The certificate is that of the
// service's authority, or of the service if it has none.
func JoinLine(urls []string, certPEM []byte) string {
	plain := slices.DeleteFunc(slices.Clone(urls), func(url string) bool {
		return !plainURL.MatchString(url)
	})
	list := strings.Join(plain, ",")
	if list == "" {
		list = "URL"
	} else if strings.ContainsAny(list, "[]") {
		list = "'" + list + "'"
	}
	return "concordat join " + list + " --fingerprint " + KeyFingerprint(certPEM) +
		" --address HOST:PORT"
}
