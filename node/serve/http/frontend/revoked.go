package frontend

import (
	"crypto/x509"
)

// This file asks the list of revoked keys for each caller, so that no policy has to.

// CheckKey returns a *Denied if members have revoked the key of a certificate in PEM. A request
// with a transaction asks in that, so it cannot commit after the vote.
func (c *Context) CheckKey(certPEM string) error {
	check := c.Frontend.cfg.CheckKey
	if check == nil || certPEM == "" || c.Ledger() == nil {
		return nil
	}
	tx := c.tx
	switch {
	case tx != nil:
	case c.Endpoint != nil && c.Endpoint.Mode == ReadWrite:
		tx = c.Tx()
	default: // the response must not name a transaction for this
		tx = c.Ledger().Begin()
		defer tx.Release()
	}
	if err := check(tx, certPEM); err != nil {
		return Deny("The key is refused: %v", err)
	}
	return nil
}

// checkCallerKeys checks the keys on which an identity may rest.
func (c *Context) checkCallerKeys(id *Identity) error {
	switch {
	case id == nil, id.Policy == "no_auth", id.JWT != nil:
		return nil
	case id.Signed != nil:
		return c.CheckKey(id.CertPEM)
	case id.Each == nil:
		return c.CheckKey(c.Session.PeerPEM())
	}
	for _, name := range id.Names {
		if err := c.checkCallerKeys(id.Each[name]); err != nil {
			return err
		}
	}
	return nil
}

// PeerCertificate returns the client's TLS certificate, for handlers that admit callers themselves.
// It returns nil if there is none, or if its key is revoked.
func (c *Context) PeerCertificate() *x509.Certificate {
	if c.CheckKey(c.Session.PeerPEM()) != nil {
		return nil
	}
	cert, _ := c.Session.PeerCertificate() // TLS refuses one that cannot be parsed
	return cert
}
