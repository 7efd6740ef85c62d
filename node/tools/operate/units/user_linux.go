package units

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// ActAsUser is Server.ActAs for root. It changes the effective ids of the whole process.
func ActAsUser(name string, folders []string, work func() error) error {
	account, err := user.Lookup(name)
	if err != nil {
		return fmt.Errorf("%w: install the package first, or run systemd-sysusers after `make install`", err)
	}
	uid, errUser := strconv.Atoi(account.Uid)
	gid, errGroup := strconv.Atoi(account.Gid)
	groups, errGroups := syscall.Getgroups()
	if err := cmp.Or(errUser, errGroup, errGroups); err != nil {
		return err
	}
	for _, dir := range folders {
		if err := giveFolder(dir, uid, gid); err != nil {
			return err
		}
	}
	ownUser, ownGroup := os.Geteuid(), os.Getegid()
	err = cmp.Or(syscall.Setgroups(nil), syscall.Setegid(gid), syscall.Seteuid(uid))
	if err == nil {
		err = work()
	}
	return errors.Join(err, syscall.Seteuid(ownUser), syscall.Setegid(ownGroup),
		syscall.Setgroups(groups))
}

// giveFolder changes the owner of a folder and of all in it, unless the user has that folder
// already. It follows no link out of the folder.
func giveFolder(dir string, uid, gid int) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if info, err := root.Stat("."); err != nil || int(info.Sys().(*syscall.Stat_t).Uid) == uid {
		return err
	}
	err = fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		return root.Lchown(name, uid, gid)
	})
	if err != nil {
		return err
	}
	return root.Lchown(".", uid, gid) // last, so that the next run completes an interrupted one
}
