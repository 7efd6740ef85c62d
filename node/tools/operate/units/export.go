// export.go collects what each role needs from an organisation's folder.

package units

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/host/config"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/pods"
)

// Source is the organisation's folder, which is the working folder.
type Source struct {
	*founding.Folder
	// URLs are the known addresses of the service.
	URLs []string
	Link *memdir.Link
}

// Exports returns one export for each role that the organisation has. A backup job needs an open
// service.
func (s *Source) Exports(now time.Time) (list []*Export, err error) {
	keys, errKeys := s.FollowerKeys()
	public, errPublic := s.PublicPart(s.URLs, founding.FollowerDir)
	if err := errors.Join(errKeys, errPublic); err != nil {
		return nil, err
	}
	maps.Copy(public, keys)
	if s.HasNode() {
		node, err := s.nodeExport()
		if err != nil {
			return nil, err
		}
		list = append(list, node)
	}
	follower, err := s.followerExport(maps.Clone(public))
	if err != nil {
		return nil, err
	}
	list = append(list, follower)
	if s.IsComplete() {
		// The follower's key admits the job to a closed service, and signs for its reports.
		list = append(list, &Export{Manifest: Manifest{Role: Backup}, Files: public})
	}
	for _, e := range list {
		e.Organisation, e.Made = s.Card.Name, now.UTC()
	}
	return list, nil
}

// nodeData are the parts of the node's folder that the node writes, and that a server needs to go
// on where the workstation has stopped. The node makes its folder state anew.
var nodeData = []string{"ledger", "snapshots", "models", "keyring", "sealed"}

// findMovedFolder returns a key of the configuration that puts data elsewhere than an export has
// it, and the usual place. Both are "" if there is none.
func findMovedFolder(c *config.Node) (key, usual string) {
	for _, f := range []struct{ name, place string }{
		{"ledger", c.Ledger.Directory}, {"keyring", c.Keyring.Directory},
		{"models", c.Models.Directory},
	} {
		if usual = path.Join(founding.NodeDir, f.name); f.place != "" && path.Clean(f.place) != usual {
			return f.name + ".directory", usual
		}
	}
	return "", ""
}

func (s *Source) nodeExport() (e *Export, err error) {
	c, _, err := s.ReadNodeConfig()
	if err != nil {
		return nil, err
	}
	if key, usual := findMovedFolder(c); key != "" {
		return nil, fmt.Errorf("%s sets %s, but an export takes only %s: move that folder there, or link to it, and give the key that value", founding.NodeConfigFile, key, usual)
	}
	e = &Export{Manifest: Manifest{Role: Node}, Data: map[string]string{}}
	if e.Files, err = s.NodePart(s.URLs); err != nil {
		return nil, err
	}
	others := []string{boot.InstructionName, "virtual_sealing.key", "collateral"}
	for _, name := range slices.Concat(nodeData, others) {
		name = path.Join(founding.NodeDir, name)
		if err := addData(e.Data, name, name); err != nil {
			return nil, err
		}
	}
	delete(e.Data, founding.SeatHintsFile) // Files has today's
	if i, err := boot.ReadInstruction(founding.NodeDir); err != nil || i.Task != boot.RecoverTask {
		return e, err
	}
	info, err := os.Stat(path.Join(founding.NodeDir, boot.InstructionName))
	if err == nil {
		e.Recovery = info.ModTime().UTC().Format(time.RFC3339Nano)
	}
	return e, err
}

// sealKeySuffix makes the name of the key with which a follower seals the files in its folder.
const sealKeySuffix = ".key"

func (s *Source) followerExport(files founding.Files) (*Export, error) {
	e := &Export{Manifest: Manifest{Role: Follower}, Files: files, Data: map[string]string{}}
	files[pods.LinkFile] = s.Link.Marshal()
	if !memdir.IsFollowerDir(s.FollowerDir()) {
		return e, nil
	}
	return e, errors.Join(addData(e.Data, founding.FollowerDir, s.FollowerDir()),
		addData(e.Data, founding.FollowerDir+sealKeySuffix, s.FollowerDir()+sealKeySuffix))
}

// addData adds a file, or all files below a folder. Either may be missing, or a link to one.
func addData(data map[string]string, name, from string) error {
	from, err := filepath.EvalSymlinks(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return filepath.WalkDir(from, func(file string, e fs.DirEntry, err error) error {
		if e != nil && e.IsDir() && e.Name() == "lost+found" {
			return fs.SkipDir
		}
		if err == nil && e.Type().IsRegular() {
			data[name+filepath.ToSlash(strings.TrimPrefix(file, from))] = file
		}
		return err
	})
}

// EndRecovery withdraws the instruction to recover, once the service is open.
func (s *Source) EndRecovery() error {
	if i, err := boot.ReadInstruction(founding.NodeDir); err != nil || i.Task != boot.RecoverTask {
		return err
	}
	return boot.Instruction{Task: boot.NoTask}.Write(founding.NodeDir)
}

// RemoveNodeData is for a node that serves from its server. Nothing updates the copy here, so its
// keyring would defeat later erasures. It returns the folders that it has removed.
func (s *Source) RemoveNodeData() (removed []string, err error) {
	for _, name := range slices.Concat(nodeData, []string{"state"}) {
		dir := path.Join(founding.NodeDir, name)
		if _, err := os.Lstat(dir); err != nil {
			continue
		}
		if err := os.RemoveAll(dir); err != nil {
			return removed, err
		}
		removed = append(removed, dir)
	}
	return removed, nil
}

// RemoveFollowerData does the same for a follower that has just answered, if its server remembers
// at least as much as the copy here.
func (s *Source) RemoveFollowerData() (removed []string, err error) {
	dir := s.FollowerDir()
	status, errStatus := memdir.Of(dir).Status()
	if !memdir.IsFollowerDir(dir) || errStatus != nil {
		return nil, nil
	}
	remembered, err := ledger.ParseTxID(status.Remembered)
	own, errOwn := memdir.In(dir).Root()
	if err != nil || errOwn == nil && lineage.Later(own.ID, remembered) {
		return nil, nil
	}
	err = errors.Join(os.RemoveAll(dir), os.RemoveAll(dir+sealKeySuffix))
	return []string{filepath.Base(dir)}, err
}
