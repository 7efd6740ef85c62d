package snapshots

import (
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
)

// SecretResolver finds the ledger secret that a snapshot must open with.
type SecretResolver struct {
	// Known has the secrets that this node got when it was trusted.
	Known Secrets
	// Table is the table in which a rekey announces its secret. Announced decrypts it for this
	// node.
	Table     string
	Announced func(ledger.TxID, ledger.WriteSet) (*secret.Secret, bool)
	// Entry asks other nodes for an entry of the ledger, until one has a good one.
	Entry func(at ledger.Seqno, good func(raw []byte) error) error
}

// Secret returns the ledger secret that is valid at the snapshot. If a rekey came after this node
// was trusted, the snapshot says at which seqno. But the new secret itself is taken from the ledger
// entry there, whose tag must be by the secret before. The snapshot's own copy proves nothing,
// because anyone can encrypt a secret for this node.
func (o *SecretResolver) Secret(l *Loaded) (*secret.Secret, error) {
	at := l.Name.Seqno
	key, ok := o.Known.At(at)
	if !ok {
		return nil, fmt.Errorf("no ledger secret of %d is known", at)
	}
	id, w := Newest(l, o.Table)
	if announced, ok := o.Announced(id, ledger.WriteSet{w}); !ok || announced.Equal(key) {
		return key, nil
	}
	before, ok := o.Known.At(id.Seqno)
	if !ok || id.Seqno >= at {
		return nil, fmt.Errorf("%w: it says that the ledger secret changed at %d",
			snapshot.ErrInvalid, id.Seqno)
	}
	err := o.Entry(id.Seqno, func(raw []byte) (err error) {
		key, err = o.announcedIn(raw, id.Seqno, before)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w: the transaction at %d, which should have changed the ledger secret: %w", snapshot.ErrInvalid, id.Seqno, err)
	}
	return key, nil
}

var errNoRekey = errors.New("it gives this node no secret")

// announcedIn returns the secret that an entry announces, if the entry's tag is by the secret
// before.
func (o *SecretResolver) announcedIn(raw []byte, at ledger.Seqno,
	before *secret.Secret) (*secret.Secret, error) {
	e, err := ledger.ParseEntry(raw)
	if err != nil {
		return nil, err
	}
	if _, err := before.OpenBytes(e); err != nil {
		return nil, err
	}
	key, ok := o.Announced(e.ID(), e.Public.Writes)
	if !ok || e.Seqno != at {
		return nil, errNoRekey
	}
	return key, nil
}
