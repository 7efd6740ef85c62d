package disk

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// Tmpfs is a separate file system in memory that a test can fill. Other programs use the disks of
// nodes too, so those cannot be filled.
type Tmpfs struct{ dir string }

// ErrNotAllowed: this process may not mount file systems, see InNamespaces.
var ErrNotAllowed = errors.New("this process may not mount file systems")

// Mount mounts an empty file system of this size on an existing folder.
func Mount(dir string, size string) (*Tmpfs, error) {
	err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=0755,size="+size)
	if errors.Is(err, syscall.EPERM) {
		return nil, ErrNotAllowed
	}
	return &Tmpfs{dir}, err
}

// InNamespaces lets a command mount although its user may not, in namespaces of its own.
func InNamespaces(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
	}
}

func (s *Tmpfs) ballastPath() string { return filepath.Join(s.dir, "ballast") }

// Fill leaves this many bytes free.
func (s *Tmpfs) Fill(leave uint64) error {
	var now syscall.Statfs_t
	if err := syscall.Statfs(s.dir, &now); err != nil {
		return err
	}
	f, err := os.OpenFile(s.ballastPath(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	block := make([]byte, now.Bsize)
	for free := now.Bavail * uint64(now.Bsize); free > leave; free -= min(free, uint64(now.Bsize)) {
		if _, err := f.Write(block); errors.Is(err, syscall.ENOSPC) {
			return nil // the node used the last of it
		} else if err != nil {
			return err
		}
	}
	return nil
}

// Empty removes what Fill wrote.
func (s *Tmpfs) Empty() error { return os.Remove(s.ballastPath()) }

// Unmount removes the file system with everything on it.
func (s *Tmpfs) Unmount() error { return syscall.Unmount(s.dir, 0) }
