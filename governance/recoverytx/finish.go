package recoverytx

import (
	"encoding/hex"
	"errors"
	"fmt"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
)

// ErrNotWaiting: there is nothing to finish, because another primary has already opened the
// service. The transaction has no writes.
var ErrNotWaiting = errors.New("the service does not wait for the end of a recovery")

// Finish writes the entry that opens a recovered service. It removes the members' submissions, and
// gives members shares of the new secret. The new secret seals the newest old one, and the chain of
// identities gets its next link. An authority certifies the new key if the opening is endorsed. The
// state tells whether this is still needed, so that only one of several primaries does it.
func Finish(tx *kv.Tx, n *governance.Node, old secret.Link) error {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	if service.Status != tables.ServiceWaiting {
		return ErrNotWaiting
	}
	current, err := n.CurrentSecret(tx)
	if err != nil {
		return err
	}
	if old.Secret == nil || old.Start >= current.Start {
		return fmt.Errorf("the secret of before is from %d, and the new one from %d: this cannot be", old.Start, current.Start)
	}
	if err := endorsePreviousIdentity(tx, n, &service); err != nil {
		return err
	}
	start := current.Start
	if err := n.SealPrevious(tx, old, current.Secret, &start); err != nil {
		return err
	}
	if err := n.IssueShares(tx, current.Secret, nil); err != nil {
		return err
	}
	if err := n.CertifyRecovered(tx); err != nil {
		return err
	}
	tx.Map(tables.SubmittedSharesTable).Clear()
	service.Status = tables.ServiceOpen
	return tables.Service.Put(tx, service)
}

// ErrNotAllowed: members have not allowed Reopen.
var ErrNotAllowed = errors.New("members have not allowed nodes to reopen the service alone (set_service_configuration, unattended_recovery)")

// CheckUnattendedAllowed returns nil if members allowed nodes to reopen the service without them.
func CheckUnattendedAllowed(tx *kv.Tx) error {
	config, _, err := tables.Config.Get(tx)
	if err == nil && !config.UnattendedRecovery {
		err = ErrNotAllowed
	}
	return err
}

// Reopen does without members what their vote on transition_service_to_open does. Members must have
// allowed that before the disaster, and unseal must succeed. No authority certifies such a service.
func Reopen(tx *kv.Tx, unseal func(*kv.Tx) error) error {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	if service.Status != tables.ServiceRecovering {
		return ErrNotWaiting
	}
	if err := CheckUnattendedAllowed(tx); err != nil {
		return err
	}
	if err := unseal(tx); err != nil {
		return err
	}
	return governance.AwaitRecovery(tx, service, tables.RecoveryTypeLocalUnsealing)
}

// endorsePreviousIdentity writes the next link of the chain of identities: the new service endorses
// the key of the one before, for the entries that it signed. If the chain has no link yet, because
// services of that time wrote none, it begins with this one.
func endorsePreviousIdentity(tx *kv.Tx, n *governance.Node, service *tables.ServiceInfo) error {
	create, err := ledger.ParseTxID(service.CurrentServiceCreateTxID)
	if err != nil {
		return fmt.Errorf("service info names no creating transaction: %w", err)
	}
	previous, ok, err := tables.Endorsement.Get(tx)
	if err != nil {
		return err
	}
	if !ok {
		return n.EndorseIdentity(tx, cose.Identity{Start: create, Key: n.ServiceKey.SPKI()}, nil)
	}
	stored, _ := tx.Map(tables.IdentityEndorsementTable).Version(tables.Z8)
	id := cose.Identity{
		Key: previous.EndorsingKey, End: ledger.TxID{
			View: create.View - viewsPerRecovery, Seqno: create.Seqno - 1,
		},
	}
	if id.Start, err = epochStart(&previous); err != nil {
		return fmt.Errorf("the row of %s at %d: %w", tables.IdentityEndorsementTable, stored, err)
	}
	if id.EndRoot, err = lastRoot(tx); err != nil {
		return err
	}
	if err := retainEndorsement(tx, stored, previous); err != nil {
		return err
	}
	return n.EndorseIdentity(tx, id, &stored)
}

// epochStart returns where the stretch of the ledger begins that the key of a row signed.
func epochStart(row *tables.IdentityEndorsement) (ledger.TxID, error) {
	if row.EpochEnd == "" {
		return ledger.ParseTxID(row.EpochBegin)
	}
	end, err := ledger.ParseTxID(row.EpochEnd)
	return ledger.TxID{View: end.View + viewsPerRecovery, Seqno: end.Seqno + 1}, err
}

// lastRoot returns the last root that the service before signed.
func lastRoot(tx *kv.Tx) (root ledger.Digest, err error) {
	text, _, err := tables.PreviousRoot.Get(tx)
	if err != nil {
		return root, err
	}
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(root) {
		return root, fmt.Errorf("%s does not hold a root", tables.PreviousRootTable)
	}
	copy(root[:], b)
	return root, nil
}
