package scaffold

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"concordat/ledger/base/textfile"
)

// maxModuleFile bounds a go.mod, in bytes.
const maxModuleFile = 1 << 20

var (
	modulePattern = regexp.MustCompile(`(?m)^module concordat\s*$`)
	// remotePattern is HOST/PATH.git@COMMIT.
	remotePattern = regexp.MustCompile(
		`^([a-z0-9][a-z0-9-]*(?:\.[a-z0-9-]+)+(?:/\w[\w.~-]*)+\.git)@(\w[\w.-]*)$`)
)

// ErrNoSource means that no source was named, and that there is no clone nearby.
var ErrNoSource = errors.New("an app in Go is built with Concordat's source, which a package does not have: add --source with the folder of a clone, or with HOST/PATH.git@COMMIT (`concordat version` prints the commit)")

// FindSource returns where the module concordat is, as the right side of a replace in go.mod. named
// is the folder of a clone, or HOST/PATH.git@COMMIT. Without it, it is the clone that contains one
// of the nearby folders.
func FindSource(named string, nearby ...string) (string, error) {
	if named != "" {
		return resolveSource(named)
	}
	for _, start := range nearby {
		dir, err := filepath.Abs(start)
		for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			if isClone(dir) {
				return strconv.Quote(dir), nil
			}
		}
	}
	return "", ErrNoSource
}

func resolveSource(named string) (string, error) {
	if isClone(named) {
		dir, err := filepath.Abs(named)
		return strconv.Quote(dir), err
	}
	if m := remotePattern.FindStringSubmatch(named); m != nil {
		return m[1] + " " + m[2], nil
	}
	return "", fmt.Errorf("source %q: want the folder of a clone of Concordat, or HOST/PATH.git@COMMIT",
		named)
}

func isClone(dir string) bool {
	name := filepath.Join(dir, "go.mod")
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return false
	}
	text, err := textfile.ReadBounded(name, maxModuleFile)
	return err == nil && modulePattern.Match(text)
}
