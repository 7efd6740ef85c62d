package profile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"concordat/ledger/base/textfile"
)

// Store is the folder with a user's named profiles. One of them may be the current one. The store
// "" is empty, and takes nothing.
type Store string

// UserStore returns the store of the user with this environment.
func UserStore(env func(string) string) Store {
	config := env("XDG_CONFIG_HOME")
	if home := cmp.Or(env("HOME"), env("USERPROFILE")); !filepath.IsAbs(config) && home != "" {
		config = filepath.Join(home, ".config")
	}
	if !filepath.IsAbs(config) {
		return ""
	}
	return Store(filepath.Join(config, "concordat", "profiles"))
}

// None stands for no profile. No profile has this name.
const None = "none"

// Names of the files in a store.
const (
	fileSuffix  = ".json"
	currentFile = "current"
)

var namePattern = regexp.MustCompile(`^[\pL\pN][\pL\pN_.-]{0,63}$`)

// ErrUnknown means that a store has no profile of a name.
var ErrUnknown = errors.New("there is no such profile")

// ValidateName refuses a name that a store cannot have.
func ValidateName(name string) error {
	if !namePattern.MatchString(name) || name == None {
		return fmt.Errorf("%q cannot name a profile: want up to 64 letters, digits, dots and dashes, but not %s", name, None)
	}
	return nil
}

func (s Store) path(name string) string { return filepath.Join(string(s), name+fileSuffix) }

// Load reads the profile of a name.
func (s Store) Load(name string) (*Profile, error) {
	if err := ValidateName(name); err != nil {
		return nil, err
	}
	unknown := fmt.Errorf("%s: %w: `concordat login` lists them", name, ErrUnknown)
	if s == "" {
		return nil, unknown
	}
	p, err := Read(s.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, unknown
	} else if err != nil {
		return nil, err
	}
	p.Name = name
	return p, nil
}

// List reads all profiles, in the order of their names.
func (s Store) List() ([]*Profile, error) {
	list := []*Profile{}
	if s == "" {
		return list, nil
	}
	entries, err := os.ReadDir(string(s))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), fileSuffix)
		if !ok || ValidateName(name) != nil {
			continue
		}
		p, err := s.Load(name)
		if err != nil {
			return nil, err
		}
		list = append(list, p)
	}
	return list, nil
}

// CurrentName returns the name of the current profile, "" if there is none. A store that the user
// cannot look into has none: the home folder may be another user's.
func (s Store) CurrentName() (string, error) {
	path := filepath.Join(string(s), currentFile)
	if _, err := os.Stat(path); s == "" || err != nil {
		return "", nil
	}
	text, err := textfile.ReadBounded(path, maxFileBytes)
	return strings.TrimSpace(string(text)), err
}

// Save stores a profile with absolute paths under its name, and makes it the current one.
func (s Store) Save(p *Profile) error {
	if err := ValidateName(p.Name); err != nil {
		return err
	}
	if s == "" {
		return errors.New("there is no folder for profiles: set HOME or XDG_CONFIG_HOME")
	}
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return err
	}
	if err := p.Write(s.path(p.Name)); err != nil {
		return err
	}
	return writePrivate(filepath.Join(string(s), currentFile), []byte(p.Name))
}

// Remove forgets a profile, also a damaged one. No other one becomes the current one in its place.
func (s Store) Remove(name string) error {
	if _, err := s.Load(name); errors.Is(err, ErrUnknown) || ValidateName(name) != nil {
		return err
	}
	current, err := s.CurrentName()
	if err == nil && current == name {
		err = os.Remove(filepath.Join(string(s), currentFile))
	}
	if err != nil {
		return err
	}
	return errors.Join(os.Remove(s.path(name)), os.RemoveAll(nodesFileOf(s.path(name))))
}
