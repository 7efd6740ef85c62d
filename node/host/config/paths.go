// paths.go keeps the files that a configuration names inside the node's folder. The host of a
// measured node writes its configuration. It could otherwise have the node publish or replace any
// file of the machine.

package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
)

// keyedPath is a file or folder that a configuration names.
type keyedPath struct {
	key, name string
	field     reflect.Value
}

// configuredPaths returns the values of all keys with the option "path", and the folders that
// follow from the ledger's. Only a node that may found a service reads command.start.
func (f Folder) configuredPaths(n *Node) []keyedPath {
	used := *n
	if used.Command.Type != "Start" && used.Command.Type != "Auto" {
		used.Command.Start = Start{}
	}
	if used.Models.Directory == "" {
		used.Models.Directory = ModelsBeside(used.Ledger.Directory)
	}
	used.Keyring.Directory = f.KeyringDir(n)
	return collectPaths("", reflect.ValueOf(used), false)
}

func collectPaths(key string, v reflect.Value, isPath bool) (found []keyedPath) {
	switch v.Kind() {
	case reflect.String:
		if isPath && v.String() != "" {
			found = []keyedPath{{key, v.String(), v}}
		}
	case reflect.Pointer:
		found = collectPaths(key, v.Elem(), isPath)
	case reflect.Slice:
		for i := range v.Len() {
			found = append(found,
				collectPaths(fmt.Sprintf("%s[%d]", key, i), v.Index(i), isPath)...)
		}
	case reflect.Map:
		for name, value := range v.Seq2() {
			found = append(found, collectPaths(joinKey(key, name.String()), value, isPath)...)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if t := parseTag(field.Tag.Get("key")); t.name != "" {
				found = append(found, collectPaths(joinKey(key, t.name), value, t.path)...)
			}
		}
	}
	return found
}

// Paths returns the files and folders that the configuration names, by their keys.
func (n *Node) Paths() map[string]string {
	paths := map[string]string{}
	for _, p := range collectPaths("", reflect.ValueOf(n), false) {
		paths[p.key] = p.name
	}
	return paths
}

// TrimFolder removes a folder from the start of all paths that lead into it, for a node that works
// in that folder and not above it. Other paths stay as they are.
func (n *Node) TrimFolder(folder string) {
	for _, p := range collectPaths("", reflect.ValueOf(n), false) {
		rest, ok := strings.CutPrefix(filepath.Clean(p.name), folder+string(filepath.Separator))
		if ok {
			p.field.SetString(rest)
		}
	}
}

// OutsideError is the refusal of a path that leaves the node's folder.
type OutsideError struct{ Key, Path, Folder string }

func (e *OutsideError) Error() string {
	return fmt.Sprintf("%s: %s leads out of the node's folder, which a measured node refuses: move or mount it below %s, and name it there without \"..\" or a link that leads out",
		e.Key, e.Path, e.Folder)
}

// Confine returns an *OutsideError if a path of the configuration leaves the folder, by its name or
// through a link. It also looks at the links in the folders that the configuration names. It cannot
// see links that are made later: only a mount with nosymfollow stops those.
func (f Folder) Confine(n *Node) error {
	root, err := f.resolve()
	if err != nil {
		return fmt.Errorf("the node's folder: %w: start the node in a folder that it can read", err)
	}
	for _, p := range f.configuredPaths(n) {
		outside, err := findOutside(root, p.name)
		if err != nil {
			return fmt.Errorf("%s: %w: name a path that this node can follow", p.key, err)
		}
		if outside != "" {
			return &OutsideError{Key: p.key, Path: outside, Folder: root}
		}
	}
	return nil
}

// resolve returns the folder's absolute path, without links.
func (f Folder) resolve() (string, error) {
	root, err := filepath.Abs(string(f))
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(root)
}

// isNamedBy reports whether a path of the configuration leads to the folder itself.
func (f Folder) isNamedBy(name string) bool {
	root, err := f.resolve()
	target, _ := Folder(f.Path(name)).resolve()
	return err == nil && target == root
}

// findOutside returns the name if it leaves root, else a link below it that does, else "".
func findOutside(root, name string) (outside string, err error) {
	if !hasNoTraversal(name) {
		return name, nil
	}
	target, err := resolveSymlinks(Folder(root).Path(name))
	if err != nil {
		return "", err
	}
	if !isBelow(root, target) {
		return name, nil
	}
	err = filepath.WalkDir(target, func(path string, entry fs.DirEntry, err error) error {
		if isUnlistable(err) || err == nil && entry.Type() != fs.ModeSymlink {
			return nil
		}
		if err != nil {
			return err
		}
		to, err := resolveSymlinks(path)
		if err == nil && !isBelow(root, to) {
			outside = path
			return fs.SkipAll
		}
		return err
	})
	return outside, err
}

// isUnlistable reports whether a folder does not exist yet, or is not the node's, as lost+found.
func isUnlistable(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
}

// hasNoTraversal refuses a relative name that climbs out, and an absolute one with "..". The node
// cleans only relative names before it uses them, and ".." after a link is the parent of its
// target.
func hasNoTraversal(name string) bool {
	if !filepath.IsAbs(name) {
		return filepath.IsLocal(name)
	}
	return !slices.Contains(strings.Split(filepath.ToSlash(name), "/"), "..")
}

func isBelow(root, path string) bool {
	relative, err := filepath.Rel(root, path)
	return err == nil && filepath.IsLocal(relative)
}

// resolveSymlinks follows the links in an absolute path whose last elements need not exist. A link
// to nothing is an error, because writing through it would create its target.
func resolveSymlinks(path string) (string, error) {
	path = filepath.Clean(path)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) || path == filepath.Dir(path) {
		return filepath.EvalSymlinks(path)
	}
	parent, err := resolveSymlinks(filepath.Dir(path))
	return filepath.Join(parent, filepath.Base(path)), err
}
