package keyrings

import (
	"bytes"
	"errors"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/js-apps/erasure"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

// reportsTable has each member's last keyring.Report.
const reportsTable = "ccf.internal.concordat.keyring_reports"

// RecordReport stores a member's report, unless it says the same as the last one.
func RecordReport(tx *kv.Tx, memberID string, payload []byte) error {
	report, err := keyring.ParseReport(payload)
	if err != nil {
		return err
	}
	record, _ := keyring.ReadRecord(tx)
	_, exists := erasure.PunctureSeqno(tx, report.Current.Generation)
	if report.Current.ID != record.ID || report.Current.Era != record.Era || !exists {
		return errors.New("its current file is not one of this service: ask the service for its keyring again")
	}
	row, table := report.Marshal(), tx.Map(reportsTable)
	if last, _ := table.Get([]byte(memberID)); !bytes.Equal(last, row) {
		table.Put([]byte(memberID), row)
	}
	return nil
}

// readMembers returns the members who must report, with their reports. Besides the active ones,
// those are the organisations that may have files from before a vote gave them new keys.
func readMembers(tx *kv.Tx) (members []keyring.MemberStatus) {
	isSuccessor := map[string]bool{}
	tables.FormerMembers.EachReadable(tx, func(_ string, former organisation.Former) {
		isSuccessor[former.Successor] = true
	})
	tables.Members.EachReadable(tx, func(id string, m tables.MemberInfo) {
		if m.Status == tables.MemberActive || isSuccessor[id] ||
			tx.Map(reportsTable).Has([]byte(id)) || tx.Map(backupsTable).Has([]byte(id)) {
			members = append(members, keyring.MemberStatus{MemberID: id})
		}
	})
	for i := range members {
		members[i].Backups = readBackups(tx, members[i].MemberID).list()
		row, _ := tx.Map(reportsTable).Get([]byte(members[i].MemberID))
		if report, err := keyring.ParseReport(row); err == nil {
			members[i].Report = &report
		}
	}
	return members
}
