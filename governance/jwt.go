package governance

import (
	"errors"
	"log/slog"

	"concordat/governance/jwtkeys"
	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// jwtTables passes a transaction to the pure functions of package jwtkeys.
type jwtTables struct{ tx *kv.Tx }

func (t jwtTables) Get(table, key string) ([]byte, bool) {
	return tables.Bytes{Name: table}.Get(t.tx, key)
}

func (t jwtTables) ForEach(table string, f func(key string, value []byte) bool) {
	tables.Bytes{Name: table}.Each(t.tx, f)
}

// Errors that scripts see when keys cannot be changed. The reason is in the log.
var (
	ErrSetJWTKeys    = errors.New("set_jwt_public_signing_keys() failed")
	ErrRemoveJWTKeys = errors.New("remove_jwt_public_signing_keys() failed")
)

// SetJWTPublicSigningKeys implements ccf.setJwtPublicSigningKeys.
func (a *nodeActions) SetJWTPublicSigningKeys(issuer string, _, jwks []byte) error {
	return a.maskKeyError(ImportJWTKeys(a.tx, issuer, jwks), ErrSetJWTKeys)
}

// RemoveJWTPublicSigningKeys implements ccf.removeJwtPublicSigningKeys.
func (a *nodeActions) RemoveJWTPublicSigningKeys(issuer string) error {
	return a.maskKeyError(RemoveJWTKeys(a.tx, issuer), ErrRemoveJWTKeys)
}

// ImportJWTKeys stores the keys that an issuer publishes. The automatic refresh uses it. The rules
// are those of ccf.setJwtPublicSigningKeys. Rows that would not change are not written. After an
// error the transaction must be dropped.
func ImportJWTKeys(tx *kv.Tx, issuer string, jwks []byte) error {
	changes, err := jwtkeys.Import(issuer, jwks, jwtTables{tx})
	if err != nil {
		return err
	}
	storeJWTKeys(tx, changes)
	return nil
}

// RemoveJWTKeys removes the keys of an issuer, as ccf.removeJwtPublicSigningKeys does.
func RemoveJWTKeys(tx *kv.Tx, issuer string) error {
	changes, err := jwtkeys.Remove(issuer, jwtTables{tx})
	if err != nil {
		return err
	}
	storeJWTKeys(tx, changes)
	return nil
}

func storeJWTKeys(tx *kv.Tx, changes []jwtkeys.Change) {
	for _, c := range changes {
		table := tables.Bytes{Name: c.Table}
		if c.Value == nil {
			table.Delete(tx, c.Key)
		} else {
			table.Put(tx, c.Key, c.Value)
		}
	}
}

// maskKeyError logs err, and returns in its place the error that a script may see.
func (a *nodeActions) maskKeyError(err, scriptErr error) error {
	if err == nil {
		return nil
	}
	if a.log != nil {
		a.log(slog.LevelError, "gov", err.Error())
	}
	return scriptErr
}
