package policy

import (
	"crypto/sha256"
	"sync/atomic"
	"time"

	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/node/serve/http/frontend"
)

// OrgCert admits clients whose TLS certificate chains to the authority of an organisation.
func (s Set) OrgCert() frontend.Policy {
	p := &orgPolicy{now: s.Now}
	p.certPolicy = certPolicy{nameOrgCert, p.authenticateChain}
	return p
}

// orgPolicy verifies a chain once for each state of the authorities and their revocations. Each
// request compares that state and the time, so an open connection outlasts neither.
type orgPolicy struct {
	certPolicy
	now   func() time.Time
	cache atomic.Pointer[orgCache]
}

// orgCache has what follows from one state.
type orgCache struct {
	version     tablesVersion
	authorities *orgcert.Authorities
	// verdicts are by the digest of a chain. They serve new connections and streams of HTTP/2.
	verdicts keys.Memo[*orgVerdict]
}

// orgVerdict is a caller or a refusal, with the state and the time for which it holds.
type orgVerdict struct {
	version tablesVersion
	valid   keys.Validity
	caller  frontend.OrgCaller
	account string
	issuers []string
	refusal error
}

// refusalLifetime spares a node the signatures of a refused chain at each request. It is short,
// since a certificate may be about to become valid.
const refusalLifetime = time.Second

func (v *orgVerdict) holds(version tablesVersion, now time.Time) bool {
	return v != nil && v.version == version &&
		!now.Before(v.valid.NotBefore) && !now.After(v.valid.NotAfter)
}

func (p *orgPolicy) authenticateChain(c *frontend.Context) (*frontend.Identity, error) {
	switch {
	case c.Session.PeerDER == nil:
		return nil, frontend.Deny("No caller certificate")
	case c.Tx() == nil:
		return nil, frontend.Deny("This node knows no organisation yet")
	}
	v := p.findVerdict(c)
	if v.refusal != nil {
		return nil, v.refusal
	}
	for _, issuer := range v.issuers {
		if err := c.CheckKey(issuer); err != nil {
			return nil, err
		}
	}
	return &frontend.Identity{
		ID: c.Session.PeerID(), Account: v.account, CertPEM: c.Session.PeerPEM(), Org: &v.caller,
	}, nil
}

func (p *orgPolicy) findVerdict(c *frontend.Context) *orgVerdict {
	tx, now := c.Tx(), p.now()
	version, cacheable := readTablesVersion(tx,
		tables.OrgAuthoritiesTable, tables.RevokedCertsTable)
	if v, _ := c.Session.Caller.(*orgVerdict); cacheable && v.holds(version, now) {
		return v
	}
	cache := p.cache.Load()
	if !cacheable || cache == nil || cache.version != version {
		cache = &orgCache{version: version, authorities: orgcert.Read(tx)}
		if cacheable && tx.Err() == nil {
			p.cache.Store(cache)
		}
	}
	key := digestChain(c)
	v, _ := cache.verdicts.Get(key)
	if !v.holds(version, now) {
		v = cache.verify(c, now)
		if !cacheable || tx.Err() != nil { // a read that failed may have missed a revocation
			return v
		}
		cache.verdicts.Put(key, v)
	}
	if v.refusal == nil { // otherwise the session may have the caller of another policy
		c.Session.Caller = v
	}
	return v
}

func digestChain(c *frontend.Context) []byte {
	key := []byte(c.Session.PeerID())
	for _, der := range c.Session.PeerIssuers {
		sum := sha256.Sum256(der)
		key = append(key, sum[:]...)
	}
	return key
}

func (cache *orgCache) verify(c *frontend.Context, now time.Time) *orgVerdict {
	found, err := cache.authorities.Verify(c.Tx(), c.Session.PeerDER, c.Session.PeerIssuers, now)
	if err != nil {
		return &orgVerdict{
			version: cache.version, refusal: frontend.Deny("The certificate is refused: %v", err),
			valid: keys.Validity{NotBefore: now, NotAfter: now.Add(refusalLifetime)},
		}
	}
	return &orgVerdict{
		version: cache.version, valid: found.Valid, account: found.Account, issuers: found.Issuers,
		caller: frontend.OrgCaller{Organisation: found.Organisation, Subject: found.Subject},
	}
}
