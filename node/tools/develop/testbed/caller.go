package testbed

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/js-apps/events"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/serve/auth/jwt"
	"concordat/node/tools/develop/dev"
)

// Caller has the credentials of a client. The zero value is anonymous.
type Caller struct {
	// ID and Account are those that the application sees.
	ID      string `json:"id"`
	Account string `json:"account"`
	// Authorization is the value of that header, for the bearer of a token.
	Authorization string `json:"authorization"`

	key          *keys.PrivateKey
	certDER      []byte
	organisation string
}

// defaultIssuer is the claim iss of a token without one.
const defaultIssuer = "https://issuer.example"

// User registers a user with data in JSON, or nil. A name keeps its certificate.
func (s *Service) User(name string, data []byte) (*Caller, error) {
	c, err := s.ensureHolder("", name)
	if err != nil {
		return nil, err
	}
	return c, s.Update(func(tx *kv.Tx) error {
		tables.UserCerts.Put(tx, c.ID, keys.CertPEM(c.certDER))
		return tables.Users.Put(tx, c.ID, tables.UserInfo{UserData: data})
	})
}

// Member does the same for an active member.
func (s *Service) Member(name string, data []byte) (*Caller, error) {
	c, err := s.ensureHolder("member:", name)
	if err != nil {
		return nil, err
	}
	return c, s.Update(func(tx *kv.Tx) error {
		tables.MemberCerts.Put(tx, c.ID, keys.CertPEM(c.certDER))
		info := tables.MemberInfo{MemberData: data, Status: tables.MemberActive}
		return tables.Members.Put(tx, c.ID, info)
	})
}

func (s *Service) ensureHolder(accountPrefix, name string) (*Caller, error) {
	c, err := remember(s.keys, accountPrefix+"/"+name,
		func() (*Caller, error) { return newHolder(accountPrefix, name) })
	if err == nil {
		s.trace.noteCaller(c, name)
	}
	return c, err
}

func newHolder(accountPrefix, name string) (*Caller, error) {
	key, certPEM, err := keys.NewIdentity(rand.Reader, elliptic.P256(), name, always)
	if err != nil {
		return nil, fmt.Errorf("the name %q: %w", name, err)
	}
	cert, err := keys.ParseCertPEM(certPEM)
	if err != nil {
		return nil, err
	}
	id := keys.CertID(cert.Raw)
	return &Caller{ID: id, Account: accountPrefix + id, key: key, certDER: cert.Raw}, nil
}

// Token returns the bearer of a token with these claims, and makes the service trust its issuer.
// Without exp it does not expire.
func (s *Service) Token(claims map[string]any) (*Caller, error) {
	all := map[string]any{"iss": defaultIssuer, "exp": always.NotAfter.Unix()}
	maps.Copy(all, claims)
	name, _ := all["iss"].(string)
	if name == "" {
		return nil, errors.New("the claim iss must be a text")
	}
	payload, err := json.Marshal(all)
	if err != nil {
		return nil, err
	}
	issuer := dev.TokenIssuer{
		Name: name, Key: s.ledger.key, KeyID: fmt.Sprintf("%x", sha256.Sum256([]byte(name))),
	}
	token, err := issuer.Sign(payload)
	if err != nil {
		return nil, err
	}
	subject, _ := all["sub"].(string)
	c := &Caller{Account: jwt.Account(name, name, subject), Authorization: "Bearer " + token}
	s.trace.noteCaller(c, subject)
	return c, s.trustIssuer(&issuer)
}

func (s *Service) trustIssuer(issuer *dev.TokenIssuer) error {
	keySet, err := issuer.KeySet()
	if err != nil {
		return err
	}
	text, err := json.Marshal(keySet)
	if err != nil {
		return err
	}
	return s.Update(func(tx *kv.Tx) error {
		return governance.ImportJWTKeys(tx, issuer.Name, text)
	})
}

// Events returns the values of the events that are kept for a caller's account, oldest first.
func (s *Service) Events(c *Caller) ([]json.RawMessage, error) {
	tx := s.ledger.Begin()
	defer tx.Release()
	values := []json.RawMessage{}
	var after *events.Cursor
	for {
		page, err := events.Read(tx, c.Account, after, s.ledger.Committed().Seqno)
		if err != nil || len(page.Events) == 0 {
			return values, err
		}
		for _, e := range page.Events {
			values = append(values, bytes.Clone(e.Value))
		}
		after = &page.Next
	}
}
