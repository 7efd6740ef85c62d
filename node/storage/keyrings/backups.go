// backups.go has the part of an organisation's report that is about its backups.

package keyrings

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

const (
	// backupsTable has the filesByLabel of each member.
	backupsTable = "ccf.internal.concordat.keyring_backups"
	maxBackups   = 16
)

type filesByLabel map[string][]keyring.Name

// RecordBackup stores which files a member's backup has. A report without files withdraws the last.
// The result says whether the member had reported under this label.
func RecordBackup(tx *kv.Tx, memberID, label string, payload []byte) (wasKnown bool, err error) {
	report, err := keyring.ParseReport(payload)
	if err == nil {
		err = keyring.ValidateLabel(label)
	}
	if err != nil {
		return false, err
	}
	backups := readBackups(tx, memberID)
	switch _, wasKnown = backups[label]; {
	case len(report.Files) == 0:
		delete(backups, label)
	case !wasKnown && len(backups) >= maxBackups:
		return false, fmt.Errorf("the organisation has %d other backups: retire one", maxBackups)
	default:
		backups[label] = report.Files
	}
	row, _ := json.Marshal(backups) // texts cannot fail
	if last, _ := tx.Map(backupsTable).Get([]byte(memberID)); !bytes.Equal(last, row) {
		tx.Map(backupsTable).Put([]byte(memberID), row)
	}
	return wasKnown, nil
}

// readBackups returns those of a member. Until it reports one, it has those of its earlier keys.
func readBackups(tx *kv.Tx, memberID string) filesByLabel {
	backups := filesByLabel{}
	ids := []string{memberID}
	for i := 0; i < len(ids); i++ {
		if row, ok := tx.Map(backupsTable).Get([]byte(ids[i])); ok {
			_ = json.Unmarshal(row, &backups) // RecordBackup has written it
			continue
		}
		tables.FormerMembers.EachReadable(tx, func(id string, former organisation.Former) {
			if former.Successor == ids[i] && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		})
	}
	return backups
}

func (f filesByLabel) list() (backups []keyring.BackupStatus) {
	for _, label := range slices.Sorted(maps.Keys(f)) {
		backups = append(backups, keyring.BackupStatus{Label: label, Files: f[label]})
	}
	return backups
}

// backupFiles returns the files of all backups of some members.
func backupFiles(members []keyring.MemberStatus) (files []keyring.Name) {
	for _, member := range members {
		for _, backup := range member.Backups {
			files = append(files, backup.Files...)
		}
	}
	return files
}
