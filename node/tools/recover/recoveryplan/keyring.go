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
	"concordat/node/host/config"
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

// Newest returns the file that a recovery takes, nil if there is none.
func (k *Keyring) Newest() *KeyringFile {
	if len(k.Files) == 0 {
		return nil
	}
	return &k.Files[len(k.Files)-1]
}

// maxErased bounds the erasures of the files that are newer than the ledger. Each has a generation,
// and so has each recovery.
func (k *Keyring) maxErased() (count uint64) {
	for _, f := range k.Files {
		if first := k.Generation + min(f.Name.Era-k.Era, 1); f.Name.Era >= k.Era {
			count = max(count, f.Name.Generation-min(first, f.Name.Generation))
		}
	}
	return count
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
	case k.maxErased() > 0:
		p.addNote("%s is newer than the ledger: a recovery with it honours up to %s that the ledger lacks, until %s; `concordat status` then says how many subjects that has erased",
			f.Path, escape.Plural(k.maxErased(), "erasure", "erasures"),
			time.Unix(int64(f.Name.Time), 0).UTC().Format(time.RFC3339))
	}
	if len(k.Files) > 0 && k.Files[0].Name.Era > k.Era {
		p.addNote("%s is from after a later recovery, and lacks the newest subjects if that began with a shorter ledger; calls on sealed data then get 503 until a node has an older file, or members give up those subjects by a vote: name older files too, if there are any", k.Newest().Path)
	}
}
