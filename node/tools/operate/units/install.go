// install.go writes the files of an archive where the role's unit expects them.

package units

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/node/attest/platform"
	"concordat/node/host/config"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/pods"
)

// Server is a machine with the package.
type Server struct {
	// Root is "/", or a folder that stands for it.
	Root string
	// ActAs runs work with the rights of a system user, after it has given that user some folders.
	// So a role that has been taken over cannot lead the installation to a file of another user.
	ActAs func(user string, folders []string, work func() error) error
}

// ActAsSelf is the ActAs of a server whose roles all belong to the calling user.
func ActAsSelf(_ string, _ []string, work func() error) error { return work() }

// layouts has each role's user, which is also the name of its folder in /var/lib and of its unit,
// and the mode of its working folder.
var layouts = map[Role]struct {
	user string
	mode fs.FileMode
}{
	Node: {"concordat", 0o750}, Follower: {"concordat-follow", 0o700},
	Backup: {"concordat-backup", 0o700},
}

// Installed says what an installation has done.
type Installed struct {
	Role Role `json:"role"`
	// Unit is the name of the unit to start, without ".service".
	Unit string `json:"unit"`
	Dir  string `json:"folder"`
	// SetAside is where the server's own ledger went for a recovery, "" if it stayed.
	SetAside string `json:"set_aside,omitempty"`
	// IsUnchanged is set for a node that had all of the archive, and so was not stopped.
	IsUnchanged bool `json:"unchanged,omitempty"`
}

// Names in a role's working folder.
const (
	// installedFile has the manifest of the last installation.
	installedFile = "installed.json"
	// unfinishedFile exists while the folder has only a part of an archive's data.
	unfinishedFile = "installing"
)

// installation is one archive on its way to a server.
type installation struct {
	*Archive
	Installed
	server *Server
}

// Plan returns the unit and the folder of an archive, and changes nothing.
func (s *Server) Plan(a *Archive) Installed {
	user := layouts[a.Role].user
	p := Installed{
		Role: a.Role, Unit: user + "@" + a.Organisation,
		Dir: filepath.Join(s.Root, "var/lib", user, a.Organisation),
	}
	if c, _, err := config.Read(a.files[founding.NodeConfigFile]); err == nil &&
		platform.Kind(c.Attestation.Platform) == platform.SGX {
		p.Unit = "concordat-sgx@" + a.Organisation
	}
	return p
}

// CheckNewer refuses an archive from before the one that the server has, whose keys may have ended.
func (s *Server) CheckNewer(a *Archive) error {
	if last := readInstalled(s.Plan(a).Dir); last.Made.After(a.Made) {
		return fmt.Errorf("this server has a newer export, of %s: run `concordat systemd export` again, and bring its file", last.Made.Format(time.RFC3339))
	}
	return nil
}

// readInstalled returns a zero manifest for a folder that is new, or was filled by hand.
func readInstalled(dir string) (m Manifest) {
	text, _ := textfile.ReadBounded(filepath.Join(dir, installedFile), textfile.MaxTextSize)
	if json.Unmarshal(text, &m) != nil {
		return Manifest{}
	}
	return m
}

// Install writes the role's files, while its unit is stopped. After an interruption it may be
// called again. backup is only for that role.
func (s *Server) Install(a *Archive, backup BackupSettings) (*Installed, error) {
	i := &installation{Archive: a, Installed: s.Plan(a), server: s}
	if err := makeDir(filepath.Dir(i.Dir), 0o755); err != nil {
		return nil, err
	}
	if err := makeDir(i.Dir, layouts[a.Role].mode); err != nil {
		return nil, err
	}
	var err error
	switch a.Role {
	case Node:
		err = i.installNode()
	case Follower:
		err = i.asRole(i.installFollower)
	case Backup:
		err = i.installBackup(backup)
	}
	if err == nil {
		err = i.asRole(i.finish)
	}
	return &i.Installed, err
}

// makeDir gives a folder its mode, whatever the umask. The folders above it are readable by all.
func makeDir(dir string, mode fs.FileMode) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	if err := makeDir(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	return cmp.Or(os.Mkdir(dir, mode), os.Chmod(dir, mode))
}

func (i *installation) asRole(work func() error) error {
	return i.server.ActAs(layouts[i.Archive.Role].user, []string{i.Dir}, work)
}

func (i *installation) path(name string) string { return filepath.Join(i.Dir, name) }

// settingsFile returns the path of one of the organisation's files in /etc/concordat.
func (i *installation) settingsFile(suffix string) string {
	return filepath.Join(i.server.Root, "etc/concordat", i.Organisation+suffix)
}

func writeFile(path string, content []byte, mode fs.FileMode) error {
	if err := makeDir(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, bytes.NewReader(content), atomicfile.Options{Mode: mode})
}

func (i *installation) finish() error {
	m := i.Manifest
	m.Recovery = cmp.Or(m.Recovery, readInstalled(i.Dir).Recovery)
	text, _ := json.Marshal(m) // texts and a time cannot fail
	if err := writeFile(i.path(installedFile), text, 0o600); err != nil {
		return err
	}
	return os.RemoveAll(i.path(unfinishedFile))
}

func (i *installation) installFollower() error {
	if !memdir.IsFollowerDir(i.path(founding.FollowerDir)) || i.isUnfinished() {
		if err := i.copyData(); err != nil {
			return err
		}
	}
	if err := i.keepFollowerKey(); err != nil {
		return err
	}
	return pods.Volume(i.Dir).FillProfile(i.files)
}

// formerKeySuffix makes the name of the follower's key that the last installation has replaced.
const formerKeySuffix = ".former"

// keepFollowerKey loses no key that only the server has. It stays in use if the archive has none.
func (i *installation) keepFollowerKey() error {
	own, err := textfile.ReadBounded(i.path(founding.FollowerKeyFile), textfile.MaxTextSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var offered []byte
	for _, name := range followerkeys.File(founding.FollowerKeyFile).Names() {
		offered = append(offered, i.files[name]...)
	}
	switch {
	case offered == nil:
		i.files[founding.FollowerKeyFile] = own
	case !bytes.Contains(offered, own):
		return writeFile(i.path(founding.FollowerKeyFile+formerKeySuffix), own, 0o600)
	}
	return nil
}

func (i *installation) isUnfinished() bool {
	_, err := os.Lstat(i.path(unfinishedFile))
	return err == nil
}

// copyData writes the files of the archive's data that the folder lacks.
func (i *installation) copyData() error {
	if err := writeFile(i.path(unfinishedFile), nil, 0o600); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(i.data)) {
		if _, err := os.Lstat(i.path(name)); err == nil {
			continue
		}
		if err := i.copyEntry(name); err != nil {
			return err
		}
	}
	return nil
}

func (i *installation) copyEntry(name string) error {
	if i.data[name] == nil {
		return fmt.Errorf("the export lacks %s: make it again", name)
	}
	if err := os.MkdirAll(filepath.Dir(i.path(name)), 0o700); err != nil {
		return err
	}
	content, err := i.data[name].Open()
	if err != nil {
		return err
	}
	defer content.Close()
	if err := atomicfile.Write(i.path(name), content, atomicfile.Options{}); err != nil {
		return fmt.Errorf("%s of the export: %w", name, err)
	}
	return nil
}
