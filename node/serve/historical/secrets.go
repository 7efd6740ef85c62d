package historical

import (
	"errors"
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/secret"
)

// ErrNoSecret means that an entry is sealed under a ledger secret that this node does not have and
// cannot find.
var ErrNoSecret = errors.New("the ledger secret of the entry is not known")

// extensibleSecrets is a Secrets that accepts older secrets: a secret.Chain.
type extensibleSecrets interface {
	Secrets
	Links() []secret.Link
	Add(start ledger.Seqno, s *secret.Secret, previousStored *ledger.Seqno) error
}

// secretAt returns the secret that sealed an entry. A node that recovered from a snapshot was only
// given the secrets whose rows the snapshot reaches. The older ones are on the ledger, each sealed
// under the next newer one. They are searched when an entry needs them, and then kept in the chain.
func (r *Reader) secretAt(seqno ledger.Seqno) (*secret.Secret, error) {
	for {
		if s, ok := r.Secrets.At(seqno); ok {
			return s, nil
		}
		chain, ok := r.Secrets.(extensibleSecrets)
		if !ok || len(chain.Links()) == 0 {
			return nil, fmt.Errorf("entry %d: %w", seqno, ErrNoSecret)
		}
		oldest := chain.Links()[0]
		link, err := r.findPreviousSecret(oldest)
		if err != nil {
			return nil, fmt.Errorf("entry %d is older than the oldest ledger secret at hand, from %d: %w", seqno, oldest.Start, err)
		}
		if err := chain.Add(link.Start, link.Secret, link.PreviousStored); err != nil {
			return nil, err
		}
	}
}

// findPreviousSecret finds the secret before a newer one. Its row is known together with the newer
// secret, or is found from the newest row of all.
func (r *Reader) findPreviousSecret(newer secret.Link) (link secret.Link, err error) {
	var at ledger.Seqno
	if newer.PreviousStored != nil {
		at = *newer.PreviousStored
	} else if r.NewestSecretRow != nil {
		at = r.NewestSecretRow()
	}
	// Until a recovered service opens, no row has the secret before its own.
	mustExist := newer.PreviousStored != nil || at+1 >= newer.Start
	var distant ledger.Seqno // a row that was read from the archive
	defer func() {
		if distant == 0 {
			return
		}
		if mustExist && errors.Is(err, ErrNoSecret) {
			err = fmt.Errorf("entry %d leads to no older ledger secret: %w", distant, ErrDamaged)
		}
		err = r.blameArchive(distant, err)
	}()
	for at != 0 {
		if r.IsDistant(at) {
			distant = at
		}
		row, e, err := r.readSecretRow(at)
		if err != nil {
			return link, err
		}
		p := row.PreviousLedgerSecret
		if p == nil {
			break // the row that begins the chain
		}
		if p.Version < newer.Start {
			return r.unsealPreviousSecret(newer, e, p)
		}
		// CCF once sealed the same secret twice, and its chain has the rows of both.
		if p.PreviousSecretStoredVersion == nil || *p.PreviousSecretStoredVersion >= at {
			break
		}
		at = *p.PreviousSecretStoredVersion
	}
	return link, ErrNoSecret
}

// readSecretRow reads a row from its entry, which is not authenticated yet: the entry of a rekey is
// sealed under the very secret that it stores.
func (r *Reader) readSecretRow(at ledger.Seqno) (row tables.HistoricalSecret, e *ledger.Entry,
	err error) {
	raw, err := r.Source.ReadEntry(at)
	if err != nil {
		return row, nil, fmt.Errorf("reading entry %d: %w", at, err)
	}
	if e, err = r.parseCommitted(raw, at); err != nil {
		return row, nil, err
	}
	b, ok := e.Public.Writes.Single(tables.HistoricalSecretTable)
	if !ok {
		return row, nil, fmt.Errorf("entry %s does not hold an older ledger secret: %w",
			e.ID(), ErrDamaged)
	}
	if err := jsondoc.Unmarshal(b, &row); err != nil {
		return row, nil, fmt.Errorf("%s in entry %s: %w: %w", tables.HistoricalSecretTable, e.ID(),
			ErrDamaged, err)
	}
	return row, e, nil
}

// unsealPreviousSecret opens the older secret. It then authenticates the entry that says where that
// secret starts, with a known secret or with the one just found.
func (r *Reader) unsealPreviousSecret(newer secret.Link, e *ledger.Entry,
	p *tables.PreviousSecret) (link secret.Link, err error) {
	link = secret.Link{Start: p.Version, PreviousStored: p.PreviousSecretStoredVersion}
	if link.Secret, err = newer.Secret.OpenOlder(p.EncryptedData); err != nil {
		if newer.PreviousStored == nil {
			// the newest row is for an earlier secret: the service is not open yet
			return link, ErrNoSecret
		}
		return link, fmt.Errorf("the secret from %d in entry %s does not open with the one from %d: %w: %w", p.Version, e.ID(), newer.Start, ErrDamaged, err)
	}
	entrySecret := link.Secret
	if e.Seqno >= newer.Start {
		entrySecret, _ = r.Secrets.At(e.Seqno)
	}
	if p.Version == 0 || p.Version > e.Seqno {
		return link, fmt.Errorf("entry %s stores a ledger secret from %d: %w", e.ID(),
			p.Version, ErrDamaged)
	}
	if _, err := entrySecret.OpenBytes(e); err != nil {
		return link, fmt.Errorf("entry %s: %w: %w", e.ID(), ErrDamaged, err)
	}
	return link, nil
}
