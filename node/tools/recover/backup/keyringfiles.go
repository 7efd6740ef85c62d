// keyringfiles.go decides which files of the keyring a copy retains. It does no I/O.

package backup

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"time"

	"concordat/ledger/keyring"
)

// keyringFile is an object in the folder of the keyring that has been read.
type keyringFile struct {
	Object
	name keyring.Name
	// fault is nil if the content is signed for that name. The signer may be a stranger.
	fault error
}

var embeddedKeyringName = regexp.MustCompile(`keyring_[0-9a-f]{32}(_\d+){4}`)

// findKeyringName also recognises a temporary or renamed file, which has the same keys.
func findKeyringName(file string) (keyring.Name, bool) {
	return keyring.ParseName(embeddedKeyringName.FindString(file))
}

// verifyKeyring checks that a file is signed for a name.
func verifyKeyring(name keyring.Name, content []byte) error {
	if signed, err := keyring.Verify(content); err != nil || signed != name {
		return keyring.ErrDamaged
	}
	return nil
}

// compareKeyrings is Name.Compare for the files of one service. Two recoveries of one ledger may
// begin the same era, and then the time tells which has gone on.
func compareKeyrings(a, b keyring.Name) int {
	return cmp.Or(cmp.Compare(a.Era, b.Era), cmp.Compare(a.Time, b.Time), a.Compare(b))
}

// keyringFolder is what a copy has, and what its ledger needs.
type keyringFolder struct {
	record keyring.Record
	files  []keyringFile // from older to newer
}

// isOfKnownEra reports whether a ledger has reached the era of a file. One of a later era may be of
// an abandoned recovery, so it is not copied, and lets no other expire.
func isOfKnownEra(file keyring.Name, record keyring.Record) bool {
	return record.Fits(file) && file.Era <= record.Era
}

// usable returns the fitting files of known eras.
func (f keyringFolder) usable() []keyring.Name {
	return slices.DeleteFunc(f.fitting(), func(n keyring.Name) bool {
		return !isOfKnownEra(n, f.record)
	})
}

// fitting returns the verified files that a recovery can take, from older to newer.
func (f keyringFolder) fitting() (names []keyring.Name) {
	for _, file := range f.files {
		if file.fault == nil && f.record.Fits(file.name) {
			names = append(names, file.name)
		}
	}
	return names
}

// newest returns the newest usable file.
func (f keyringFolder) newest() (keyring.Name, bool) {
	names := f.usable()
	if len(names) == 0 {
		return keyring.Name{}, false
	}
	return names[len(names)-1], true
}

// damaged returns the files of the ledger's keyring whose content is surely wrong.
func (f keyringFolder) damaged() []keyringFile {
	return slices.DeleteFunc(slices.Clone(f.files), func(file keyringFile) bool {
		return file.name.ID != f.record.ID || !errors.Is(file.fault, keyring.ErrDamaged)
	})
}

// expired returns the files whose time is over. Only usable files make others expire.
func (f keyringFolder) expired(now time.Time) (list []keyringFile) {
	newest, _ := f.newest()
	lineage := slices.DeleteFunc(f.usable(), func(n keyring.Name) bool {
		return n != newest && n.Compare(newest) >= 0
	})
	expired := keyring.Expired(lineage, now)
	for _, file := range f.files {
		isOver := slices.Contains(expired, file.name)
		if !slices.Contains(lineage, file.name) {
			isOver = slices.ContainsFunc(lineage, func(n keyring.Name) bool {
				return compareKeyrings(file.name, n) < 0 && int64(n.Time+newest.Grace) <= now.Unix()
			})
		}
		if isOver && f.record.Owns(file.name) {
			list = append(list, file)
		}
	}
	return list
}

// KeyringState is what a follower or a backup has of the keyring.
type KeyringState struct {
	// Newest is the newest file of a known era, nil if there is none.
	Newest *keyring.Name
	// Retained are all files that may have keys of the service, damaged ones too.
	Retained []keyring.Name
	// Foreign are the files of other services, which stay.
	Foreign []keyring.Name
}

func (f keyringFolder) state() (s KeyringState) {
	if newest, ok := f.newest(); ok {
		s.Newest = &newest
	}
	for _, file := range f.files {
		if !f.record.Owns(file.name) {
			s.Foreign = append(s.Foreign, file.name)
		}
		// Records that 0.5.0 stored do not name the keyrings that they replace, but the service
		// knows their eras.
		if f.record.Owns(file.name) || file.name.Era < f.record.Era {
			s.Retained = append(s.Retained, file.name)
		}
	}
	return s
}

// Report returns the holder's word at the time of the service's current file. A list of files
// would pass for a copy of the keyring, so a holder without a usable one lists none, and speaks
// only of the erasures before its oldest file. It returns false if no report can say that.
func (s KeyringState) Report(current keyring.Name) (keyring.Report, bool) {
	files := keyring.Listed(s.Retained)
	switch {
	case s.Newest != nil:
		return keyring.Report{Current: current, Files: files}, true
	case len(files) == 0 || files[0].Compare(current) >= 0:
		return keyring.Report{Current: current}, true
	}
	return keyring.Report{Current: files[0]},
		files[0].ID == current.ID && files[0].Era == current.Era
}
