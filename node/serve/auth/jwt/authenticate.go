package jwt

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"concordat/governance/jwtkeys"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// Identity is the subject of a verified token. Header and Payload are compact JSON objects with
// sorted members, as in the caller object.
type Identity struct {
	KeyIssuer string
	Subject   string // the claim sub; "" if that is no text
	Account   string // see Account
	Header    []byte
	Payload   []byte
}

// IsFor reports whether the claim aud, a text or a list, has one of some audiences.
func (id *Identity) IsFor(audiences []string) bool {
	payload, _ := jsondoc.Parse(id.Payload) // it was written as JSON
	aud := payload.Get("aud")
	return slices.ContainsFunc(append(aud.Items(), aud), func(v jsondoc.Value) bool {
		name, isText := v.Str()
		return isText && slices.Contains(audiences, name)
	})
}

// UnknownKeyPrefix begins the message about a token under a key that the service does not have.
const UnknownKeyPrefix = "JWT signing key not found for kid "

// UnverifiedIssuer returns the issuer that the token of an authorization header claims, unverified;
// "" if it names none.
func UnverifiedIssuer(authorization string) string {
	text, f := extractBearerToken(authorization, true)
	if f != nil {
		return ""
	}
	t, f := parseToken(text)
	if f != nil {
		return ""
	}
	return t.claims.iss
}

// TokenCache caches accepted tokens by their text, since clients send one many times. A known token
// is not parsed again. Its signature is not verified again as long as the row of its key is
// unchanged. All other checks run each time.
type TokenCache struct {
	tokens keys.Memo[*cachedToken]
	rows   keys.Memo[[]byte] // rows of their keys, which many tokens share
}

// cachedToken is an accepted token with the key that verified it.
type cachedToken struct {
	token parsedToken // only the parts that validateClaims needs
	key   jwtkeys.Key // its row is in TokenCache.rows
	id    Identity
}

// maxRow bounds the rows that are cached: several keys of 4096 bits fit.
const maxRow = 4 << 10

// Authenticate checks the authorization header of a request; present is false when the request has
// none. Exactly one of the results is nil. The cache may be nil.
func Authenticate(authorization string, present bool, tables jwtkeys.Tables, now time.Time,
	cache *TokenCache) (*Identity, *Failure) {
	text, f := extractBearerToken(authorization, present)
	if f != nil {
		return nil, f
	}
	if id := cache.lookupValid(text, tables, now); id != nil {
		return id, nil
	}
	t, f := parseToken(text)
	if f != nil {
		return nil, f
	}
	list, err := jwtkeys.Lookup(tables, t.kid)
	if err != nil {
		return nil, internalFailure("%v", err)
	}
	if len(list) == 0 {
		return nil, unauthorized(UnknownKeyPrefix+"%s", t.kid)
	}
	for _, key := range list { // the reason of the last key is reported
		if f = t.verifyWithKey(key, now); f == nil {
			id := Identity{
				KeyIssuer: key.Issuer, Subject: t.subjectClaim(),
				Header: canonicalJSON(t.header), Payload: canonicalJSON(t.payload),
			}
			id.Account = Account(key.Issuer, t.claims.iss, id.Subject)
			cache.addToken(text, t, key, id)
			return id.clone(), nil
		}
	}
	return nil, f
}

// lookupValid accepts a known token if it is still valid. It returns nil otherwise, and the whole
// check then gives the verdict and its reason.
func (s *TokenCache) lookupValid(text string, tables jwtkeys.Tables, now time.Time) *Identity {
	if s == nil {
		return nil
	}
	a, ok := s.tokens.Get([]byte(text))
	if !ok {
		return nil
	}
	row, ok := tables.Get(jwtkeys.KeysTable, a.token.kid)
	if !ok || !bytes.Equal(row, a.key.Row) || a.token.validateClaims(a.key, now) != nil {
		return nil
	}
	return a.id.clone()
}

// addToken caches an accepted token, except under keys of the older tables, which are rare.
func (s *TokenCache) addToken(text string, t *parsedToken, key jwtkeys.Key, id Identity) {
	if s == nil || key.Row == nil || len(key.Row) > maxRow {
		return
	}
	row, ok := s.rows.Get(key.Row)
	if !ok {
		row = bytes.Clone(key.Row)
		s.rows.Put(row, row)
	}
	key.Row = row
	s.tokens.Put([]byte(text), &cachedToken{
		token: parsedToken{kid: t.kid, claims: t.claims}, key: key, id: id,
	})
}

// clone returns a copy for the caller, since an application may write into it.
func (id Identity) clone() *Identity {
	return &Identity{
		KeyIssuer: id.KeyIssuer, Subject: id.Subject, Account: id.Account,
		Header: bytes.Clone(id.Header), Payload: bytes.Clone(id.Payload),
	}
}

// verifyWithKey applies one key in the recorded order: signature, nbf, exp, constraint.
func (t *parsedToken) verifyWithKey(key jwtkeys.Key, now time.Time) *Failure {
	if err := verifySignature(key.Public, t.signed, t.signature); err != nil {
		return unauthorized("Signature verification failed")
	}
	if _, demands := t.header.Lookup("crit"); demands { // RFC 7515, section 4.1.11; CCF ignores it
		return unauthorized("JWT header has critical parameters, of which none is known here")
	}
	return t.validateClaims(key, now)
}

// validateClaims checks what can change: the time, and the row of the key.
func (t *parsedToken) validateClaims(key jwtkeys.Key, now time.Time) *Failure {
	unix := uint64(max(now.Unix(), 0))
	if t.claims.hasNBF && unix < t.claims.nbf {
		return unauthorized("Current time %d is before token's Not Before (nbf) claim optional(%d)",
			unix, t.claims.nbf)
	}
	if unix >= t.claims.exp { // RFC 7519, section 4.1.4; CCF accepts it for one second more
		return unauthorized("Current time %d is after token's Expiration Time (exp) claim %d",
			unix, t.claims.exp)
	}
	if key.Constraint != nil && !t.claims.matchConstraint(*key.Constraint) {
		return unauthorized("Kid %s failed issuer constraint validation %s", t.kid, *key.Constraint)
	}
	return nil
}

var errKeyType = errors.New("key is neither RSA nor EC")

// verifySignature follows the key's type: PKCS#1 v1.5 or raw r‖s, always over SHA-256.
func verifySignature(pub crypto.PublicKey, signed string, signature []byte) error {
	switch pub := pub.(type) {
	case *rsa.PublicKey:
		return jwt.SigningMethodRS256.Verify(signed, signature, pub)
	case *ecdsa.PublicKey:
		bits := pub.Curve.Params().BitSize
		method := &jwt.SigningMethodECDSA{
			Name: "ES256", Hash: crypto.SHA256, KeySize: (bits + 7) / 8, CurveBits: bits,
		}
		return method.Verify(signed, signature, pub)
	default:
		return errKeyType
	}
}

// matchConstraint applies a key's constraint to the token's issuer. Outside Entra the issuer must
// equal the constraint, and a tid claim is refused: only Entra defines it, and it would look like a
// checked tenant without being one.
func (c claims) matchConstraint(constraint string) bool {
	if host, ok := jwtkeys.Host(constraint); !ok || !jwtkeys.IsEntraHost(host) {
		return c.tid == nil && c.iss == constraint
	}
	if c.tid == nil {
		return false
	}
	if strings.Replace(constraint, jwtkeys.AnyTenant, *c.tid, 1) != c.iss {
		return false
	}
	tenant, ok := firstPathSegment(c.iss)
	return ok && tenant == *c.tid
}

func firstPathSegment(raw string) (string, bool) {
	u, err := url.Parse(raw)
	if err != nil {
		return "", false
	}
	for s := range strings.SplitSeq(u.EscapedPath(), "/") {
		if s != "" {
			return s, true
		}
	}
	return "", false
}

func (t *parsedToken) subjectClaim() string {
	if text, ok := t.payload.Get("sub").Str(); ok {
		return text
	}
	return ""
}
