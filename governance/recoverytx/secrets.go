package recoverytx

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/ledger/share"
)

// ErrEntryMissing: the entryRow function of Unseal does not find an entry, because the node's state
// comes from a snapshot. Older secrets are found later, when somebody asks for entries of that
// time.
var ErrEntryMissing = errors.New("this node does not have the entry")

// ErrShares: the shares do not restore the ledger secret.
var ErrShares = errors.New("the shares do not restore the ledger secret")

// Unseal restores the earlier ledger secrets from members' shares, or from a full key. The shares
// unwrap the newest secret, and each secret opens the one before. Shares of 113 bytes, of ledgers
// from before CCF 4.0.9, work too. The result is oldest first, as in a chain.
//
// The state has only the newest row of the chain. entryRow reads an older one, of
// tables.HistoricalSecretTable, from the ledger entry with that seqno.
func Unseal(tx *kv.Tx, shares [][]byte, threshold int,
	entryRow func(stored ledger.Seqno) ([]byte, error)) ([]secret.Link, error) {
	row, ok, err := tables.Shares.Get(tx)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, errors.New("the ledger has no recovery shares: the service was never opened, so there is nothing to recover")
	}
	key, err := share.Combine(shares, threshold)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrShares, err)
	}
	newest, err := share.Unwrap(key, row.WrappedLatestLedgerSecret)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrShares, err)
	}
	return UnsealOlder(tx, newest, entryRow)
}

// NewestSecretLink returns the start of the newest ledger secret in the state, and its row. The
// secret itself is not in the state.
func NewestSecretLink(tx *kv.Tx) (l secret.Link, row tables.HistoricalSecret, err error) {
	row, ok, err := tables.Historical.Get(tx)
	if err != nil {
		return l, row, err
	}
	if !ok {
		return l, row,
			errors.New("the ledger does not tell where its secret begins: the service was never opened, so there is nothing to recover")
	}
	stored, _ := tx.Map(tables.HistoricalSecretTable).Version(tables.Z8)
	l = secret.Link{Start: stored + 1, PreviousStored: &stored}
	if row.NextVersion != nil {
		l.Start = *row.NextVersion
	}
	return l, row, nil
}

// UnsealOlder finds the secrets before the newest ledger secret, as Unseal does.
func UnsealOlder(tx *kv.Tx, newest *secret.Secret,
	entryRow func(stored ledger.Seqno) ([]byte, error)) ([]secret.Link, error) {
	latest, row, err := NewestSecretLink(tx)
	if err != nil {
		return nil, err
	}
	stored := *latest.PreviousStored
	latest.Secret = newest
	found := []secret.Link{latest}
	for row.PreviousLedgerSecret != nil {
		if found, err = appendOlderSecret(found, row.PreviousLedgerSecret, stored); err != nil {
			return nil, err
		}
		next := row.PreviousLedgerSecret.PreviousSecretStoredVersion
		if next == nil {
			break // the first row of old ledgers
		}
		if *next == 0 || *next >= stored {
			return nil, fmt.Errorf("the row of %s at %d says that the one before is at %d: this cannot be", tables.HistoricalSecretTable, stored, *next)
		}
		stored = *next
		b, err := entryRow(stored)
		if errors.Is(err, ErrEntryMissing) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%w: reading entry %d: %w", governance.ErrSecretsUnavailable,
				stored, err)
		}
		row = tables.HistoricalSecret{}
		if err := jsondoc.Unmarshal(b, &row); err != nil {
			return nil, fmt.Errorf("the row of %s at %d: %w",
				tables.HistoricalSecretTable, stored, err)
		}
	}
	slices.Reverse(found)
	return found, nil
}

// ErrForged: somebody without the ledger secret wrote the ledger.
var ErrForged = errors.New("the end of this ledger was not written with its ledger secret: it is forged or damaged, and nobody gets the secrets")

// VerifyLastSignature checks that the old ledger was written with its newest secret, before any
// node gets that secret.
//
// Signatures are not enough: every node has the service's key, so a thief who broke one node can
// sign a ledger with his own members and nodes. But he has no secret of a later rekey, and the tag
// of the last signature transaction covers the root over everything before it. The entry may come
// from a disk that changed meanwhile; the root does not.
func VerifyLastSignature(tx *kv.Tx, newest *secret.Secret, lastSignature []byte) error {
	root, err := lastRoot(tx)
	if err != nil {
		return err
	}
	e, err := ledger.ParseEntry(lastSignature)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrForged, err)
	}
	_, signed, err := receipt.SignedRoot(e.Public.Writes)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrForged, err)
	}
	if signed != root {
		return fmt.Errorf("%w: entry %v signs another root than the one that the service continues from",
			ErrForged, e.ID())
	}
	if _, err := newest.OpenBytes(e); err != nil {
		return fmt.Errorf("%w: %w", ErrForged, err)
	}
	return nil
}

// appendOlderSecret adds a sealed secret to those found, newest first. A service that was opened
// twice has two rows for one secret. Only the newer row opens with the next secret.
func appendOlderSecret(found []secret.Link, p *tables.PreviousSecret,
	at ledger.Seqno) ([]secret.Link, error) {
	newer := found[len(found)-1]
	if p.Version >= newer.Start {
		return found, nil
	}
	s, err := newer.Secret.OpenOlder(p.EncryptedData)
	if err != nil {
		return nil, fmt.Errorf("the ledger secret from %d, in the row of %s at %d, does not open with the one from %d: %w",
			p.Version, tables.HistoricalSecretTable, at, newer.Start, err)
	}
	return append(found, secret.Link{
		Start: p.Version, Secret: s, PreviousStored: p.PreviousSecretStoredVersion,
	}), nil
}

// DistributeSecrets writes the secrets for every node that is trusted now. CCF adds the nodes of
// the service before, which no longer run, and one of them may never have been trusted by any
// member.
func DistributeSecrets(tx *kv.Tx, links []secret.Link, rand io.Reader) error {
	row := map[string][]tables.NodeSecret{}
	var failed error
	err := tables.Nodes.Each(tx, func(id string, n tables.NodeInfo) bool {
		if n.Status == tables.NodeTrusted {
			row[id], failed = sealSecrets(tx, links, id, n.EncryptionPubKey, rand)
		}
		if failed != nil {
			failed = fmt.Errorf("encryption key of node %s: %w", id, failed)
		}
		return failed == nil
	})
	if err := errors.Join(err, failed); err != nil {
		return err
	}
	if len(row) == 0 || len(links) == 0 {
		return fmt.Errorf("there are %d trusted nodes and %d secrets to hand to them",
			len(row), len(links))
	}
	return tables.EncryptedSecrets.Put(tx, row)
}

func sealSecrets(tx *kv.Tx, links []secret.Link, id, pem string,
	rand io.Reader) ([]tables.NodeSecret, error) {
	var part []tables.NodeSecret
	for _, l := range slices.SortedFunc(slices.Values(links), byStart) {
		sealed, err := governance.SealForNode(tx, rand, id, pem, l.Secret.Bytes())
		if err != nil {
			return nil, err
		}
		start := l.Start
		part = append(part, tables.NodeSecret{
			EncryptedSecret: sealed, PreviousSecretStoredVersion: l.PreviousStored, Version: &start,
		})
	}
	return part, nil
}

func byStart(a, b secret.Link) int {
	switch {
	case a.Start < b.Start:
		return -1
	case a.Start > b.Start:
		return 1
	}
	return 0
}

// OpenNodeSecrets opens a node's part of a row of tables.EncryptedSecretsTable, oldest secret
// first. It returns nothing if the row has no earlier secrets for this node: then the row is that
// of a rekey, or the node was not trusted in time.
func OpenNodeSecrets(row []byte, nodeID string, key *keys.EncryptionKey) ([]secret.Link, error) {
	var parts map[string][]tables.NodeSecret
	if err := jsondoc.Unmarshal(row, &parts); err != nil {
		return nil, fmt.Errorf("the row of %s: %w", tables.EncryptedSecretsTable, err)
	}
	var links []secret.Link
	for _, p := range parts[nodeID] {
		if p.Version == nil {
			continue
		}
		plain, err := key.Open(keys.SecretFor(nodeID), p.EncryptedSecret)
		if err != nil {
			return nil, fmt.Errorf("the ledger secret from %d is not sealed for this node: %w",
				*p.Version, err)
		}
		s, err := secret.FromBytes(plain)
		if err != nil {
			return nil, fmt.Errorf("the ledger secret from %d: %w", *p.Version, err)
		}
		links = append(links, secret.Link{
			Start: *p.Version, Secret: s, PreviousStored: p.PreviousSecretStoredVersion,
		})
	}
	slices.SortFunc(links, byStart)
	return links, nil
}
