package service

import (
	"bytes"
	"errors"
	"io/fs"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/ledger/share"
	"concordat/tests/fixture"
)

// Ledger returns every entry in a ledger folder, from the first on. A running node renames its
// files, so a walk may have to start again.
func Ledger(t testing.TB, dir string) []*ledger.Entry {
	t.Helper()
	for end := time.Now().Add(Timeout); ; {
		list, err := readEntries(dir)
		if err == nil {
			return list
		}
		if !errors.Is(err, fs.ErrNotExist) || time.Now().After(end) {
			t.Fatalf("%s: %v", dir, err)
		}
	}
}

func readEntries(dir string) (list []*ledger.Entry, err error) {
	d, err := chunk.OpenDir(dir)
	if err != nil {
		return nil, err
	}
	err = d.Entries(func(_ ledger.Seqno, raw []byte) error {
		e, err := ledger.ParseEntry(bytes.Clone(raw))
		list = append(list, e)
		return err
	})
	return list, err
}

// RecoverSecret returns the newest ledger secret, which members recover with their shares as after
// a disaster. Their keys are by member id.
func RecoverSecret(t testing.TB, history []*ledger.Entry, members map[string]*keys.EncryptionKey,
	threshold int) *secret.Secret {
	t.Helper()
	var row tables.RecoveryShares
	for _, e := range history {
		if text, ok := e.Public.Writes.Single(tables.RecoverySharesTable); ok {
			row = tables.RecoveryShares{}
			fixture.Decode(t, text, &row)
		}
	}
	var shares [][]byte
	for id, key := range members {
		if sealed, ok := row.EncryptedShares[id]; ok && len(shares) < threshold {
			shares = append(shares, fixture.Must(key.Decrypt(sealed))(t))
		}
	}
	key := fixture.Must(share.Combine(shares, threshold))(t)
	return fixture.Must(share.Unwrap(key, row.WrappedLatestLedgerSecret))(t)
}
