package jwt

import (
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"

	"concordat/ledger/base/jsondoc"
)

// Challenge is the www-authenticate header of this policy's 401.
const Challenge = `Bearer realm="JWT bearer token access", error="invalid_token"`

// MaxTokenBytes bounds a token before it is decoded; request headers are
// limited to less by default.
const MaxTokenBytes = 1 << 20

// Failure is the reason why a token was not accepted. With status 401 the endpoint's next policy
// may be tried, and Message goes into this policy's details entry. 400 and 500 end the request with
// Code and Message.
type Failure struct {
	Status  int
	Code    string
	Message string
}

// Error returns the text that the client sees.
func (f *Failure) Error() string { return f.Message }

// unauthorized returns an ordinary failure, a 401.
func unauthorized(format string, args ...any) *Failure {
	return &Failure{
		Status: http.StatusUnauthorized, Code: "InvalidAuthenticationInfo",
		Message: fmt.Sprintf(format, args...),
	}
}

func badInput(format string, args ...any) *Failure {
	return &Failure{
		Status: http.StatusBadRequest, Code: "InvalidInput", Message: fmt.Sprintf(format, args...),
	}
}

func internalFailure(format string, args ...any) *Failure {
	return &Failure{
		Status: http.StatusInternalServerError, Code: "InternalError",
		Message: fmt.Sprintf(format, args...),
	}
}

// parsedToken is decoded, but not yet verified.
type parsedToken struct {
	header, payload jsondoc.Value // objects
	signed          string        // the text that the signature covers
	signature       []byte
	kid             string
	claims          claims
}

// claims has the members of the payload that the check needs.
type claims struct {
	exp, nbf uint64
	hasNBF   bool
	iss      string
	tid      *string
}

// extractBearerToken returns the token of an authorization header. The scheme's name is compared
// without case, and one or more spaces follow it (RFC 9110, section 11).
func extractBearerToken(authorization string, present bool) (string, *Failure) {
	if !present {
		return "", unauthorized("Missing authorization header")
	}
	scheme, rest, two := strings.Cut(authorization, " ")
	if !two {
		return "", unauthorized("Authorization header only contains one field")
	}
	if !strings.EqualFold(scheme, "Bearer") {
		return "", unauthorized("Authorization header does not have Bearer scheme")
	}
	return strings.TrimLeft(rest, " "), nil
}

// parseToken decodes the three parts, and the claims that the check needs.
func parseToken(text string) (*parsedToken, *Failure) {
	if len(text) > MaxTokenBytes {
		return nil, unauthorized("Malformed JWT: longer than %d bytes", MaxTokenBytes)
	}
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return nil, unauthorized("Malformed JWT: must contain exactly 3 parts")
	}
	raw := make([][]byte, len(parts))
	for i, p := range parts {
		b, err := decodePart(p)
		if err != nil {
			return nil, unauthorized("Malformed JWT: its %s is not base64url",
				[...]string{"header", "payload", "signature"}[i])
		}
		raw[i] = b
	}
	t := &parsedToken{signed: parts[0] + "." + parts[1], signature: raw[2]}
	var f *Failure
	if t.header, t.payload, f = parseObjects(raw[0], raw[1]); f != nil {
		return nil, f
	}
	if t.kid, f = parseHeaderKID(t.header); f != nil {
		return nil, f
	}
	t.claims, f = parseClaims(t.payload)
	return t, f
}

// decodePart decodes base64url. Like CCF it also accepts the ordinary alphabet, padding and blanks.
func decodePart(p string) ([]byte, error) {
	if b, err := base64.RawURLEncoding.DecodeString(p); err == nil {
		return b, nil
	}
	return base64.RawStdEncoding.DecodeString(strings.TrimRight(toStdAlphabet.Replace(p), "="))
}

// toStdAlphabet converts a text to the alphabet of ordinary base64.
var toStdAlphabet = strings.NewReplacer("-", "+", "_", "/", " ", "", "\t", "", "\r", "", "\n", "")

func parseObjects(header, payload []byte) (h, p jsondoc.Value, f *Failure) {
	values := [2]jsondoc.Value{}
	for i, raw := range [][]byte{header, payload} {
		v, err := jsondoc.Parse(raw)
		if err != nil {
			return h, p, unauthorized("JWT header or payload is not valid JSON: %v", err)
		}
		values[i] = v
	}
	for _, v := range values {
		if v.Kind() != jsondoc.Object {
			return h, p, unauthorized("JWT header or payload is not an object")
		}
	}
	return values[0], values[1], nil
}

// parseHeaderKID checks the header's schema and returns the kid. The algorithm must be one of the
// two names. The key's type decides which one is used, so a wrong name cannot choose a weaker
// check.
func parseHeaderKID(h jsondoc.Value) (string, *Failure) {
	for _, field := range []string{"alg", "kid"} {
		v, ok := h.Lookup(field)
		if !ok {
			return "", unauthorized("JWT header does not follow schema: %s",
				missingFieldMessage(field, h))
		}
		if alg, _ := v.Str(); field == "alg" && alg != "RS256" && alg != "ES256" {
			return "", unauthorized("JWT header does not follow schema: At #/alg: %s is not convertible to JwtCryptoAlgorithm", canonicalJSON(v))
		}
	}
	return stringClaim(h.Get("kid"))
}

func parseClaims(p jsondoc.Value) (claims, *Failure) {
	var c claims
	var f *Failure
	for _, field := range []string{"exp", "iss"} {
		if _, ok := p.Lookup(field); !ok {
			return c, unauthorized("JWT payload is missing required field: %s",
				missingFieldMessage(field, p))
		}
		if field == "exp" {
			if c.exp, f = timeClaim(p.Get("exp")); f != nil {
				return c, f
			}
		}
	}
	if c.iss, f = stringClaim(p.Get("iss")); f != nil {
		return c, f
	}
	if v := p.Get("nbf"); !v.IsNull() {
		c.hasNBF = true
		if c.nbf, f = timeClaim(v); f != nil {
			return c, f
		}
	}
	if v := p.Get("tid"); !v.IsNull() {
		tid, f := stringClaim(v)
		if f != nil {
			return c, f
		}
		c.tid = &tid
	}
	return c, nil
}

func stringClaim(v jsondoc.Value) (string, *Failure) {
	s, ok := v.Str()
	if !ok {
		return "", wrongType("string", v)
	}
	return s, nil
}

// timeClaim reads a time. It cuts fractions, and turns times before the epoch into the epoch.
func timeClaim(v jsondoc.Value) (uint64, *Failure) {
	literal, ok := v.Literal()
	if !ok {
		return 0, wrongType("number", v)
	}
	if u, err := strconv.ParseUint(literal, 10, 64); err == nil {
		return u, nil
	}
	f, _ := strconv.ParseFloat(literal, 64) // the parser accepts only literals that this accepts
	if f >= math.MaxUint64 {
		return math.MaxUint64, nil
	}
	return uint64(max(f, 0)), nil
}

func missingFieldMessage(field string, o jsondoc.Value) string {
	return fmt.Sprintf("At #/: Missing required field '%s' in object: %s", field, canonicalJSON(o))
}

func wrongType(want string, got jsondoc.Value) *Failure {
	return badInput("[json.exception.type_error.302] type must be %s, but is %s", want, got.Kind())
}

// canonicalJSON prints a value as CCF's messages and caller objects show it.
func canonicalJSON(v jsondoc.Value) []byte { return v.Canonical().Append(nil) }
