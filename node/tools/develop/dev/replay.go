package dev

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"slices"

	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/padding"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
	"concordat/ledger/secret"
)

// ledgerPrefix has a ledger's data about one transaction and the time before it.
type ledgerPrefix struct {
	entry  *ledger.Entry
	writes ledger.WriteSet // public and private, in order of table
	state  *kv.Store       // before the transaction
	views  []viewStart     // of the entries before it

	isPadded bool
}

type viewStart struct {
	first ledger.Seqno
	view  ledger.View
}

func newState() *kv.Store {
	return kv.New(kv.NewMemBase(), kv.Options{CacheBytes: kv.MinCacheBytes})
}

// secretTables lists the tables with the ledger's data about its secrets.
var secretTables = []string{
	tables.ServiceConfigTable, tables.HistoricalSecretTable, tables.RecoverySharesTable,
}

// scanPublicPart reads the public part of the ledger once. It finds the transaction, and fills a
// state with the data for opening private tables. That has only the last rows and is not applied
// entry by entry, because nothing proves the entries yet.
func scanPublicPart(d *chunk.Dir, id ledger.TxID, state *kv.Store) (found, signed bool, err error) {
	last := map[string]kv.MapBatch{}
	err = d.WalkParsed(1, func(e *ledger.Entry, _ chunk.Item) error {
		if e.Seqno == id.Seqno {
			if e.ID() != id {
				return fmt.Errorf("%w: in its place is %s: the primary of view %d was replaced before others had it", ErrUnknown, e.ID(), id.View)
			}
			found = true
		}
		signed = signed || e.Seqno > id.Seqno && prefix.IsSignature(e)
		for _, name := range secretTables {
			if value, ok := e.Public.Writes.Single(name); ok {
				last[name] = kv.MapBatch{
					Name: name, Row: kv.MapRow{Version: e.Seqno},
					Puts: []kv.Row{{Key: tables.Z8, Value: value, Version: e.Seqno}},
				}
			}
		}
		return nil
	})
	// A fault after the transaction, such as an incomplete entry, does not matter.
	if err != nil && !(found && signed) {
		return found, signed, err
	}
	next, stop := iter.Pull(maps.Values(last))
	defer stop()
	return found, signed, state.Load(ledger.TxID{View: 1, Seqno: d.Last()},
		func() (kv.MapBatch, bool, error) {
			part, ok := next()
			return part, ok, nil
		})
}

// recoverSecrets recovers the ledger secrets with members' keys, as a recovery of the service does.
func recoverSecrets(d *chunk.Dir, state *kv.Store, pems [][]byte) (prefix.ChainSecrets, error) {
	known := prefix.ChainSecrets{Chain: &secret.Chain{}}
	tx := state.Begin()
	defer tx.Release()
	shares, err := decryptShares(tx, pems)
	if err != nil {
		return known, err
	}
	config, _, err := tables.Config.Get(tx)
	if err != nil {
		return known, err
	}
	links, err := recoverytx.Unseal(tx, shares, int(config.RecoveryThreshold),
		func(stored ledger.Seqno) ([]byte, error) {
			e, err := d.Parse(stored)
			if err != nil {
				return nil, err
			}
			row, _ := e.Public.Writes.Single(tables.HistoricalSecretTable)
			return row, nil
		})
	if err != nil {
		return known, fmt.Errorf("recovering the ledger secret: %w", err)
	}
	for _, l := range links {
		if err := known.Add(l.Start, l.Secret, l.PreviousStored); err != nil {
			return known, err
		}
	}
	return known, nil
}

// decryptShares opens the recovery shares of the members whose keys are given.
func decryptShares(tx *kv.Tx, pems [][]byte) (shares [][]byte, err error) {
	row, ok, err := tables.Shares.Get(tx)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, errors.New("the ledger holds no recovery shares yet: the service was not opened")
	}
	for _, pem := range pems {
		key, err := keys.ParseEncryptionKeyPEM(pem)
		if err != nil {
			return nil, fmt.Errorf("a member's recovery key: %w", err)
		}
		for _, b := range row.EncryptedShares {
			if plain, err := key.Decrypt(b); err == nil {
				shares = append(shares, plain)
				break
			}
		}
	}
	if len(shares) == 0 {
		return nil, errors.New("none of the members' recovery keys opens a recovery share of this ledger: name theirs with --recovery-key")
	}
	return shares, nil
}

// maxReadAttempts is how often a ledger is read if its files change.
const maxReadAttempts = 3

// withLedger passes the ledger in some directories to f. It does so again if a file is gone,
// because a running node removes files that it rolls back or that an archive has.
func withLedger(dirs []string, f func(*chunk.Dir) error) (err error) {
	for range maxReadAttempts {
		var d *chunk.Dir
		if d, err = chunk.OpenDir(dirs...); err == nil {
			err = f(d)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return err
}

// replayLedger reads and checks a ledger with its secrets, up to a transaction, or to its end for
// none. The caller must close the state.
func replayLedger(ctx context.Context, d *chunk.Dir, id ledger.TxID,
	pems [][]byte) (*ledgerPrefix, error) {
	s := newState()
	defer s.Close()
	switch found, signed, err := scanPublicPart(d, id, s); {
	case err != nil:
		return nil, err
	case !found && !id.IsZero():
		return nil, fmt.Errorf("%w: it ends with %d", ErrUnknown, d.Last())
	case !signed && !id.IsZero():
		return nil, ErrUnsigned
	}
	known, err := recoverSecrets(d, s, pems)
	if err != nil {
		return nil, err
	}
	p := &ledgerPrefix{state: newState()}
	check, into := prefix.New(prefix.Origin{}, known, 0, nil), reader.Applier{State: p.state}
	err = reader.Read(ctx, reader.DirSource(d, 1), known, func(e *reader.Entry) error {
		c, err := check.VerifyPrepared(e.Prepared)
		if err != nil {
			return &chunk.Error{File: e.File, Offset: e.Offset, Err: err}
		}
		if e.Seqno == id.Seqno {
			p.entry = c.Entry
			_, p.isPadded = c.Writes.Map(padding.Table)
			p.writes = slices.DeleteFunc(slices.Clone(c.Writes), func(m ledger.MapWrites) bool {
				return hasServiceKeys(m.Name) || m.Name == padding.Table
			})
			return errDone
		}
		if len(p.views) == 0 || p.views[len(p.views)-1].view != c.Entry.View {
			p.views = append(p.views, viewStart{e.Seqno, c.Entry.View})
		}
		return into.Apply(&c)
	})
	if err != nil && !errors.Is(err, errDone) {
		return nil, errors.Join(err, p.state.Close())
	}
	return p, nil
}

var errDone = errors.New("done")

// lastWrite returns the seqno at which a table was written last, false for one that does not exist.
func lastWrite(tx *kv.Tx, table string) (at ledger.Seqno, ok bool) {
	for _, m := range tx.Maps() {
		if m.Name == table {
			return m.Version, true
		}
	}
	return 0, false
}
