package policy

import (
	"errors"
	"net/http"
	"time"

	"concordat/governance/jwtkeys"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/serve/auth/jwt"
	"concordat/node/serve/http/frontend"
)

// JWT admits bearers of a token signed by a key that governance registered.
func (s Set) JWT() frontend.Policy { return bearerPolicy{s, new(jwt.TokenCache)} }

type bearerPolicy struct {
	Set
	cache *jwt.TokenCache
}

func (bearerPolicy) Name() string { return nameJWT }

func (p bearerPolicy) Authenticate(c *frontend.Context) (*frontend.Identity, error) {
	text, present := c.Req.Lookup("authorization")
	var now time.Time
	if present { // otherwise it is refused without a reading of the clock
		now = p.Now()
	}
	id, failure := jwt.Authenticate(text, present, jwtTables{c.Tx()}, now, p.cache)
	switch {
	case failure == nil && c.Endpoint.Audience != nil && !id.IsFor(c.Endpoint.Audience):
		return nil, frontend.Deny("JWT is for no audience that this endpoint names")
	case failure == nil:
		return &frontend.Identity{
			Policy: nameJWT, Account: id.Account, JWT: &frontend.JWT{
				KeyIssuer: id.KeyIssuer, Subject: id.Subject,
				Header: id.Header, Payload: id.Payload,
			},
		}, nil
	case failure.Status == http.StatusUnauthorized:
		return nil, &frontend.Denied{Reason: failure.Message}
	}
	return nil, frontend.Errorf(failure.Status, failure.Code, "%s", failure.Message)
}

func (bearerPolicy) Challenge() string { return jwt.Challenge }

func (bearerPolicy) Security() *frontend.SecurityScheme {
	return &frontend.SecurityScheme{
		Name: nameJWT, Scheme: map[string]any{
			"type": "http", "scheme": "bearer", "bearerFormat": "JWT",
		},
	}
}

// jwtTables reads the key tables in the request's transaction; a node without a ledger has none.
type jwtTables struct{ tx *kv.Tx }

// Get implements jwtkeys.Tables.
func (t jwtTables) Get(table, key string) ([]byte, bool) {
	if t.tx == nil {
		return nil, false
	}
	return t.tx.Map(table).Get([]byte(key))
}

// ForEach implements jwtkeys.Tables.
func (t jwtTables) ForEach(table string, f func(key string, value []byte) bool) {
	if t.tx != nil {
		t.tx.Map(table).ForEach(func(k, v []byte) bool { return f(string(k), v) })
	}
}

var _ jwtkeys.Tables = jwtTables{}

// UserCOSE admits requests whose body is a COSE_Sign1 by a registered user. The validity of the
// user's certificate is not checked, as in CCF.
func (s Set) UserCOSE() frontend.Policy { return userCOSE{s} }

type userCOSE struct{ set Set }

const coseContentType = "application/cose"

func (userCOSE) Name() string { return nameUserCOSE }

func (p userCOSE) Authenticate(c *frontend.Context) (*frontend.Identity, error) {
	mime, ok := c.Req.Lookup("content-type")
	switch {
	case !ok:
		return nil, frontend.Deny("Missing content-type header")
	case mime != coseContentType:
		return nil, frontend.Deny("Content type is not set to %s", coseContentType)
	}
	m, err := cose.ParseUser(c.Req.Body)
	if err != nil {
		// a body that is not a signed request is a 500 and ends the list of policies
		return nil, err
	}
	if !cose.IsSupportedAlg(m.Alg) {
		return nil, frontend.Deny("Unsupported algorithm: %d", m.Alg)
	}
	tx := c.Tx()
	if tx == nil {
		return nil, frontend.Deny("Signer is not a known user")
	}
	present, certPEM, ok := p.set.findUser(tx, m.Kid)
	if !ok {
		return nil, frontend.Deny("Signer is not a known user")
	}
	if err := verifyUserSignature(m, certPEM); err != nil {
		return nil, frontend.Deny("Failed to validate COSE Sign1")
	}
	if err := checkSignedTarget(c, m); err != nil {
		return nil, err
	}
	info, _, err := tables.Users.Get(tx, present)
	if err != nil {
		return nil, err
	}
	account := tables.AccountOf(tx, m.Kid)
	p.set.noteUse(tx, account, m.Kid, present)
	return &frontend.Identity{
		Policy: nameUserCOSE, ID: m.Kid, CertPEM: certPEM, Data: info.UserData,
		Account: account,
		Signed:  &frontend.Signed{Content: m.Payload, Envelope: c.Req.Body, Message: m},
	}, nil
}

// checkSignedTarget refuses a message that was signed for another request, or for any request at an
// endpoint that does not allow that.
func checkSignedTarget(c *frontend.Context, m *cose.Request) error {
	switch {
	case m.Method != "" && m.Method != c.SentMethod(), m.Target != "" && m.Target != c.Req.Target:
		return frontend.Deny("The message is signed for another method or target: sign it for this request, with path and query as they are sent")
	case c.Endpoint.SignedTarget && (m.Method == "" || m.Target == ""):
		return frontend.Deny("This endpoint demands a signed method and target: put concordat.msg.method and concordat.msg.target into the protected header")
	}
	return nil
}

func verifyUserSignature(m *cose.Request, certPEM string) error {
	cert, err := keys.ParseCertPEM([]byte(certPEM))
	if err != nil {
		return err
	}
	key, err := keys.CertKey(cert)
	if err != nil {
		return errors.Join(errNotEC, err)
	}
	return m.Verify(key)
}

var errNotEC = errors.New("the signer's certificate has no EC key")

func (userCOSE) Challenge() string { return `COSE-SIGN1 realm="Signed request access"` }

func (userCOSE) Security() *frontend.SecurityScheme {
	return &frontend.SecurityScheme{Name: nameUserCOSE, Scheme: map[string]any{
		"type": "http", "scheme": "cose_sign1",
		"description": "The request body is a COSE_Sign1 message signed by a user; the protected header names the user as kid.",
	}}
}
