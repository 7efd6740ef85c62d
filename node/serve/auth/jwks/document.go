package jwks

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"concordat/governance/jwtkeys"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
)

// discoveryPath is the path of an issuer's OpenID document (OpenID Connect Discovery 1.0, 4).
const discoveryPath = "/.well-known/openid-configuration"

// discoveryDocument has the members of an OpenID document that are used here.
type discoveryDocument struct {
	JWKS *url.URL
	// Issuer is the value of "iss" in the issuer's tokens; "" if absent.
	Issuer string
}

// documentURL returns the URL of an issuer's OpenID document. Members wrote the issuer's name, and
// the constitution in force may not have checked it.
func documentURL(issuer string) (*url.URL, error) {
	u, err := parseHTTPSURL(issuer)
	if err == nil && u.RawQuery != "" {
		err = errors.New("is a URL with a query")
	}
	if err != nil {
		return nil, fmt.Errorf("the issuer %w: set another one with set_jwt_issuer", err)
	}
	return parseHTTPSURL(strings.TrimSuffix(u.String(), "/") + discoveryPath)
}

// parseHTTPSURL parses a URL from which keys may be fetched.
func parseHTTPSURL(raw string) (*url.URL, error) {
	u, err := url.Parse(raw)
	switch {
	case err != nil:
		return nil, errors.New("is no URL")
	case u.Scheme != "https":
		return nil, fmt.Errorf("is not an https URL but %q", truncateForLog(u.Scheme))
	case u.Hostname() == "":
		return nil, errors.New("is a URL without a host")
	case u.User != nil:
		return nil, errors.New("is a URL that names a user")
	case u.Fragment != "":
		return nil, errors.New("is a URL with a fragment")
	}
	return u, nil
}

// parseDocument reads an OpenID document. Members other than the two are ignored.
func parseDocument(body []byte) (*discoveryDocument, error) {
	v, err := jsondoc.Parse(body)
	switch {
	case err != nil:
		return nil, fmt.Errorf("is not valid JSON: %w", err)
	case v.Kind() != jsondoc.Object:
		return nil, errors.New("is not a JSON object")
	}
	var d discoveryDocument
	raw, ok := v.Get("jwks_uri").Str()
	if !ok {
		return nil, errors.New(`has no "jwks_uri" that is a text`)
	}
	if d.JWKS, err = parseHTTPSURL(raw); err != nil {
		return nil, fmt.Errorf(`has a "jwks_uri" that %w`, err)
	}
	if issuer := v.Get("issuer"); !issuer.IsNull() {
		if d.Issuer, ok = issuer.Str(); !ok {
			return nil, errors.New(`has an "issuer" that is not a text`)
		}
	}
	return &d, nil
}

// sameIssuer reports whether an issuer's document names the issuer that members named (OpenID
// Connect Discovery 1.0, section 4.3). A slash at the end makes no difference, since it leads to
// the same document.
//
// Only Microsoft Entra differs. It publishes one document for many tenants, with a placeholder. For
// tenants under names like contoso.onmicrosoft.com the document has the tenant's id. Each tenant of
// its services for customers has a host of its own, and a document that names the tenant's id
// alone.
func sameIssuer(named, published string) bool {
	named, published = strings.TrimSuffix(named, "/"), strings.TrimSuffix(published, "/")
	host, _ := jwtkeys.Host(named)
	if strings.HasSuffix(host, ".b2clogin.com") || strings.HasSuffix(host, ".ciamlogin.com") {
		return strings.HasPrefix(published, "https://"+host+"/")
	}
	if named == published || !jwtkeys.IsEntraHost(host) {
		return named == published
	}
	root := "https://" + host + "/"
	tenant, version, _ := strings.Cut(strings.TrimPrefix(named, root), "/")
	id, same, _ := strings.Cut(strings.TrimPrefix(published, root), "/")
	return strings.HasPrefix(published, root) && version == same &&
		(id == jwtkeys.AnyTenant || !isTenantID(tenant))
}

// isTenantID reports whether a tenant is named by its id, a UUID.
func isTenantID(tenant string) bool { return len(tenant) == 36 && strings.Count(tenant, "-") == 4 }

// redactURL returns a URL for logs and reasons, without its query, which may hold secrets.
func redactURL(u *url.URL) string {
	return truncateForLog(u.Scheme + "://" + u.Host + u.EscapedPath())
}

// Bounds on outside text that is repeated in logs and reasons, in bytes.
const (
	maxLoggedText = 200
	maxReason     = 1000
)

func truncateForLog(s string) string { return truncate(s, maxLoggedText) }

func truncate(s string, limit int) string {
	return strings.ToValidUTF8(escape.Truncate(s, limit), "")
}
