// node.go installs a node. Its unit reads the configuration in /etc/concordat, where the operator
// may have changed it. A copy beside that file has it as it was exported, which tells the changes.

package units

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/node/cluster/boot"
	"concordat/node/host/config"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/pods"
)

const ledgerDir = founding.NodeDir + "/ledger"

// HasNode reports whether the server has the node of an archive with the same keys and settings.
// Such a node need not stop, which matters when it is the only one of a recovered service.
func (s *Server) HasNode(a *Archive) (has bool) {
	i := &installation{Archive: a, Installed: s.Plan(a), server: s}
	if a.Role != Node || !hasContent(i.settingsFile(".exported"), a.files[founding.NodeConfigFile]) {
		return false
	}
	if _, err := os.Stat(i.settingsFile(".json")); err != nil {
		return false
	}
	err := s.ActAs(layouts[Node].user, nil, func() error {
		has = readInstalled(i.Dir).Role == Node && !i.isUnfinished() && !i.isNewRecovery() &&
			i.hasLedger()
		for name, content := range a.files {
			// The node keeps its own hints, and reads its configuration elsewhere.
			isUsed := name != founding.SeatHintsFile && name != founding.NodeConfigFile
			has = has && (!isUsed || hasContent(i.path(name), content))
		}
		return nil
	})
	return err == nil && has
}

func hasContent(file string, content []byte) bool {
	text, err := textfile.ReadBounded(file, textfile.MaxTextSize)
	return err == nil && bytes.Equal(text, content)
}

// installNode writes the operator's file before the copy. After an interruption between the two,
// the next run takes the export's changes for the operator's, which gives the same file.
func (i *installation) installNode() error {
	file, copied := i.settingsFile(".json"), i.settingsFile(".exported")
	present, err := textfile.ReadBounded(file, textfile.MaxTextSize)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	last, err := textfile.ReadBounded(copied, textfile.MaxTextSize)
	if errors.Is(err, fs.ErrNotExist) { // a folder that was copied by hand has the original
		err = i.asRole(func() error {
			last, _ = textfile.ReadBounded(i.path(founding.NodeConfigFile), textfile.MaxTextSize)
			return nil
		})
	}
	if err != nil {
		return err
	}
	exported := i.files[founding.NodeConfigFile]
	next, err := keepChanges(last, present, exported)
	if err != nil {
		return fmt.Errorf("%s, with the export's changes: %w: correct or remove that file", file, err)
	}
	if err := writeFile(file, next, 0o644); err != nil {
		return err
	}
	if err := writeFile(copied, exported, 0o644); err != nil {
		return err
	}
	c, _, err := config.Read(next)
	if err != nil {
		return err
	}
	if key, usual := findMovedFolder(c); key != "" {
		if i.Recovery != "" {
			return fmt.Errorf("%s sets %s, but the recovery's files go to %s: mount or link that folder there, and give the key that value", file, key, i.path(usual))
		}
		i.data = nil // the node would not read it
	}
	return i.asRole(i.fillNode)
}

// keepChanges returns the next configuration with what the operator has changed in the last one.
func keepChanges(last, edited, next []byte) ([]byte, error) {
	document, err := config.ReadDocument(next)
	if err != nil {
		return nil, err
	}
	if edited != nil && last != nil {
		before, errBefore := config.ReadDocument(last)
		after, errAfter := config.ReadDocument(edited)
		if err := errors.Join(errBefore, errAfter); err != nil {
			return nil, err
		}
		pods.Merge(document, findChanges(before, after))
	}
	text, _ := json.MarshalIndent(document, "", "  ") // it was JSON
	_, _, err = config.Read(text)
	return append(text, '\n'), err
}

// findChanges returns the JSON merge patch that leads from one document to another.
func findChanges(before, after map[string]any) map[string]any {
	patch := map[string]any{}
	for key := range before {
		if _, stays := after[key]; !stays {
			patch[key] = nil
		}
	}
	for key, value := range after {
		was, wasSection := before[key].(map[string]any)
		section, isSection := value.(map[string]any)
		switch {
		case reflect.DeepEqual(before[key], value):
		case wasSection && isSection:
			patch[key] = findChanges(was, section)
		default:
			patch[key] = value
		}
	}
	return patch
}

// fillNode takes the archive's data if the server has no ledger, or for a new recovery.
func (i *installation) fillNode() (err error) {
	isNewRecovery := i.isNewRecovery()
	if isNewRecovery && !i.isUnfinished() && i.hasLedger() {
		err = i.setLedgerAside()
	}
	if err == nil && (!i.hasLedger() || i.isUnfinished()) {
		err = i.copyData()
	}
	if err == nil && isNewRecovery {
		err = i.copyEntry(founding.NodeDir + "/" + boot.InstructionName)
	}
	if err == nil {
		_, err = pods.Volume(i.Dir).FillNode(i.files, nil)
	}
	return err
}

func (i *installation) isNewRecovery() bool {
	return i.Recovery != "" && i.Recovery != readInstalled(i.Dir).Recovery
}

func (i *installation) hasLedger() bool {
	entries, _ := os.ReadDir(i.path(ledgerDir)) // the node reports a folder that it cannot read
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		_, ok := chunk.ParseName(e.Name())
		return ok
	})
}

func (i *installation) setLedgerAside() (err error) {
	if i.SetAside, err = os.MkdirTemp(i.path(founding.NodeDir), "before-recovery-"); err != nil {
		return err
	}
	return os.Rename(i.path(ledgerDir), filepath.Join(i.SetAside, "ledger"))
}
