package keyrings

import (
	"errors"
	"time"

	"concordat/ledger/keyring"
)

const (
	// rewriteBytesPerSecond spaces the files of a large keyring, which followers and backups fetch.
	rewriteBytesPerSecond = 40 << 10
	// previousTTL is how long a replaced file is served to clients that have just listed it.
	previousTTL = 2 * time.Second
)

// rewriteInterval returns the shortest time after which a file of some size is replaced.
func rewriteInterval(size int) time.Duration {
	return min(max(time.Duration(size/rewriteBytesPerSecond), 1)*time.Second, time.Minute)
}

type sealedFile struct {
	name    keyring.Name
	content []byte
}

// servedFiles are in memory, so that the host cannot give followers an older or a damaged one.
type servedFiles struct {
	current, previous sealedFile
	replacedAt        time.Time
}

// replaceFile seals the ring if that is due, and stores the current file unless the disk has it.
func (k *Keeper) replaceFile() error {
	if k.ring == nil || k.committed.generation < k.loadedGeneration {
		return nil
	}
	var files servedFiles
	if before := k.served.Load(); before != nil {
		files = *before
	}
	now, name := k.cfg.Now(), k.committed.fileName()
	age := now.Sub(files.replacedAt).Abs()
	if name != files.current.name && age >= rewriteInterval(len(files.current.content)) {
		file := keyring.File{
			Name: name, Service: keyring.ServiceDigest(k.committed.record.Service), Ring: k.ring,
			EraEnds: k.committed.eraEnds,
		}
		files.previous, files.replacedAt = files.current, now
		files.current = sealedFile{name, file.Seal(k.committed.secrets.fileKey)}
	} else if age >= previousTTL {
		files.previous = sealedFile{}
	}
	k.served.Store(&files)
	return k.folder.replaceAll(files.current, now)
}

// CurrentFile returns the file for followers and backups, or false if there is none yet.
func (k *Keeper) CurrentFile() (name keyring.Name, size int, ok bool) {
	files := k.served.Load()
	if files == nil || k.keys.Load() == nil {
		return keyring.Name{}, 0, false
	}
	return files.current.name, len(files.current.content), true
}

// ServedFile returns the current file or the one that it has just replaced, and nil for any other.
// The caller must not change it.
func (k *Keeper) ServedFile(name keyring.Name) []byte {
	switch files := k.served.Load(); {
	case files == nil:
	case name == files.current.name:
		return files.current.content
	case name == files.previous.name:
		return files.previous.content
	}
	return nil
}

var errNoCopy = errors.New("the node has no good copy of that keyring")

// FileForPeer returns a file for another node, also one that is only on the disk. In place of a
// replaced file it returns the current one: while erasures go on, the names that a slow poll has
// gathered are always out of date.
func (k *Keeper) FileForPeer(name keyring.Name) ([]byte, error) {
	if file := k.ServedFile(name); file != nil {
		return file, nil
	}
	if files := k.served.Load(); files != nil && isLaterInEra(files.current.name, name) {
		return files.current.content, nil
	}
	file, err := k.folder.read(name)
	if err != nil {
		return nil, errNoCopy
	}
	return file, nil
}
