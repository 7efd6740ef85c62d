package jwks

import (
	"context"
	"errors"
	"fmt"

	"concordat/governance"
	"concordat/governance/jwtkeys"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
)

// Ledger is the part of consensus that the refresh uses.
type Ledger interface {
	CanReplicate() bool
	// WaitDeposed waits until this node is no longer the primary, and returns nil then. It fails
	// when ctx ends.
	WaitDeposed(ctx context.Context) error
	Begin() *kv.Tx
	// Submit sequences a transaction and releases it. It fails with
	// refusal.ErrConflict when the transaction must run again.
	Submit(*kv.Tx) (ledger.TxID, error)
}

// Reasons for which keys are not stored.
var (
	errNoIssuer  = errors.New("is not an issuer of tokens: members add it with set_jwt_issuer")
	errNotAuto   = errors.New("does not have auto_refresh: members set its keys")
	errChanged   = errors.New("members changed the issuer or its CA bundle meanwhile")
	errContended = errors.New("the token keys could not be written: other transactions changed their tables each time")
)

// Import stores the usable keys of a set, for an issuer whose keys are refreshed automatically.
// After an error the transaction must be dropped.
func Import(tx *kv.Tx, issuer string, jwks []byte) error {
	usable, _, err := jwtkeys.FilterUsable(jwks)
	if err != nil {
		return err
	}
	return importKeys(tx, issuer, usable)
}

func importKeys(tx *kv.Tx, issuer string, jwks []byte) error {
	row, ok, err := tables.JWTIssuers.Get(tx, issuer)
	switch {
	case err != nil:
		return err
	case !ok:
		return fmt.Errorf("%q %w", truncateForLog(issuer), errNoIssuer)
	case !row.AutoRefresh:
		return fmt.Errorf("%q %w", truncateForLog(issuer), errNotAuto)
	}
	return governance.ImportJWTKeys(tx, issuer, jwks)
}

// issuerSnapshot is an issuer, as in the tables before its keys were fetched.
type issuerSnapshot struct {
	Issuer
	row string // row of the table of issuers
}

// readAutoRefreshIssuers lists the issuers with auto_refresh, in the order of their URLs.
func readAutoRefreshIssuers(tx *kv.Tx) (list []issuerSnapshot, err error) {
	err = tables.JWTIssuers.Each(tx, func(issuer string, row tables.JWTIssuer) bool {
		if row.AutoRefresh {
			list = append(list, readIssuerSnapshot(tx, issuer, row))
		}
		return true
	})
	return list, errors.Join(err, tx.Err())
}

func readIssuerSnapshot(tx *kv.Tx, issuer string, row tables.JWTIssuer) issuerSnapshot {
	s := issuerSnapshot{Issuer: Issuer{URL: issuer, Bundle: row.CACertBundleName}}
	raw, _ := tables.Bytes{Name: tables.JWTIssuersTable}.Get(tx, issuer)
	s.row = string(raw)
	// an empty bundle is refused when it is used
	s.PEM, _, _ = tables.CACertBundles.Get(tx, row.CACertBundleName)
	return s
}

// maxAttempts bounds how often a transaction runs again. It conflicts with governance and with
// refreshes of issuers that share a kid, and both are rare.
const maxAttempts = 100

// storeKeys writes an issuer's keys if anything changed. Otherwise the id is zero.
func (s issuerSnapshot) storeKeys(ctx context.Context, l Ledger, jwks []byte) (ledger.TxID, error) {
	for range maxAttempts {
		if ctx.Err() != nil {
			return ledger.TxID{}, context.Cause(ctx)
		}
		tx := l.Begin()
		if err := errors.Join(s.writeIfUnchanged(tx, jwks), tx.Err()); err != nil || !tx.Wrote() {
			tx.Release()
			return ledger.TxID{}, err
		}
		id, err := l.Submit(tx)
		if !errors.Is(err, refusal.ErrConflict) {
			return id, err
		}
	}
	return ledger.TxID{}, errContended
}

func (s issuerSnapshot) writeIfUnchanged(tx *kv.Tx, jwks []byte) error {
	row, ok, err := tables.JWTIssuers.Get(tx, s.URL)
	if err != nil {
		return err
	}
	if !ok || s != readIssuerSnapshot(tx, s.URL, row) {
		return errChanged
	}
	return importKeys(tx, s.URL, jwks)
}
