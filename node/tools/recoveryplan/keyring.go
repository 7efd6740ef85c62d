// keyring.go looks for the keyring of erasable data. The public ledger tells which one a recovery
// needs, and its files verify without a secret.

package recoveryplan

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/config"
)

// Keyring is the keyring that a ledger needs.
type Keyring struct {
	keyring.Record
	// Generation is that of the ledger. Each erasure begins one, and so do a few other events.
	Generation uint64 `json:"generation"`
	// Files are the verified files in all copies, from older to newer. Only the best copy has them.
	Files []KeyringFile `json:"files,omitempty"`
}

// KeyringFile is a verified file of a keyring.
type KeyringFile struct {
	Name keyring.Name `json:"name"`
	Path string       `json:"path"`
}

// Newest returns the file that a recovery takes, nil if none is sure to have all keys.
func (k *Keyring) Newest() *KeyringFile {
	for _, f := range slices.Backward(k.Files) {
		if k.Fits(f.Name) {
			return &f
		}
	}
	return nil
}

// readKeyring returns nil if a state needs none.
func readKeyring(tx *kv.Tx) *Keyring {
	if record, _ := keyring.ReadRecord(tx); record.Ready {
		return &Keyring{Record: record, Generation: keyring.ReadGeneration(tx)}
	}
	return nil
}

// isKeyringRow tells the keyring's rows in keyring.PublicTable from the far more frequent others.
func isKeyringRow(w ledger.Write) bool {
	return string(w.Key) == keyring.RecordKey || string(w.Key) == keyring.GenerationKey
}

// read returns the verified content.
func (f KeyringFile) read() ([]byte, error) {
	content, err := textfile.ReadBounded(f.Path, keyring.MaxFileSize)
	if err != nil {
		return nil, err
	}
	if name, err := keyring.Verify(content); err != nil || name != f.Name {
		return nil, keyring.ErrDamaged
	}
	return content, nil
}

// checkKeyring gathers the best copy's keyring from all copies, also from those that are damaged.
func (p *Plan) checkKeyring(o *Options) {
	if p.Best == nil || p.Best.Keyring == nil {
		return
	}
	var dirs []string
	for _, c := range p.Copies {
		dirs = append(dirs, config.KeyringBeside(c.Ledger), filepath.Join(c.Dir, "keyring"))
	}
	k := p.Best.Keyring
	for _, dir := range uniqueDirs(append(dirs, o.Keyrings...)) {
		k.Files = append(k.Files, p.findKeyringFiles(dir, k.ID)...)
	}
	slices.SortStableFunc(k.Files, func(a, b KeyringFile) int { return a.Name.Compare(b.Name) })
	p.warnOfKeyring(k, o.AcceptKeyringLoss)
}

// findKeyringFiles returns the good files of one keyring in a folder, and notes the bad ones.
func (p *Plan) findKeyringFiles(dir, id string) (files []KeyringFile) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.addNote("a folder of the keyring cannot be read: %v", err)
	}
	for _, e := range entries {
		name, ok := keyring.ParseName(e.Name())
		if !ok || name.ID != id {
			continue
		}
		f := KeyringFile{name, filepath.Join(dir, e.Name())}
		if _, err := f.read(); err != nil {
			p.addNote("%s is left out: %v", f.Path, err)
			continue
		}
		files = append(files, f)
	}
	return files
}

func (p *Plan) warnOfKeyring(k *Keyring, acceptsLoss bool) {
	const lost = "no copy has the keyring that the ledger needs"
	risk := witness.KeyringGap{LossID: k.LossID()}.Risk()
	switch f := k.Newest(); {
	case f == nil && acceptsLoss:
		p.addNote("%s: members need --accept-keyring-loss too, and %s", lost, risk)
	case f == nil:
		p.warnUnsafe("%s: look for files keyring_%s_* in the folder keyring of every node, follower and backup, and name it with --keyring; if you recover with --accept-keyring-loss instead, %s", lost, k.ID, risk)
	case f.Name.Era == k.Era && f.Name.Generation > k.Generation:
		p.addNote("%s is newer than the ledger: a recovery with it honours up to %s that the ledger lacks, until %s",
			f.Path, escape.Plural(f.Name.Generation-k.Generation, "erasure", "erasures"),
			time.Unix(int64(f.Name.Time), 0).UTC().Format(time.RFC3339))
	}
	if n := len(k.Files); n > 0 && k.Files[n-1].Name.Era > k.Era {
		p.addNote("%s is from after a later recovery, and may lack keys that this ledger needs: look for a copy of that service, or repeat its erasures once this one is open", k.Files[n-1].Path)
	}
}
