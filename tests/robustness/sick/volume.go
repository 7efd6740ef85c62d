package sick

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// volume is a file system on a loop device, which goes when the file system does.
type volume struct {
	keeper *keeper
	// root stays open, so that no other file system is ever frozen in place of this one.
	root *os.File
}

// The file system has no journal. Its thread would write a server's data outside the server's
// control group, and so past the limit of a slow disk.
const (
	createVolume = `command -v fsfreeze && mkdir "$1" && truncate -s 2G "$1.img" &&
	mkfs.ext4 -q -O ^has_journal "$1.img" && mount -o loop,noinit_itable "$1.img" "$1"`
	removeVolume = `fsfreeze --unfreeze "$1" 2>/dev/null; umount --lazy "$1"`
)

func newVolume(dir string) (*volume, error) {
	k, err := startKeeper(createVolume, removeVolume, dir)
	if err != nil {
		return nil, err
	}
	root, err := os.Open(dir)
	if err != nil {
		return nil, errors.Join(err, k.close())
	}
	v := &volume{k, root}
	if err := os.Mkdir(v.dataDir(), 0o700); err != nil {
		return nil, errors.Join(err, v.close())
	}
	return v, nil
}

func (v *volume) dataDir() string { return filepath.Join(v.root.Name(), "data") }

// The requests FIFREEZE and FITHAW of Linux.
const (
	freezeRequest = 0xc0045877
	thawRequest   = 0xc0045878
)

// setFrozen makes all writes wait, or lets them go on.
func (v *volume) setFrozen(frozen bool) error {
	if frozen {
		return os.NewSyscallError("freeze", unix.IoctlSetInt(int(v.root.Fd()), freezeRequest, 0))
	}
	return os.NewSyscallError("thaw", unix.IoctlSetInt(int(v.root.Fd()), thawRequest, 0))
}

// device returns the numbers of the loop device, as control groups name it.
func (v *volume) device() (string, error) {
	var stat unix.Stat_t
	err := unix.Fstat(int(v.root.Fd()), &stat)
	return fmt.Sprintf("%d:%d", unix.Major(uint64(stat.Dev)), unix.Minor(uint64(stat.Dev))), err
}

func (v *volume) close() error { return errors.Join(v.root.Close(), v.keeper.close()) }
