// keyringcopy.go maintains the folder keyring of a backup or a follower. The files pass through
// memory and never through a staging folder, where a crash would leave erased keys behind.

package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/ledger/base/textfile"
	"concordat/ledger/keyring"
)

// ErrNoKeyring: a copy has no file of the keyring that its ledger needs.
var ErrNoKeyring = errors.New("the ledger needs a keyring, and this copy has no good file of it")

// maxKeyringListings bounds how often a source is listed whose file is replaced meanwhile.
const maxKeyringListings = 3

// KeyringCopy is the folder keyring in a store. One goroutine owns it.
type KeyringCopy struct {
	Store Store
	// verified are the objects that need not be read again while their versions stay.
	verified map[Object]bool
}

// KeyringUpdate tells what an update did.
type KeyringUpdate struct {
	KeyringState
	Copied, Removed []string
	// Damaged are the files that were mended or removed for their wrong content.
	Damaged []string
	// Hidden are the retained files that are deleted, and that the store can restore.
	Hidden []Hidden
	// FetchErr is why sources gave no file. It is nil once one of them had no newer one left.
	FetchErr error

	// isConfirmed: a source has the keyring that the record names.
	isConfirmed bool
}

// Scrub makes the next update read all files again.
func (k *KeyringCopy) Scrub() { clear(k.verified) }

// Update copies the newest file, mends damaged ones, and removes what has expired. It asks the
// sources in order, until it has the given generation of the record's era. The result is nil if the
// store cannot tell what it has.
func (k *KeyringCopy) Update(ctx context.Context, record keyring.Record, generation uint64,
	sources ...KeyringSource) (*KeyringUpdate, error) {
	u := new(KeyringUpdate)
	failed := errors.Join(k.removeIncoming(ctx), k.mend(ctx, record, generation, sources, u),
		k.removeExpired(ctx, record, u))
	folder, err := k.read(ctx, record)
	if err != nil {
		return nil, err
	}
	hidden, err := k.purgeHidden(ctx, folder)
	if err != nil {
		return nil, errors.Join(failed, err)
	}
	for _, file := range folder.files {
		if errors.As(file.fault, &readError{}) {
			failed = errors.Join(failed, fmt.Errorf("%s cannot be read: %w", file.Name, file.fault))
		}
	}
	if u.KeyringState = folder.state(); len(folder.fitting()) == 0 {
		failed = errors.Join(ErrNoKeyring, u.FetchErr, failed)
	}
	u.addHidden(folder, hidden)
	return u, failed
}

// read lists the folder, and verifies the files that it does not know yet.
func (k *KeyringCopy) read(ctx context.Context, record keyring.Record) (keyringFolder, error) {
	folder, verified := keyringFolder{record: record}, map[Object]bool{}
	list, err := k.Store.List(ctx, keyringDir)
	for _, o := range list {
		name, ok := findKeyringName(o.Name)
		file := keyringFile{Object: o, name: name}
		switch {
		case !ok:
			continue
		case name.String() != o.Name:
			file.fault = errStray
		case !k.verified[o]:
			_, file.fault = k.load(ctx, file)
		}
		if !errors.Is(file.fault, ErrNotFound) { // else it has just expired
			folder.files, verified[o] = append(folder.files, file), file.fault == nil
		}
	}
	slices.SortFunc(folder.files, func(a, b keyringFile) int {
		return compareKeyrings(a.name, b.name)
	})
	k.verified = verified
	return folder, errors.Join(err, ctx.Err())
}

// load returns the content of a file that verifies.
func (k *KeyringCopy) load(ctx context.Context, file keyringFile) ([]byte, error) {
	if file.Size > keyring.MaxFileSize {
		return nil, keyring.ErrDamaged
	}
	in, err := k.Store.Open(ctx, keyringDir+"/"+file.Name)
	if err != nil {
		return nil, readError{err}
	}
	defer in.Close()
	content, err := textfile.ReadAllBounded(in, file.Name, keyring.MaxFileSize)
	if err != nil {
		return nil, readError{err}
	}
	return content, verifyKeyring(file.name, content)
}

// mend copies from the sources. If a usable file is then there, it removes the damaged ones that no
// source has: nothing can use them, and they still have keys.
func (k *KeyringCopy) mend(ctx context.Context, record keyring.Record, generation uint64,
	sources []KeyringSource, u *KeyringUpdate) error {
	folder, err := k.read(ctx, record)
	if err != nil {
		return err
	}
	damaged, wanted := folder.damaged(), keyring.Name{Era: record.Era, Generation: generation}
	hasAnswer := false
	for _, from := range sources {
		err := k.copyFrom(ctx, folder, from, u)
		if err != nil && !errors.As(err, &sourceError{}) {
			return fmt.Errorf("storing the keyring: %w", err)
		}
		if hasAnswer = hasAnswer || err == nil; hasAnswer {
			u.FetchErr = nil
		} else if u.FetchErr == nil {
			u.FetchErr = fmt.Errorf("fetching the keyring: %w", err)
		}
		if folder, err = k.read(ctx, record); err != nil {
			return err
		}
		if n, _ := folder.newest(); hasAnswer && n.Compare(wanted) >= 0 &&
			len(folder.damaged()) == 0 {
			break
		}
	}
	err = k.remove(ctx, record, keyringFolder.damaged, u)
	for _, file := range folder.damaged() {
		if slices.Contains(u.Copied, file.Name) {
			return fmt.Errorf("the store has not kept what was written as %s: %w", file.Name, file.fault)
		}
	}
	for _, file := range damaged {
		if slices.Contains(u.Copied, file.Name) || slices.Contains(u.Removed, file.Name) {
			u.Damaged = append(u.Damaged, file.Name)
		}
	}
	return err
}

// copyFrom lists a source again if its file was replaced before it could be fetched.
func (k *KeyringCopy) copyFrom(ctx context.Context, folder keyringFolder, from KeyringSource,
	u *KeyringUpdate) (err error) {
	for range maxKeyringListings {
		if err = k.copyListed(ctx, folder, from, u); !errors.Is(err, ErrNotFound) {
			break
		}
	}
	return err
}

// copyListed stores the source's newest good file if that is newer than the folder's, and those
// that are bad in the folder. What the source fails in is a sourceError.
func (k *KeyringCopy) copyListed(ctx context.Context, folder keyringFolder, from KeyringSource,
	u *KeyringUpdate) (failed error) {
	sizes, err := from.KeyringFiles(ctx)
	if err != nil {
		return sourceError{err}
	}
	offered := listFitting(sizes, folder.record)
	if len(offered) == 0 {
		return sourceError{errors.New("the source has no file of this ledger's keyring")}
	}
	u.isConfirmed = true
	newest, hasAny := folder.newest()
	for _, name := range slices.Backward(offered) {
		isNewer := !hasAny || compareKeyrings(name, newest) > 0
		if !isNewer && !slices.ContainsFunc(folder.files, func(f keyringFile) bool {
			return f.Name == name.String() && f.fault != nil
		}) {
			continue
		}
		content, err := from.FetchKeyring(ctx, name, sizes[name])
		if err == nil {
			err = verifyKeyring(name, content)
		}
		if err != nil {
			failed = sourceError{fmt.Errorf("%s: %w", name, err)}
			continue
		}
		if err := k.Store.Replace(ctx, keyringDir+"/"+name.String(), content); err != nil {
			return err
		}
		if u.Copied = append(u.Copied, name.String()); isNewer {
			newest, hasAny = name, true
		}
	}
	return failed
}

// listFitting returns a bounded number of the files that fit a ledger, from older to newer.
func listFitting(sizes map[keyring.Name]int64, record keyring.Record) (names []keyring.Name) {
	for name := range sizes {
		if isOfKnownEra(name, record) {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, compareKeyrings)
	return names[max(len(names)-keyring.MaxListed, 0):]
}

// removeExpired removes the files of an earlier keyring only if a source confirms the record. A
// backup has its record from backup.json, which is not signed.
func (k *KeyringCopy) removeExpired(ctx context.Context, record keyring.Record,
	u *KeyringUpdate) error {
	return k.remove(ctx, record, func(folder keyringFolder) []keyringFile {
		return slices.DeleteFunc(folder.expired(time.Now()), func(file keyringFile) bool {
			return file.name.ID != record.ID && !u.isConfirmed
		})
	}, u)
}

// remove removes the chosen files, once it has read the newest file back from the store.
func (k *KeyringCopy) remove(ctx context.Context, record keyring.Record,
	choose func(keyringFolder) []keyringFile, u *KeyringUpdate) error {
	folder, err := k.read(ctx, record)
	newest, ok := folder.newest()
	chosen := choose(folder)
	if err != nil || !ok || len(chosen) == 0 {
		return err
	}
	last := keyringFile{Object: Object{Name: newest.String()}, name: newest}
	if _, err := k.load(ctx, last); err != nil {
		k.Scrub()
		return fmt.Errorf("%s cannot be read back, so older files stay: %w", newest, err)
	}
	for _, file := range chosen {
		if failed := k.Store.Remove(ctx, keyringDir+"/"+file.Name); failed == nil {
			u.Removed = append(u.Removed, file.Name)
		} else if err == nil {
			err = fmt.Errorf("an old file of the keyring cannot be removed, so erasures stay incomplete: allow deletions in the folder %s, and lift any object lock there: %w", keyringDir, failed)
		}
	}
	return err
}

// removeIncoming removes what a crash has left of a write to a directory.
func (k *KeyringCopy) removeIncoming(ctx context.Context) error {
	dir, isDir := k.Store.(Dir)
	if !isDir {
		return nil
	}
	list, err := dir.List(ctx, Incoming)
	for _, o := range list {
		if _, ok := findKeyringName(o.Name); ok {
			err = errors.Join(err, dir.Remove(ctx, Incoming+"/"+o.Name))
		}
	}
	return err
}
