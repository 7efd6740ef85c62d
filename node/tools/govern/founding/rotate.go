// rotate.go gives an organisation's folder the keys of another one.

package founding

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"concordat/node/client/profile"
)

// NextKeysDir is where a rotation keeps the new keys until members have accepted them.
const NextKeysDir = "new-keys"

// OldKeysDir returns where a folder keeps the keys that it had before those of a card.
func OldKeysDir(next Identity) string { return fmt.Sprintf("keys-before-%.8s", next.MemberID()) }

// keyFiles returns the files of InitMember but the profile, with the card last.
func keyFiles(name string) []file {
	return []file{
		{name: memberKeyFile, private: true}, {name: recoveryKeyFile, private: true},
		{name: operatorKeyFile, private: true}, {name: operatorCertFile}, {name: memberCertFile},
		{name: CardFile(name)},
	}
}

// SwitchKeys moves the keys of a folder that InitMember wrote into this one, and the operator's
// into its node. Its own go to OldKeysDir. It may be interrupted and called again, since it removes
// nothing from the other folder until this one is complete.
func (f *Folder) SwitchKeys(next *Folder) error {
	if f.dir == next.dir || f.Card.Name != next.Card.Name {
		return fmt.Errorf("want another folder, in which `concordat init member %s` ran", f.Card.Name)
	}
	files, err := next.readKeyFiles()
	if err != nil {
		return err
	}
	if f.exists(inNode(operatorKeyFile)) {
		key, err := next.operatorKeyForNode()
		if err != nil {
			return err
		}
		files = slices.Insert(files, len(files)-1, // the card stays last
			file{inNode(operatorKeyFile), key, true},
			file{inNode(operatorCertFile), []byte(next.Card.OperatorCert), false})
	}
	if err := f.keepOldKeys(OldKeysDir(next.Card.Identity)); err != nil {
		return err
	}
	for _, w := range files {
		if err := f.takeKeyFile(w); err != nil {
			return err
		}
	}
	f.Card = next.Card
	f.Profile.MemberCert, f.Profile.RecoveryKey = f.path(memberCertFile), f.path(recoveryKeyFile)
	f.Profile.MemberKey, f.Profile.Signer = next.Profile.MemberKey, next.Profile.Signer
	if f.Profile.MemberKey == next.path(memberKeyFile) {
		f.Profile.MemberKey = f.path(memberKeyFile)
	}
	if err := f.saveProfile(); err != nil {
		return err
	}
	return next.removeKeyFiles()
}

// readKeyFiles leaves the content of a member's key nil if that is kept elsewhere.
func (f *Folder) readKeyFiles() (files []file, err error) {
	files = keyFiles(f.Card.Name)
	for i, w := range files {
		if w.name == memberKeyFile && f.Profile.MemberKey != f.path(memberKeyFile) {
			continue
		}
		if files[i].content, err = readFile(f.path(w.name)); err != nil {
			return nil, fmt.Errorf("the new keys: %w", err)
		}
	}
	return files, nil
}

// keepOldKeys copies the card last. Once that is there, the folder may have new keys already.
func (f *Folder) keepOldKeys(dir string) (err error) {
	if f.exists(path.Join(dir, CardFile(f.Card.Name))) {
		return nil
	}
	for _, w := range keyFiles(f.Card.Name) {
		if !f.exists(w.name) {
			continue // it is kept off this machine
		}
		if w.content, err = readFile(f.path(w.name)); err != nil {
			return err
		}
		w.name = path.Join(dir, w.name)
		if err := f.writeFile(w); err != nil {
			return err
		}
	}
	return nil
}

func (f *Folder) takeKeyFile(w file) error {
	if w.content == nil {
		return removeIfThere(f.path(w.name))
	}
	return f.writeFile(w)
}

// removeKeyFiles leaves all other files, and with them the folder.
func (f *Folder) removeKeyFiles() error {
	err := removeIfThere(f.path(profile.FolderFile))
	for _, w := range keyFiles(f.Card.Name) {
		if w.name != memberKeyFile || f.Profile.MemberKey == f.path(memberKeyFile) {
			err = errors.Join(err, removeIfThere(f.path(w.name)))
		}
	}
	if filepath.Base(f.dir) == NextKeysDir {
		_ = os.Remove(f.dir) // it may have other files
	}
	return err
}

func removeIfThere(name string) error {
	if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
