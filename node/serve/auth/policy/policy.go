// Package policy has the authentication policies that endpoints and applications name: client
// certificates, bearer tokens, requests signed by users, and their conjunction. Policies for
// requests signed by members belong to the governance API.
//
// Only org_cert validates a chain of certificates. Otherwise trust rests on the exact certificate
// that governance registered, found by the digest of its bytes. Each response depends only on the
// request and on tables read in the request's own transaction.
package policy

import (
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// Names of the policies in metadata, error details and the caller object.
const (
	nameNoAuth     = "no_auth"
	nameUserCert   = "user_cert"
	nameMemberCert = "member_cert"
	nameAnyCert    = "any_cert"
	nameOrgCert    = "org_cert"
	nameNodeCert   = "node_cert"
	nameJWT        = "jwt"
	nameUserCOSE   = "user_cose_sign1"
)

// Set makes policies that share a clock.
type Set struct {
	// Now is untrusted host time. The validity of certificates and tokens is checked against it, as
	// in CCF.
	Now func() time.Time
	// OnSuccessorUsed, if set, is told the id of a certificate that a user shows while the former
	// one still lasts. It must not wait.
	OnSuccessorUsed func(id string)
}

// ForApps returns the policies that an application's metadata may name.
func (s Set) ForApps() map[string]frontend.Policy {
	m := map[string]frontend.Policy{}
	for _, p := range []frontend.Policy{
		s.NoAuth(), s.UserCert(), s.MemberCert(), s.AnyCert(), s.JWT(), s.UserCOSE(),
		s.OrgCert(), frontend.SchedulerPolicy{},
	} {
		m[p.Name()] = p
	}
	return m
}

// NoAuth admits everyone.
func (s Set) NoAuth() frontend.Policy { return noAuth{} }

// UserCert admits registered users by their TLS certificate, within its validity.
func (s Set) UserCert() frontend.Policy { return certPolicy{nameUserCert, s.authenticateUser} }

// MemberCert admits members by their TLS certificate, even an expired one: governance ends a
// membership.
func (s Set) MemberCert() frontend.Policy { return certPolicy{nameMemberCert, authenticateMember} }

// AnyCert admits all clients that present a currently valid TLS certificate.
func (s Set) AnyCert() frontend.Policy { return certPolicy{nameAnyCert, s.authenticateAnyCert} }

// NodeCert admits nodes of this service, by the key of their TLS certificate.
func (s Set) NodeCert() frontend.Policy { return certPolicy{nameNodeCert, authenticateNode} }

type noAuth struct{}

func (noAuth) Name() string { return nameNoAuth }

func (noAuth) Authenticate(*frontend.Context) (*frontend.Identity, error) {
	return &frontend.Identity{Policy: nameNoAuth}, nil
}

func (noAuth) Challenge() string { return "" }

// Security returns an empty requirement: the operation may be called without credentials.
func (noAuth) Security() *frontend.SecurityScheme { return &frontend.SecurityScheme{} }

// certPolicy is a policy about the TLS client certificate. It has neither a challenge nor a
// security scheme.
type certPolicy struct {
	name         string
	authenticate func(c *frontend.Context) (*frontend.Identity, error)
}

func (p certPolicy) Name() string { return p.name }

func (p certPolicy) Authenticate(c *frontend.Context) (*frontend.Identity, error) {
	id, err := p.authenticate(c)
	if err != nil {
		return nil, err
	}
	id.Policy = p.name
	return id, nil
}

func (certPolicy) Challenge() string { return "" }

func (certPolicy) Security() *frontend.SecurityScheme { return nil }

func (s Set) authenticateUser(c *frontend.Context) (*frontend.Identity, error) {
	id := c.Session.PeerID()
	if id == "" {
		return nil, frontend.Deny("No caller user certificate")
	}
	tx := c.Tx()
	if tx == nil {
		return nil, frontend.Deny("Could not find matching user certificate")
	}
	version, cacheable := readTablesVersion(tx, tables.UserCerts.Name, tables.Users.Name)
	if u, ok := c.Session.Caller.(*cachedUser); ok && cacheable && u.version == version {
		return u.identity(c), s.checkCertValidity(c)
	}
	present, _, known := s.findUser(tx, id)
	if !known {
		return nil, frontend.Deny("Could not find matching user certificate")
	}
	if err := s.checkCertValidity(c); err != nil {
		return nil, err
	}
	info, _, err := tables.Users.Get(tx, present)
	if err != nil {
		return nil, err
	}
	u := &cachedUser{version: version, account: tables.AccountOf(tx, id), data: info.UserData}
	overlaps := s.noteUse(tx, u.account, id, present)
	if cacheable && !overlaps && len(info.UserData) <= maxCachedUserData {
		c.Session.Caller = u
	}
	return u.identity(c), nil
}

// findUser looks up a user's present certificate, or the former one while that lasts. It returns
// the id under which the tables have the user, and the certificate that was asked for.
func (s Set) findUser(tx *kv.Tx, id string) (present, certPEM string, known bool) {
	if certPEM, known = tables.UserCerts.PEM(tx, id); known {
		return id, certPEM, true
	}
	row, found := tables.FindOverlap(tx, id)
	return row.Successor, row.Cert, found && s.Now().Before(row.Until.Time())
}

// noteUse reports whether the account of an authenticated user has two certificates. A use of the
// present one then ends the other.
func (s Set) noteUse(tx *kv.Tx, account, id, present string) (overlaps bool) {
	overlaps = tx.Map(tables.UsersOverlaps).Has([]byte(account))
	if overlaps && id == present && s.OnSuccessorUsed != nil {
		s.OnSuccessorUsed(id)
	}
	return overlaps
}

// maxCachedUserData bounds the data of a user that a session caches.
const maxCachedUserData = 4 << 10

// cachedUser is the user of a session's certificate. The result holds as long as the tables of
// users do not change. A certificate gets its account in the transaction that registers it. The
// two certificates of an overlap are not cached.
type cachedUser struct {
	version tablesVersion
	account string
	data    []byte
}

func (u *cachedUser) identity(c *frontend.Context) *frontend.Identity {
	return &frontend.Identity{
		ID: c.Session.PeerID(), Account: u.account, CertPEM: c.Session.PeerPEM(), Data: u.data,
	}
}

// tablesVersion identifies the content of two tables: the seqnos of their newest changes, and the
// view, since an election can replace those changes.
type tablesVersion struct {
	view          ledger.View
	first, second ledger.Seqno
}

// readTablesVersion returns false when the transaction sees a state that these numbers do not
// identify.
func readTablesVersion(tx *kv.Tx, first, second string) (v tablesVersion, cacheable bool) {
	var firstKnown, secondKnown bool
	v.view = tx.SnapshotID().View
	v.first, firstKnown = tx.Map(first).Modified()
	v.second, secondKnown = tx.Map(second).Modified()
	return v, firstKnown && secondKnown
}

func authenticateMember(c *frontend.Context) (*frontend.Identity, error) {
	id := c.Session.PeerID()
	if id == "" {
		return nil, frontend.Deny("No caller member certificate")
	}
	tx := c.Tx()
	if tx == nil || !tables.MemberCerts.Has(tx, id) {
		return nil, frontend.Deny("Could not find matching member certificate")
	}
	info, _, err := tables.Members.Get(tx, id)
	if err != nil {
		return nil, err
	}
	return &frontend.Identity{
		ID: id, Account: "member:" + id, CertPEM: c.Session.PeerPEM(), Data: info.MemberData,
	}, nil
}

func (s Set) authenticateAnyCert(c *frontend.Context) (*frontend.Identity, error) {
	if c.Session.PeerDER == nil {
		return nil, frontend.Deny("No caller certificate")
	}
	if err := s.checkCertValidity(c); err != nil {
		return nil, err
	}
	return &frontend.Identity{
		Account: "cert:" + c.Session.PeerID(), CertPEM: c.Session.PeerPEM(),
	}, nil
}

func authenticateNode(c *frontend.Context) (*frontend.Identity, error) {
	if c.Session.PeerDER == nil {
		return nil, frontend.Deny("No caller node certificate")
	}
	cert, err := c.Session.PeerCertificate()
	if err != nil {
		return nil, frontend.Deny("Could not find matching node certificate")
	}
	id, tx := keys.CertKeyID(cert), c.Tx()
	if tx == nil {
		return nil, frontend.Deny("Could not find matching node certificate")
	}
	if _, known, err := tables.Nodes.Get(tx, id); err != nil {
		return nil, err
	} else if !known {
		return nil, frontend.Deny("Could not find matching node certificate")
	}
	return &frontend.Identity{ID: id, CertPEM: c.Session.PeerPEM()}, nil
}

func (s Set) checkCertValidity(c *frontend.Context) error {
	cert, err := c.Session.PeerCertificate()
	if err != nil {
		return frontend.Deny("Could not parse caller certificate")
	}
	now := s.Now()
	switch {
	case now.Before(cert.NotBefore):
		return frontend.Deny("Current time %d is before certificate's Not Before validity period %d", now.Unix(), cert.NotBefore.Unix())
	case now.After(cert.NotAfter):
		return frontend.Deny("Current time %d is after certificate's Not After validity period %d",
			now.Unix(), cert.NotAfter.Unix())
	}
	return nil
}
