package memdir

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"concordat/node/tools/follow/jsonfile"
)

// Registry is the folder in which followers register where their memories are, so that a member's
// commands find them unasked. "" is none.
type Registry string

// Register records that a follower's folder is a member's.
func (p Registry) Register(member, dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil || p == "" {
		return err
	}
	name := fmt.Sprintf("%.8x.json", sha256.Sum256([]byte(dir)))
	return jsonfile.Replace(filepath.Join(string(p), member), name, encodeRegistryEntry(dir))
}

// FollowerDirs returns the folders of a member's followers. One that is gone is an error, because
// it may be a disk that is not mounted.
func (p Registry) FollowerDirs(member string) (dirs []string, err error) {
	if p == "" {
		return nil, nil
	}
	notes, err := jsonfile.List(filepath.Join(string(p), member), 0)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) { // as in HOME=/dev/null
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("looking for your followers: %w: name one with --memory, or none", err)
	}
	for _, note := range notes {
		dir, err := jsonfile.Read(note, parseRegistryEntry)
		if err == nil {
			_, err = os.Stat(In(*dir).File())
		}
		if err != nil {
			return nil, fmt.Errorf("the memory of your follower: %w: bring it back, or name another with --memory, or remove %s", err, note)
		}
		dirs = append(dirs, *dir)
	}
	return dirs, nil
}

func encodeRegistryEntry(dir string) []byte {
	text, _ := json.Marshal(dir) // a text cannot fail
	return append(text, '\n')
}

func parseRegistryEntry(text []byte) (dir *string, err error) {
	dir = new(string)
	return dir, json.Unmarshal(text, dir)
}
