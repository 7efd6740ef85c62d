// backup.go installs a backup job. Its unit reads the place and the store's keys from an
// environment file that only root can read.

package units

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"concordat/ledger/base/foreign"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/operate/pods"
	"concordat/node/tools/recover/backup"
)

// BackupSettings are a server's own. What is left out stays as the last installation had it.
type BackupSettings struct {
	// Place is an absolute path, or the address of a bucket or container.
	Place string
	// Environment has lines NAME=VALUE, such as the store's keys.
	Environment []byte
}

const placeVariable = "BACKUP_PLACE"

// hiddenFolders are those that the unit's restrictions hide, or make read-only.
var hiddenFolders = []string{"/home", "/root", "/tmp", "/var/tmp", "/usr", "/etc", "/boot", "/run"}

// Validate refuses a place that the unit could not write, or its file could not name.
func (b BackupSettings) Validate() error {
	isBelow := func(dir string) bool {
		return strings.HasPrefix(filepath.Clean(b.Place)+"/", dir+"/")
	}
	isRefused := func(r rune) bool { return r < ' ' || r == '\'' || r == '@' }
	switch {
	case strings.ContainsFunc(b.Place, isRefused):
		return errors.New("want a place without quotes, control characters and keys")
	case b.Place == "" || strings.Contains(b.Place, "://"):
		return nil
	case !filepath.IsAbs(b.Place) || slices.ContainsFunc(hiddenFolders, isBelow):
		return fmt.Errorf("the backup's unit cannot write to %q: name an absolute path such as /mnt/backup", b.Place)
	}
	return nil
}

func (i *installation) installBackup(b BackupSettings) error {
	file := i.settingsFile(".backup")
	present, err := textfile.ReadBounded(file, textfile.MaxTextSize)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	lines := setVariables(nil, placeVariable+"='"+filepath.Join(i.Dir, "backup")+"'")
	lines = setVariables(setVariables(lines, string(present)), string(b.Environment))
	if b.Place != "" {
		lines = setVariables(lines, placeVariable+"='"+b.Place+"'")
	}
	if filepath.IsAbs(b.Place) {
		if err := i.prepareFolder(b.Place); err != nil {
			return err
		}
	}
	if err := writeFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		return err
	}
	return i.asRole(func() error {
		if err := i.keepFollowerKey(); err != nil {
			return err
		}
		return pods.Volume(i.Dir).FillClient(i.files)
	})
}

// prepareFolder gives the job's user a folder that is new or empty, or has a backup.
func (i *installation) prepareFolder(dir string) error {
	if err := makeDir(dir, 0o750); err != nil {
		return err
	}
	if files, err := foreign.ReadDir(dir); err != nil {
		return err
	} else if len(files) > 0 && !backup.IsBackupDir(dir) && !backup.HasHadRun(dir) {
		return fmt.Errorf("%s has other files than a backup: name a new folder in it", dir)
	}
	return i.server.ActAs(layouts[Backup].user, []string{dir}, func() error { return nil })
}

// setVariables adds the lines of a text, each in place of the line that sets the same variable.
func setVariables(lines []string, text string) []string {
	for line := range strings.Lines(text) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "export ")
		name, _, isSetting := strings.Cut(line, "=")
		i := slices.IndexFunc(lines, func(old string) bool {
			return old == line || isSetting && strings.HasPrefix(old, name+"=")
		})
		if i >= 0 {
			lines[i] = line
		} else if line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}
