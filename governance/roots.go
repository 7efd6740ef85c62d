package governance

import (
	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
)

// RecordRoot writes a member's statement that it verified the ledger up to a signature transaction,
// in place of the one before. signed returns what such a transaction of this ledger signed, if it
// is committed.
func RecordRoot(tx *kv.Tx, req *auth.Request,
	signed func(ledger.TxID) (witness.Statement, bool)) error {
	statement, id, err := witness.ParseStatement(req.Payload)
	if err != nil || len(req.Envelope) > witness.MaxMessage {
		return newRefusal(InvalidInput, "The request is not a member's statement about a root.")
	}
	if err := checkRootAllowed(tx, req.MemberID, id); err != nil {
		return err
	}
	if own, ok := signed(id); !ok || own != statement {
		return newRefusal(InvalidInput, "This ledger has no such root committed at %s.", id)
	}
	pruneMemberRoots(tx)
	return tables.MemberRoots.Put(tx, req.MemberID,
		tables.MemberRoot{Message: req.Envelope, Seqno: id.Seqno})
}

func checkRootAllowed(tx *kv.Tx, member string, id ledger.TxID) error {
	next, hasRule, err := tables.NextRoot(tx, member)
	if err != nil {
		return err
	}
	service, _, err := tables.Service.Get(tx)
	switch {
	case err != nil:
		return err
	case !hasRule:
		return newRefusal(AuthorizationFailed, "Members have not voted for set_root_recording.")
	case service.Status != tables.ServiceOpen:
		return newRefusal(AuthorizationFailed, "Only an open service records roots.")
	case id.Seqno < next:
		return newRefusal(InvalidInput, "The next root of this member must be of %d or later.",
			next)
	}
	return nil
}

// pruneMemberRoots removes the roots of former members.
func pruneMemberRoots(tx *kv.Tx) {
	for _, id := range (tables.Bytes{Name: tables.MemberRootsTable}).Keys(tx) {
		if !tables.MemberCerts.Has(tx, id) {
			tables.MemberRoots.Delete(tx, id)
		}
	}
}
