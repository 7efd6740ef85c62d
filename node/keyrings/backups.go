// backups.go remembers which files backups have reported to this node. The reports are stored
// beside the keyring: a restart would otherwise complete erasures whose keys a backup still has.

package keyrings

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"unicode/utf8"

	"concordat/ledger/keyring"
)

const (
	maxBackups      = 16
	maxBackupIDSize = 64

	backupsFile        = "backups.json"
	maxBackupsFileSize = 256 << 10
)

var errBackupsDamaged = errors.New(backupsFile + " in keyring.directory is damaged: delete it, and run each backup again")

// filesByBackup has the files that each backup has reported.
type filesByBackup map[string][]keyring.Name

func (f filesByBackup) equal(other filesByBackup) bool {
	return maps.EqualFunc(f, other, slices.Equal)
}

// backupReports is shared by requests and Run. Its lock is never held while the disk works.
type backupReports struct {
	sync.Mutex
	files filesByBackup // nil until Run has read the stored reports

	stored filesByBackup // belongs to Run
}

// ObserveBackup takes a backup's word for its files. A report without files withdraws the last. The
// next round stores the result.
func (k *Keeper) ObserveBackup(id string, payload []byte) error {
	report, err := keyring.ParseReport(payload)
	if err != nil {
		return err
	}
	b := &k.backups
	b.Lock()
	defer b.Unlock()
	switch {
	case id == "" || len(id) > maxBackupIDSize || !utf8.ValidString(id):
		return fmt.Errorf("the id of a backup has 1 to %d bytes of UTF-8", maxBackupIDSize)
	case b.files == nil:
		return errors.New("the node has not read its folder of the keyring: if that lasts, read its log")
	case len(report.Files) == 0:
		delete(b.files, id)
	case b.files[id] == nil && len(b.files) >= maxBackups:
		return fmt.Errorf("%d other backups have reported to this node: use another node", maxBackups)
	default:
		b.files[id] = report.Files
	}
	return nil
}

func (b *backupReports) snapshot() filesByBackup {
	b.Lock()
	defer b.Unlock()
	return maps.Clone(b.files)
}

func (b *backupReports) list() []keyring.Name {
	return keyring.Listed(slices.Concat(slices.Collect(maps.Values(b.snapshot()))...))
}

// sync reads the stored reports once, and from then on stores them when they or their file
// have changed.
func (b *backupReports) sync(f *folder) error {
	files := b.snapshot()
	if files == nil {
		return b.load(f)
	}
	if found, err := f.readBackups(); err == nil && files.equal(found) && files.equal(b.stored) {
		return nil
	}
	text, _ := json.Marshal(files) // texts cannot fail
	if err := f.write(backupsFile, text); err != nil {
		return fmt.Errorf("keyring.directory cannot be written: %w", err)
	}
	b.stored = files
	return nil
}

func (b *backupReports) load(f *folder) error {
	files, err := f.readBackups()
	if err != nil {
		return err
	}
	b.Lock()
	defer b.Unlock()
	b.files, b.stored = files, maps.Clone(files)
	return nil
}

func (f *folder) readBackups() (filesByBackup, error) {
	files := filesByBackup{}
	switch text, err := f.readBounded(backupsFile, maxBackupsFileSize); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil && !errors.Is(err, keyring.ErrDamaged):
		return nil, fmt.Errorf("a file in keyring.directory cannot be read: %w", err)
	case json.Unmarshal(text, &files) != nil || files == nil || len(files) > maxBackups:
		return nil, errBackupsDamaged
	}
	return files, nil
}
