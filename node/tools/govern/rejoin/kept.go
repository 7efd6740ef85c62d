// kept.go reads what an organisation has kept in the working folder.

package rejoin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/node/tools/govern/founding"
)

// User is the person in whose working folder this package works.
type User struct {
	Profiles profile.Store
	// Files reads keys, and may ask for a passphrase.
	Files credential.Reader
	// Key is the member's key if that is not in the folder, else nil.
	Key  *founding.ExistingKey
	Say  func(text string)
	Warn func(warnings ...string)
}

// Kept is what an organisation has kept: its folder, or else bare keys.
type Kept struct {
	Folder      *founding.Folder
	Bare        *founding.BareKeys
	MemberKeyID string

	user User
}

// OpenKept reads the working folder.
func OpenKept(u User) (*Kept, error) {
	if p, err := profile.ReadFolder("."); p == nil && err == nil {
		bare, err := founding.ReadBareKeys(".", u.Profiles, u.Files, u.Key)
		if err != nil {
			return nil, err
		}
		return &Kept{Bare: bare, MemberKeyID: bare.MemberKeyID(), user: u}, nil
	}
	folder, err := founding.OpenFolder(".", u.Profiles)
	if err != nil {
		return nil, err
	}
	folder.KeyReader = u.Files
	if u.Key != nil && u.Key.Member.ID != folder.Card.MemberID() {
		return nil, founding.RequestError{Err: errors.New("this folder is of another member than the key that you named: use an empty folder for that one's keys")}
	}
	return &Kept{Folder: folder, MemberKeyID: folder.Card.MemberKeyID()}, nil
}

// Complete returns the folder of a member of the service.
func (k *Kept) Complete(ctx context.Context, p *founding.Present) (*founding.Folder, error) {
	if k.Folder == nil {
		folder, err := k.Bare.Rebuild(ctx, p)
		if err == nil {
			k.user.adoptProfile(folder.Profile)
		}
		return folder, err
	}
	if p.Organisations.ByMember(k.Folder.Card.MemberID()) == nil {
		return nil, founding.ErrNoMember
	}
	return k.Folder, nil
}

// adoptProfile lets later commands use a new profile whose key the user has named, as `concordat
// login` does. It takes the place of no other profile.
func (u User) adoptProfile(p *profile.Profile) {
	store, adopted := u.Profiles, *p
	if store.CheckFolder(".", p) == nil {
		return
	}
	list, err := store.List()
	isTaken := func(other *profile.Profile) bool { return other.Name == adopted.Name }
	for i := 2; slices.ContainsFunc(list, isTaken); i++ {
		adopted.Name = fmt.Sprintf("%s-%d", p.Name, i)
	}
	if err == nil {
		err = store.Save(&adopted)
	}
	if err != nil {
		u.Warn(fmt.Sprintf("commands in this folder need `concordat login NAME` before they use your key: %v", err))
		return
	}
	u.Say(fmt.Sprintf("logged in as %s, so that commands in this folder use your key", adopted.Name))
}
