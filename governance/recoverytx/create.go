// Package recoverytx writes the entries that bring a service back after a disaster:
//
//	Create             after the last signature: Recovering, nodes of before retired
//	(vote)             members accept both identities: WaitingForRecoveryShares
//	Unseal             enough shares: the secrets of the past, from the newest to the oldest
//	DistributeSecrets  those secrets for the nodes that are trusted now
//	Finish             once the private ledger is read: new shares, both chains go on, Open
//
// Package governance handles the vote. OpenNodeSecrets opens a node's part of the secrets.
//
// Each function gets state and keys, and returns writes. Rows are as CCF 7 writes them, checked
// against services that were recovered. Comments mark the intended differences.
//
// Errors never contain a member's share or a secret.
package recoverytx

import (
	"bytes"
	"errors"
	"fmt"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// viewsPerRecovery is the number of views that a recovery adds. So entries of an old service that
// still runs somewhere cannot be mistaken for entries of the new one.
const viewsPerRecovery = 2

// Create has the content of the first entry of a recovered service.
type Create struct {
	ServiceCert  string
	ServiceData  jsondoc.Opaque
	NodeID       string
	Node         tables.NodeInfo
	EndorsedCert string
	Trust        governance.Trust
	// InheritsSeats: the service begins with the seats of the one before, and Node takes its own.
	// It lists no new code, so Trust is not written.
	InheritsSeats bool
	// Last is the last signature transaction of the service before, and Root the root that it
	// signed.
	Last ledger.TxID
	Root ledger.Digest
	// LostTree is the tree over everything up to Last if no ledger is left, for
	// tables.LostTreeTable. Snapshot is the snapshot that replaces the ledger. From now on this
	// entry is its evidence.
	LostTree []byte
	Snapshot tables.SnapshotEvidence
}

// ID returns the id that the entry must get.
func (c *Create) ID() ledger.TxID { return FirstTxIDAfter(c.Last) }

// FirstTxIDAfter returns the first transaction id of a service that continues after the last
// signature of another one.
func FirstTxIDAfter(last ledger.TxID) ledger.TxID {
	return ledger.TxID{View: last.View + viewsPerRecovery, Seqno: last.Seqno + 1}
}

// Write writes the entry into a transaction on the state at Last.
func (c *Create) Write(tx *kv.Tx) error {
	if at := tx.SnapshotID(); at != c.Last {
		return fmt.Errorf("the state is that of %v, and the service is to be recovered after %v",
			at, c.Last)
	}
	if err := c.writeSeats(tx); err != nil {
		return err
	}
	if err := c.writeService(tx); err != nil {
		return err
	}
	dropIdentities(tx)
	tx.Map(tables.ApprovalsTable).Clear()
	if err := retireOldNodes(tx, c.NodeID); err != nil {
		return err
	}
	info := c.Node
	info.Status = tables.NodeTrusted
	if err := tables.Nodes.Put(tx, c.NodeID, info); err != nil {
		return err
	}
	tables.EndorsedCerts.Put(tx, c.NodeID, []byte(c.EndorsedCert))
	if c.InheritsSeats {
		return nil
	}
	return c.Trust.Write(tx)
}

// writeSeats inherits or removes the seats. The rows of nodes must still be those of before.
func (c *Create) writeSeats(tx *kv.Tx) error {
	if !c.InheritsSeats {
		tables.ClearSeats(tx)
		return nil
	}
	seats, err := tables.InheritedSeats(tx)
	if err != nil {
		return err
	}
	return seats.Begin(tx, c.NodeID, &c.Node)
}

// writeService starts the new service and keeps the proofs of the old one.
func (c *Create) writeService(tx *kv.Tx) error {
	old, ok, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	if !ok {
		return errors.New("the ledger names no service: it is not one that can be recovered")
	}
	if old.Cert == c.ServiceCert {
		return errors.New("a recovered service needs a new identity, and this is the one of before")
	}
	before, err := creationSeqno(tx, &old)
	if err != nil {
		return err
	}
	count := uint64(1)
	if old.RecoveryCount != nil {
		count += *old.RecoveryCount
	}
	if err := tables.PreviousIdentity.Put(tx, old.Cert); err != nil {
		return err
	}
	if err := tables.PreviousRoot.Put(tx, c.Root.Hex()); err != nil {
		return err
	}
	if c.LostTree != nil {
		tx.Map(tables.LostTreeTable).Put(tables.Z8, c.LostTree)
		if err := tables.Evidence.Put(tx, c.Snapshot); err != nil {
			return err
		}
	}
	return tables.Service.Put(tx, tables.ServiceInfo{
		Cert: c.ServiceCert, CurrentServiceCreateTxID: c.ID().String(),
		PreviousServiceIdentityVersion: &before,
		RecoveryCount:                  &count, ServiceData: c.ServiceData,
		Status: tables.ServiceRecovering,
	})
}

// dropIdentities removes what CCF recorded of signing keys that the recovered service lacks.
// Without rows in SigningIdentitiesTable, CCF takes the key of the service's certificate. The chain
// of endorsements goes on only for that key.
func dropIdentities(tx *kv.Tx) {
	for _, table := range []string{tables.SigningIdentitiesTable, tables.IdentityEndorsementTable} {
		m := tx.Map(table)
		var gone [][]byte
		m.ForEach(func(key, _ []byte) bool {
			if table == tables.SigningIdentitiesTable || string(key) != ledger.SingleKey {
				gone = append(gone, bytes.Clone(key))
			}
			return true
		})
		for _, key := range gone {
			m.Delete(key)
		}
	}
}

// creationSeqno returns the entry that made a service. Older releases did not record it; they named
// the entry that last described the service.
func creationSeqno(tx *kv.Tx, s *tables.ServiceInfo) (ledger.Seqno, error) {
	if s.CurrentServiceCreateTxID == "" {
		version, _ := tx.Map(tables.ServiceInfoTable).Version(tables.Z8)
		return version, nil
	}
	id, err := ledger.ParseTxID(s.CurrentServiceCreateTxID)
	if err != nil {
		return 0, fmt.Errorf("the ledger does not tell which entry made the service: %w", err)
	}
	return id.Seqno, nil
}

// retireOldNodes retires all nodes of the service before. It removes a node that was only ever
// pending. CCF retires it like the nodes that members trusted, and then gives it every secret.
func retireOldNodes(tx *kv.Tx, self string) error {
	var failed error
	err := tables.Nodes.Each(tx, func(id string, n tables.NodeInfo) bool {
		switch {
		case id == self || n.Status == tables.NodeRetired:
			return true
		case n.Status == tables.NodeTrusted:
			n.Status = tables.NodeRetired
			failed = tables.Nodes.Put(tx, id, n)
			return failed == nil
		}
		tables.Nodes.Delete(tx, id)
		if tables.EndorsedCerts.Has(tx, id) {
			tables.EndorsedCerts.Delete(tx, id)
		}
		return true
	})
	return errors.Join(err, failed)
}
