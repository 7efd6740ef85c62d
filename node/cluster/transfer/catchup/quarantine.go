package catchup

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"

	"concordat/ledger/base/foreign"
	"concordat/ledger/chunk"
)

// Folders inside a ledger directory. Readers of a ledger ignore them.
const (
	// QuarantineDir has the files that could not be used, in one numbered folder for each start.
	QuarantineDir = "set-aside"
	// prefetchDir has entries that were fetched before they could be checked.
	prefetchDir = "prefetched"
)

// SeatHintsName is the file in the ledger directory with the addresses of the other seats.
const SeatHintsName = "seats.txt"

// PledgeName is the file there with the node's vote and veto in a recovery without members.
const PledgeName = "self-healing-vote.json"

// maxQuarantineDirs limits the search for a free number.
const maxQuarantineDirs = 1 << 20

// quarantineFiles moves everything but the retained files into a new folder, and logs it. It
// returns "" if there was nothing to move.
func quarantineFiles(dir string, retained []chunk.Info, why map[string]string,
	log *slog.Logger) (folder string, err error) {
	entries, err := foreign.ReadDir(dir)
	if err != nil {
		return "", err
	}
	stay := map[string]bool{
		QuarantineDir: true, prefetchDir: true, PledgeName: true, SeatHintsName: true,
	}
	for _, k := range retained {
		stay[filepath.Base(k.Path)] = true
	}
	for _, e := range entries {
		name := e.Name()
		if stay[name] {
			continue
		}
		if folder == "" {
			if folder, err = NewQuarantineDir(dir); err != nil {
				return "", err
			}
		}
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(folder, name)); err != nil {
			if _, ledger := chunk.ParseName(name); ledger {
				return "", err // the node will need this name for a new file
			}
			log.Warn("catch-up: a file that is not of this ledger cannot be moved, and stays",
				"file", name, "err", err)
			continue
		}
		logQuarantined(log, name, folder, why[name])
	}
	return folder, nil
}

// logQuarantined warns only of a file with a fault, or one that does not belong here. A ledger file
// without one was still open, or is left over, as after a recovery; a damaged file before it has
// its own warning.
func logQuarantined(log *slog.Logger, name, folder, fault string) {
	if _, isLedger := chunk.ParseName(name); isLedger && (fault == "" || fault == errIncomplete.Error()) {
		log.Info("catch-up: set aside", "file", name, "folder", folder, "because", cmp.Or(fault,
			"it does not continue the files in use; the service's ledger takes its place"))
		return
	}
	log.Warn("catch-up: set aside", "file", name, "folder", folder,
		"because", cmp.Or(fault, "it is no ledger file"))
}

// NewQuarantineDir makes the next numbered folder.
func NewQuarantineDir(dir string) (string, error) {
	above := filepath.Join(dir, QuarantineDir)
	if info, err := os.Lstat(above); err == nil && !info.IsDir() { // another file has the name
		if err := os.Rename(above, above+".file"); err != nil {
			return "", err
		}
	}
	for n := 1; n < maxQuarantineDirs; n++ {
		path := filepath.Join(dir, QuarantineDir, strconv.Itoa(n))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return "", err
		}
		err := os.Mkdir(path, 0o755)
		if !errors.Is(err, fs.ErrExist) {
			return path, err
		}
	}
	return "", fs.ErrExist
}
