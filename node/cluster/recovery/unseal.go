package recovery

import (
	"errors"
	"fmt"
	"slices"

	"concordat/governance"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/node/storage/snapshots"
)

// unsealWithShares implements governance.Node.Recover. It opens the ledger secrets with the
// members' recovery shares, and hands them to the nodes in this transaction. When that is
// committed, the nodes begin to read the private part of the ledger.
func (r *Recovery) unsealWithShares(tx *kv.Tx, shares [][]byte, threshold int) error {
	links, err := recoverytx.Unseal(tx, shares, threshold, r.readSecretRow)
	if err != nil {
		r.Log.Warn("recovery: the shares do not open the ledger secret", "err", err)
		return err
	}
	return r.distributeSecrets(tx, links)
}

// distributeSecrets gives the secrets, oldest first, to the nodes that are trusted now. First it
// checks that the ledger, which names these nodes, was written with these secrets.
func (r *Recovery) distributeSecrets(tx *kv.Tx, links []secret.Link) error {
	if r.snapshotOnly {
		if err := r.proveLoneSnapshot(links); err != nil {
			return err
		}
		return recoverytx.DistributeSecrets(tx, links, r.Gov.Rand)
	}
	last, err := r.Cluster.ReadEntry(r.last)
	if err != nil {
		return fmt.Errorf("%w: reading the last signature: %w", governance.ErrSecretsUnavailable,
			err)
	}
	if err := recoverytx.VerifyLastSignature(tx, links[len(links)-1].Secret, last); err != nil {
		return err
	}
	if err := r.verifyStartSnapshot(links); err != nil {
		return err
	}
	return recoverytx.DistributeSecrets(tx, links, r.Gov.Rand)
}

// verifyStartSnapshot checks that the snapshot that the state came from was made with the ledger
// secret of its time. Otherwise the state may be forged, also the list of trusted nodes.
func (r *Recovery) verifyStartSnapshot(links []secret.Link) error {
	from := r.startSnapshot.Load()
	if from == nil {
		return nil
	}
	if why := checkWithSnapshotSecret(from, links, from.Snapshot.VerifyTag); why != nil {
		return fmt.Errorf("the state began with %s, which was not made with the ledger secret of %d, so nobody gets the secrets: recover again without that file: %w", from.Path, from.Origin.Last.Seqno, why)
	}
	return nil
}

// checkWithSnapshotSecret calls check with the ledger secret that was valid at a snapshot.
func checkWithSnapshotSecret(l *snapshots.Loaded, links []secret.Link,
	check func(*secret.Secret) error) error {
	for _, link := range slices.Backward(links) {
		if link.Start <= l.Origin.Last.Seqno {
			return check(link.Secret)
		}
	}
	return errors.New("no ledger secret of its time is known")
}

// proveLoneSnapshot checks with the ledger secret that a node made the snapshot, for a recovery
// without a ledger. If the check fails, the recovery ends before this node has given any secret
// away.
func (r *Recovery) proveLoneSnapshot(links []secret.Link) error {
	if !r.Unproven() {
		return nil
	}
	from := r.startSnapshot.Load()
	why := checkWithSnapshotSecret(from, links, func(s *secret.Secret) error {
		return from.Snapshot.VerifyWithSecret(from.Name, s)
	})
	if why != nil {
		err := fmt.Errorf("recovery: the members' shares do not prove %s, so nobody gets the secrets and this recovery ends: recover from a copy of the ledger, or from another snapshot, without that file: %w", from.Path, why)
		r.Fatal(err)
		return err
	}
	r.phase.CompareAndSwap(phaseUnproven, phasePublicOnly)
	r.Cluster.Wake()
	r.Log.Info("recovery: the ledger secret proves the snapshot", "file", from.Path)
	return nil
}

// unsealLocally implements governance.Node.Unseal with the secret that this machine sealed for the
// old service. It logs a failure; the members can then submit their recovery shares.
func (r *Recovery) unsealLocally(tx *kv.Tx) error {
	err := r.unsealInto(tx)
	if err != nil {
		r.Log.Warn("recovery: this machine does not unseal the ledger secret; members submit their shares instead", "err", err)
	}
	return err
}

// unsealInto hands the secrets that this machine sealed to the nodes, in a transaction.
func (r *Recovery) unsealInto(tx *kv.Tx) error {
	links, err := r.openLocalSecrets(tx)
	if err != nil {
		return err
	}
	return r.distributeSecrets(tx, links)
}

func (r *Recovery) openLocalSecrets(tx *kv.Tx) ([]secret.Link, error) {
	if r.origin.Load() != originAccepted {
		return nil, errOrigin
	}
	newest, _, err := recoverytx.NewestSecretLink(tx)
	if err != nil {
		return nil, err
	}
	text, _, err := tables.PreviousIdentity.Get(tx) // nodes that joined the recovery have it, too
	if err != nil {
		return nil, err
	}
	previous, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("the certificate of the service before: %w", err)
	}
	s, err := r.Sealed.Open(keys.CertKeyID(previous), newest.Start)
	if err != nil {
		return nil, err
	}
	if err := r.checkUnattendedSnapshot(tx, s, newest.Start); err != nil {
		return nil, err
	}
	return recoverytx.UnsealOlder(tx, s, r.readSecretRow)
}

// checkUnattendedSnapshot checks the snapshot that the state came from. Its receipt is not enough,
// because an attacker who once got the keys of a node can make one. Members who submit shares can
// check the state first, but no person does that here. So either the ledger must name this snapshot
// as its newest, or the snapshot must be made with the newest ledger secret.
func (r *Recovery) checkUnattendedSnapshot(tx *kv.Tx, s *secret.Secret, start ledger.Seqno) error {
	from := r.startSnapshot.Load()
	if from == nil {
		return nil
	}
	evidence, _, err := tables.Evidence.Get(tx)
	if err != nil || evidence.Hash == from.Snapshot.Digest().Hex() {
		return err
	}
	if from.Origin.Last.Seqno < start {
		return fmt.Errorf("%s is neither the last snapshot that the ledger names nor from after %d, where the newest ledger secret begins: recover without it, or with a newer one", from.Path, start)
	}
	return from.Snapshot.VerifyTag(s)
}

// readSecretRow reads the row with an older ledger secret from the entry that stored it.
func (r *Recovery) readSecretRow(stored ledger.Seqno) ([]byte, error) {
	raw, err := r.Cluster.ReadEntry(stored)
	if errors.Is(err, chunk.ErrNotFound) {
		return nil, fmt.Errorf("%w: %w", recoverytx.ErrEntryMissing, err)
	}
	if err != nil {
		return nil, err
	}
	e, err := ledger.ParseEntry(raw)
	if err != nil {
		return nil, err
	}
	row, ok := e.Public.Writes.Single(tables.HistoricalSecretTable)
	if !ok || e.Seqno != stored {
		return nil, fmt.Errorf("the entry at %d keeps no ledger secret", stored)
	}
	return row, nil
}

// onSecretsCommitted takes the old ledger secrets that were encrypted for this node. It can then
// read the private part of the ledger.
func (r *Recovery) onSecretsCommitted(_ ledger.TxID, w ledger.MapWrites) {
	if !r.InProgress() {
		return
	}
	for _, write := range w.Writes {
		links, err := recoverytx.OpenNodeSecrets(write.Value, r.NodeID, r.Encryption)
		if err != nil {
			r.Fatal(fmt.Errorf("recovery: the ledger secrets that were handed to this node: %w",
				err))
			return
		}
		if len(links) == 0 || links[0].Start > r.last {
			continue
		}
		for _, l := range links {
			if err := r.Gov.Secrets.Add(l.Start, l.Secret, l.PreviousStored); err != nil {
				r.Fatal(fmt.Errorf("recovery: the ledger secret from %d: %w", l.Start, err))
				return
			}
		}
		r.Gov.Secrets.MarkFinal()
		if r.phase.CompareAndSwap(phasePublicOnly, phaseReadingPrivate) {
			close(r.secretsReceived)
		}
	}
}
