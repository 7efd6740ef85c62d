package profile

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// ReadFolder reads the profile of a folder, nil if it has none. It refuses a file that another user
// could have written. The user's own file may still have come with a repository or an archive, so
// Store.CheckFolder must accept it before it is used.
func ReadFolder(dir string) (*Profile, error) {
	path := filepath.Join(dir, FolderFile)
	info, err := os.Lstat(path)
	if err != nil { // a folder that the user cannot look into has no profile either
		return nil, nil
	}
	if !isUsersOwn(info) {
		return nil, fmt.Errorf("%s belongs to another user: run the command as that user or in a folder of your own, or do without by --profile %s", path, None)
	}
	if !info.Mode().IsRegular() || isWritableByOthers(info) {
		return nil, fmt.Errorf("%s is no plain file that is yours and that only you can write: look at it and run `chmod go-w` on it, or do without by --profile %s", path, None)
	}
	p, err := Read(path)
	if err != nil {
		return nil, err
	}
	if after, err := os.Lstat(path); err != nil || !os.SameFile(info, after) {
		return nil, fmt.Errorf("%s was replaced while it was read: try again", path)
	}
	return p, nil
}

// CheckFolder refuses the profile of a folder if it runs a program, or reaches for keys or a
// follower outside that folder, unless the store has the same profile: then the user has adopted
// it.
func (s Store) CheckFolder(dir string, p *Profile) error {
	what := p.reachBeyond(dir)
	if what == "" {
		return nil
	}
	adopted, err := s.List()
	if err != nil || slices.ContainsFunc(adopted, p.ActsLike) {
		return err
	}
	return fmt.Errorf("%s names %s: if you mean that, adopt it with `concordat login NAME` under a new name, or do without by --profile %s", FolderFile, what, None)
}

// reachBeyond describes something outside a folder that the profile uses, "" if there is nothing.
func (p *Profile) reachBeyond(dir string) string {
	if p.Signer != "" {
		return "the program " + p.Signer
	}
	for _, path := range []string{p.MemberKey, p.RecoveryKey, p.Memory} {
		if path == "" {
			continue
		}
		if rel, err := filepath.Rel(realPath(dir), realPath(path)); err != nil ||
			!filepath.IsLocal(rel) {
			return path + ", which is outside this folder"
		}
	}
	return ""
}

// realPath returns an absolute path without links, as far as it exists.
func realPath(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(realPath(parent), filepath.Base(path))
	}
	return path
}

// ActsLike reports whether two profiles use the same keys for the same service.
func (p *Profile) ActsLike(other *Profile) bool {
	files := func(p *Profile) []string {
		return []string{p.ServiceCert, p.MemberCert, p.MemberKey, p.Signer, p.RecoveryKey, p.Memory}
	}
	return slices.Equal(p.URLs, other.URLs) && slices.Equal(files(p), files(other))
}
