package ledgerapp

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"concordat/node/app"
)

// role is what a user may do. Each includes the ones before it.
type role int

const (
	noRole role = iota
	reader
	contributor
	administrator
)

var roleNames = []string{
	reader: "Reader", contributor: "Contributor", administrator: "Administrator",
}

func parseRole(name string) role { return max(role(slices.Index(roleNames, name)), noRole) }

const userIDForms = "the SHA-256 of a certificate in hexadecimal, or the oid of a token"

var (
	objectIDPattern    = regexp.MustCompile(`^[0-9a-fA-F-]{36}$`)
	fingerprintPattern = regexp.MustCompile(`^([0-9a-fA-F]{2}:?){31}[0-9a-fA-F]{2}$`)
)

// parseUserID returns the one spelling of an id: an oid in lower case, or a fingerprint.
func parseUserID(text string) (id string, ok bool) {
	switch {
	case objectIDPattern.MatchString(text):
		return strings.ToLower(text), true
	case fingerprintPattern.MatchString(text):
		return fingerprint(strings.ReplaceAll(text, ":", "")), true
	}
	return "", false
}

func isObjectID(id string) bool { return !strings.Contains(id, ":") }

// fingerprint spells a digest in hexadecimal as Azure does: in upper case, with colons.
func fingerprint(digest string) string {
	digest = strings.ToUpper(digest)
	b := make([]byte, 0, 3*sha256.Size)
	for i := 0; i+1 < len(digest); i += 2 {
		b = append(b, digest[i], digest[i+1], ':')
	}
	return strings.TrimSuffix(string(b), ":")
}

// listedCertificate admits a certificate that has a role, whatever its dates, as Azure does.
var listedCertificate = app.Custom("listed_cert", func(c *app.Ctx) (*app.Caller, error) {
	cert := c.PeerCertificate()
	if cert == nil {
		return nil, app.Deny("No caller certificate")
	}
	digest := sha256.Sum256(cert.Raw)
	id := hex.EncodeToString(digest[:])
	if currentCertID(c, id) != id {
		return nil, app.Deny("Members have replaced this certificate")
	}
	has, err := roleOf(c, fingerprint(id))
	if err == nil && has == noRole {
		err = app.Deny("The certificate has no role in this ledger")
	}
	return &app.Caller{ID: id, Extra: has}, err
})

func checkRole(c *app.Ctx, least role) error {
	has, err := callerRole(c)
	if err == nil && has < least {
		return app.Errorf(http.StatusForbidden, app.CodeAuthorizationFailed,
			"This needs the role %s: ask an administrator of the ledger.", roleNames[least])
	}
	return err
}

func callerRole(c *app.Ctx) (role, error) {
	caller, s := c.Caller(), settingsOf(c)
	if has, listed := caller.Extra.(role); listed {
		return has, nil
	}
	if caller.JWT != nil {
		id, err := s.tokenUser(caller.JWT)
		if err != nil {
			return noRole, err
		}
		return roleOf(c, id)
	}
	if s.administrators == nil { // members voted this user in
		return administrator, nil
	}
	return roleOf(c, fingerprint(caller.ID))
}

// roleOf returns the role that the settings or an administrator gave to a user.
func roleOf(c *app.Ctx, id string) (role, error) {
	s := settingsOf(c)
	if isNamedAdministrator(c, id) {
		return administrator, nil
	}
	u, _, err := users.Get(c, roleKey(c, id))
	if u.Issuer != s.issuerOf(id) {
		return noRole, err
	}
	return u.highestRole(), err
}

// issuerOf returns the issuer that a user's tokens must have, "" for a certificate.
func (s *settings) issuerOf(id string) string {
	if isObjectID(id) {
		return s.issuer
	}
	return ""
}

// tokenUser returns the user of a token. The node has verified its signature and its times, but
// takes the keys of all issuers that members trust, for any audience.
func (s *settings) tokenUser(token *app.Token) (id string, err error) {
	var claims map[string]any // a struct would take "OID" for "oid"
	if json.Unmarshal(token.Payload, &claims) != nil {
		return "", invalidToken("The token's claims cannot be read.")
	}
	if s.issuer == "" || token.Issuer != s.issuer || claims["iss"] != s.issuer {
		return "", invalidToken("The token's issuer is not the one in the ledger's settings.")
	}
	audiences, _ := claims["aud"].([]any)
	if claims["aud"] != s.audience && !slices.Contains(audiences, any(s.audience)) {
		return "", invalidToken("The token's audience must be " + s.audience + ".")
	}
	oid, _ := claims["oid"].(string)
	if !objectIDPattern.MatchString(oid) {
		return "", invalidToken("The token needs a claim oid that is a UUID.")
	}
	return strings.ToLower(oid), nil
}

func invalidToken(reason string) error {
	return app.Errorf(http.StatusUnauthorized, "InvalidAuthenticationInfo", "%s", reason)
}
