package governance

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
)

// CurrentSecret returns the ledger secret for the entries after the state that tx sees.
//
// The chain alone is not enough. It can be a moment late, because hooks run after a transaction is
// visible; then the announcement has the secret. And it can be ahead: a rekey that is sequenced
// meanwhile must cause a conflict. Otherwise members would get shares of a secret that is no longer
// in force.
func (n *Node) CurrentSecret(tx *kv.Tx) (secret.Link, error) {
	table := tx.Map(tables.EncryptedSecretsTable)
	at, announced := table.Version(tables.Z8)
	link, ok := n.Secrets.Latest()
	if announced && link.Start <= at && n.Rekeys != nil {
		row, _ := table.Get(tables.Z8)
		if s := n.Rekeys.lookupSecret(at, row); s != nil {
			return secret.Link{Start: at + 1, Secret: s, PreviousStored: &at}, nil
		}
	}
	if !ok {
		return link, errNoSecret
	}
	return link, nil
}

// CheckRekey returns the reason why the state of tx allows no new ledger secret. Nodes and replays
// both ask it, because a constitution may catch the error and continue.
func CheckRekey(tx *kv.Tx) error {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	if service.Status != tables.ServiceOpen {
		return actionError("Could not rekey ledger")
	}
	if _, _, err = shareHolders(tx); err != nil {
		return err
	}
	return checkHybridNodes(tx, secretRecipients)
}

// rotateSecret makes a new ledger secret, valid after this entry. Every trusted node gets it, it
// seals the old one, and members get shares of it.
func (n *Node) rotateSecret(tx *kv.Tx) (*secret.Secret, error) {
	if err := CheckRekey(tx); err != nil {
		return nil, err
	}
	if n.Rekeys == nil {
		return nil, errNoSecret
	}
	old, err := n.CurrentSecret(tx)
	if err != nil {
		return nil, err
	}
	newSecret, err := secret.Generate(n.Rand)
	if err != nil {
		return nil, err
	}
	if err := n.broadcastSecret(tx, newSecret); err != nil {
		return nil, err
	}
	if err := n.SealPrevious(tx, old, newSecret, nil); err != nil {
		return nil, err
	}
	if outdated := tx.Map(tables.SecretOutdatedTable); outdated.Has(tables.Z8) {
		outdated.Delete(tables.Z8)
	}
	return newSecret, n.IssueShares(tx, newSecret, nil)
}

// broadcastSecret writes the secret for every recipient and stages it.
func (n *Node) broadcastSecret(tx *kv.Tx, s *secret.Secret) error {
	pems, err := secretRecipients(tx)
	if err != nil {
		return err
	}
	row := map[string][]tables.NodeSecret{}
	for id, pem := range pems {
		sealed, err := SealForNode(tx, n.Rand, id, pem, s.Bytes())
		if err != nil {
			return fmt.Errorf("encryption key of node %s: %w", id, err)
		}
		row[id] = []tables.NodeSecret{{EncryptedSecret: sealed}}
	}
	value, err := jsondoc.Marshal(row)
	if err != nil {
		return err
	}
	tx.Map(tables.EncryptedSecretsTable).Put(tables.Z8, value)
	n.Rekeys.stageSecret(value, s)
	return nil
}

// SealPrevious seals the old secret under the new one. start is where the new one begins, nil if
// that is right after this entry.
func (n *Node) SealPrevious(tx *kv.Tx, old secret.Link, newSecret *secret.Secret,
	start *ledger.Seqno) error {
	iv := make([]byte, ledger.IVSize)
	if _, err := io.ReadFull(n.Rand, iv); err != nil {
		return err
	}
	previous := &tables.PreviousSecret{
		EncryptedData: secret.SealBlob(newSecret.Bytes(), iv, old.Secret.Bytes()),
		Version:       old.Start,
	}
	if stored, ok := tx.Map(tables.HistoricalSecretTable).Version(tables.Z8); ok {
		previous.PreviousSecretStoredVersion = &stored
	}
	return tables.Historical.Put(tx, tables.HistoricalSecret{
		NextVersion: start, PreviousLedgerSecret: previous,
	})
}

// secretRecipients returns the nodes that get a new ledger secret: the trusted ones, and retired
// ones that still vote. The latter must read the entries that they acknowledge, or nothing would be
// committed where their vote is needed. RenewSecret locks them out afterwards.
func secretRecipients(tx *kv.Tx) (map[string]string, error) {
	created, err := serviceStart(tx)
	if err != nil {
		return nil, err
	}
	pems := map[string]string{}
	err = tables.Nodes.Each(tx, func(id string, n tables.NodeInfo) bool {
		retiring := n.Status == tables.NodeRetired && !n.RetiredCommitted &&
			hadSecrets(tx, id, &n, created)
		if n.Status == tables.NodeTrusted || retiring {
			pems[id] = n.EncryptionPubKey
		}
		return true
	})
	return pems, err
}

// serviceStart returns the entry that made the service, 0 if the ledger does not say.
func serviceStart(tx *kv.Tx) (ledger.Seqno, error) {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return 0, err
	}
	id, err := ledger.ParseTxID(service.CurrentServiceCreateTxID)
	if err != nil {
		return 0, nil // of a release that did not record it
	}
	return id.Seqno, nil
}

// hadSecrets reports whether a retired node belonged to this service. A recovery retires the nodes
// of the service before, and some of those were never trusted.
func hadSecrets(tx *kv.Tx, id string, n *tables.NodeInfo, created ledger.Seqno) bool {
	endorsed, ok := tx.Map(tables.NodesEndorsedCerts).Version([]byte(id))
	return ok && endorsed >= created || n.LedgerSecretSeqno != nil &&
		*n.LedgerSecretSeqno >= created
}

// RenewSecret makes a new ledger secret if somebody who has lost the right to the current one can
// still open it, and after that a certificate authority that has waited for this. why names that
// person or node, and is "" if nothing was written.
//
// The service does this in an entry of its own, after the decision. The writes of actions stay as
// they were, so that it works under every constitution.
func (n *Node) RenewSecret(tx *kv.Tx) (why string, err error) {
	service, _, err := tables.Service.Get(tx)
	if err != nil || service.Status != tables.ServiceOpen {
		return "", err // during a recovery only the shares lead to the old secrets
	}
	if why, err = findOutdatedShares(tx); why == "" && err == nil {
		why, err = findRemovedNode(tx)
	}
	switch {
	case err != nil:
		return why, err
	case why == "":
		return n.makeDueAuthority(tx)
	}
	_, err = n.rotateSecret(tx)
	return why, err
}

// findOutdatedShares looks for shares of the current secret that members should no longer have. The
// ledger keeps all shares for ever. An entry that puts a secret into force for members also deals
// its first shares; later ones replace others.
func findOutdatedShares(tx *kv.Tx) (why string, err error) {
	dealt, _ := tx.Map(tables.RecoverySharesTable).Version(tables.Z8)
	began, _ := tx.Map(tables.HistoricalSecretTable).Version(tables.Z8)
	switch {
	case tx.Map(tables.SecretOutdatedTable).Has(tables.Z8):
		return "somebody who could open the secret was forgotten since", nil
	case dealt > began:
		return "recovery shares were dealt again, and the old ones open the same secret", nil
	}
	return findRevokedHolder(tx)
}

// findRevokedHolder looks for members who have one of the newest shares and should not.
func findRevokedHolder(tx *kv.Tx) (why string, err error) {
	row, _, err := tables.Shares.Get(tx)
	if err != nil {
		return "", err
	}
	h, err := recoveryMembers(tx)
	if err != nil {
		return "", err
	}
	dealt, _ := tx.Map(tables.RecoverySharesTable).Version(tables.Z8)
	for id := range row.EncryptedShares {
		if !slices.Contains(h.participants, id) && !slices.Contains(h.owners, id) {
			return "a member who holds a recovery share has lost the right to it", nil
		}
		if key, _ := tx.Map(tables.MembersEncryption).Version([]byte(id)); key > dealt {
			return "a member who holds a recovery share has another encryption key", nil
		}
	}
	return "", nil
}

// recordRevokedHolders is called when a service opens. The old secret stays in force, and the new
// shares replace the row that shows who had the old ones.
func recordRevokedHolders(tx *kv.Tx) error {
	why, err := findRevokedHolder(tx)
	if err == nil && why != "" {
		err = tables.SecretOutdated.Put(tx, true)
	}
	return err
}

// findRemovedNode looks for nodes that knew the current secret when their retirement was committed.
func findRemovedNode(tx *kv.Tx) (why string, err error) {
	var knows bool
	var failed error
	err = tables.Nodes.Each(tx, func(id string, row tables.NodeInfo) bool {
		knows, failed = leftWithSecret(tx, id, &row)
		return !knows && failed == nil
	})
	if knows {
		why = "a node that was removed knows the secret"
	}
	return why, errors.Join(err, failed)
}

// leftWithSecret reports whether a node left this service, by a committed retirement, after the
// current secret began.
func leftWithSecret(tx *kv.Tx, id string, row *tables.NodeInfo) (bool, error) {
	if row.Status != tables.NodeRetired || !row.RetiredCommitted {
		return false, nil
	}
	created, err := serviceStart(tx)
	if err != nil || !hadSecrets(tx, id, row, created) {
		return false, err
	}
	began, _, err := tables.Historical.Get(tx)
	if err != nil {
		return false, err
	}
	start, _ := tx.Map(tables.HistoricalSecretTable).Version(tables.Z8)
	start++ // the secret of a rekey begins after its entry
	if began.NextVersion != nil {
		start = *began.NextVersion
	}
	left, _ := tx.Map(tables.NodesInfo).Version([]byte(id))
	return left >= start, nil
}

// RemoveRetiredNode removes a retired node's rows. They may be the only sign that the node knows
// the current secret, and the operator decides when they are removed. So it notes that first.
func RemoveRetiredNode(tx *kv.Tx, id string, row *tables.NodeInfo) error {
	knows, err := leftWithSecret(tx, id, row)
	if err == nil && knows {
		err = tables.SecretOutdated.Put(tx, true)
	}
	if err != nil {
		return err
	}
	tables.Nodes.Delete(tx, id)
	tables.EndorsedCerts.Delete(tx, id)
	return nil
}
