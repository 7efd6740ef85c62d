// hidden.go deals with stores from which a deleted object can be restored. While that is so for a
// file of the keyring, the backup reports the file as retained, and no erasure is complete.

package backup

import (
	"context"
	"slices"
	"time"
)

// Hidden is an object that a store does not list, and can still restore.
type Hidden struct {
	Name string
	// KeptBy says why, and what a person can do about it.
	KeptBy string
}

// versionedStore is a Store that may keep deleted objects.
type versionedStore interface {
	// listRestorable returns the objects of a folder of which any copy is left, listed or not.
	listRestorable(ctx context.Context, folder string) ([]Hidden, error)
}

// ListHiddenKeyrings returns the deleted files of the keyring that a store can restore.
func ListHiddenKeyrings(ctx context.Context, s Store) (list []Hidden, err error) {
	versioned, ok := s.(versionedStore)
	if !ok {
		return nil, nil
	}
	all, err := versioned.listRestorable(ctx, keyringDir)
	if err != nil {
		return nil, err
	}
	listed, err := s.List(ctx, keyringDir)
	for _, h := range all {
		_, isKeyring := findKeyringName(h.Name)
		isSame := func(o Object) bool { return o.Name == h.Name }
		if isKeyring && !slices.ContainsFunc(listed, isSame) &&
			!slices.ContainsFunc(list, func(other Hidden) bool { return other.Name == h.Name }) {
			list = append(list, h)
		}
	}
	return list, err
}

// purgeHidden removes the hidden files that would have expired if they were listed, and returns
// those that are left. Any other may have been deleted by mistake, and be the only way back.
func (k *KeyringCopy) purgeHidden(ctx context.Context, folder keyringFolder) ([]Hidden, error) {
	hidden, err := ListHiddenKeyrings(ctx, k.Store)
	newest, hasNewest := folder.newest()
	if err != nil || len(hidden) == 0 || !hasNewest {
		return hidden, err
	}
	listed := folder.files
	folder.files = slices.Clone(listed)
	for _, h := range hidden {
		if name, _ := findKeyringName(h.Name); compareKeyrings(name, newest) < 0 {
			file := keyringFile{Object: Object{Name: h.Name}, name: name}
			folder.files = append(folder.files, file)
		}
	}
	slices.SortFunc(folder.files, func(a, b keyringFile) int {
		return compareKeyrings(a.name, b.name)
	})
	for _, file := range folder.expired(time.Now()) {
		if !slices.ContainsFunc(listed, func(l keyringFile) bool { return l.Name == file.Name }) {
			_ = k.Store.Remove(ctx, keyringDir+"/"+file.Name) // the next listing tells
		}
	}
	return ListHiddenKeyrings(ctx, k.Store)
}

// addHidden counts hidden files among those that a copy retains.
func (u *KeyringUpdate) addHidden(folder keyringFolder, hidden []Hidden) {
	for _, h := range hidden {
		name, _ := findKeyringName(h.Name)
		if folder.record.Owns(name) || name.Era < folder.record.Era {
			u.Retained, u.Hidden = append(u.Retained, name), append(u.Hidden, h)
		}
	}
}
