// Package vm writes the data disk of a machine image, and runs the image in QEMU. For a cloud it
// gives the commands that run it there.
//
// Goroutines: Runner.Run has two that copy the output of each QEMU, and end with it.
package vm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"

	"concordat/ledger/base/textfile"
	"concordat/node/host/config"
	"concordat/node/host/machine"
)

// MinDiskSize leaves a node room beside ext4's own structures.
const MinDiskSize = 64 << 20

// Disk describes a new data disk.
type Disk struct {
	// Folder has node/, as `concordat init` and `join` write it. Nothing else of it is copied: the
	// rest has the member's keys.
	Folder   string
	Settings machine.Settings
	Size     int64

	// FitTo sets these.
	cloud  *Cloud
	subnet netip.Prefix
}

// scratchPrefix begins the names of the private folders that lie beside a disk while it is written.
const scratchPrefix = ".concordat-disk-"

// Write makes a sparse or compressed file that only its owner can read. It replaces none, because
// an old disk has a ledger.
func (d *Disk) Write(ctx context.Context, name string) error {
	if _, err := d.loadConfig(); err != nil {
		return err
	}
	file, err := createPrivate(name)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists, and may have a ledger: name another file, or remove it", name)
	}
	if err != nil {
		return err
	}
	write := (*Disk).writeRaw
	if d.cloud != nil {
		write = d.cloud.write
	}
	err = errors.Join(write(d, ctx, file), file.Close())
	if err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return nil
}

func createPrivate(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

func (d *Disk) writeRaw(ctx context.Context, file *os.File) error {
	mkfs, err := findMkfs()
	if err != nil {
		return err
	}
	if err := file.Truncate(d.Size); err != nil {
		return err
	}
	return d.format(ctx, mkfs, file.Name())
}

// findMkfs also looks where Debian keeps the program, which is not on the PATH of users.
func findMkfs() (string, error) {
	for _, name := range []string{"mkfs.ext4", "/sbin/mkfs.ext4"} {
		if found, err := exec.LookPath(name); err == nil {
			return found, nil
		}
	}
	return "", errors.New("mkfs.ext4 is missing: install e2fsprogs")
}

// loadConfig refuses here what would otherwise show only in the log of a machine, or not at all.
func (d *Disk) loadConfig() (*config.Node, error) {
	name := filepath.Join(d.Folder, machine.ConfigFile)
	text, err := textfile.ReadBounded(name, textfile.MaxTextSize)
	if err != nil {
		return nil, fmt.Errorf("%w: run `concordat init service` or `concordat join` in this folder first", err)
	}
	c, _, err := config.Read(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	own := d.Settings.Network.Address.Addr()
	for _, bind := range bindAddresses(c) {
		host, _, _ := net.SplitHostPort(bind) // config.Read has checked the form
		ip, err := netip.ParseAddr(host)
		if err != nil || ip != own && ip != netip.IPv4Unspecified() {
			return nil, fmt.Errorf("%s: the node would listen at %s, but the machine's address is %s: give `init service` or `join` the flag --bind 0.0.0.0", name, bind, own)
		}
	}
	return c, nil
}

func bindAddresses(c *config.Node) []string {
	binds := []string{c.Network.NodeToNode.Bind}
	for _, key := range slices.Sorted(maps.Keys(c.Network.RPC)) {
		binds = append(binds, c.Network.RPC[key].Bind)
	}
	return binds
}

func (d *Disk) format(ctx context.Context, mkfs, name string) error {
	name, err := filepath.Abs(name) // so that it is no flag
	if err != nil {
		return err
	}
	root, err := os.MkdirTemp(filepath.Dir(name), scratchPrefix)
	if err != nil {
		return err
	}
	defer os.RemoveAll(root)
	if err := d.stage(root); err != nil {
		return err
	}
	// The node is not root, so blocks that are reserved for root would be lost.
	out, err := exec.CommandContext(ctx, mkfs, "-q", "-F", "-m", "0", "-L", machine.Label, "-d", root,
		name).CombinedOutput()
	if err != nil {
		return fmt.Errorf("mkfs.ext4: %w: %s", err, out)
	}
	return nil
}

// stage puts the content of the disk into an empty folder.
func (d *Disk) stage(root string) error {
	settings, err := json.MarshalIndent(d.Settings, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(root, machine.SettingsFile), settings, 0o644); err != nil {
		return err
	}
	dir := path.Dir(machine.ConfigFile)
	from, to := filepath.Join(d.Folder, dir), filepath.Join(root, dir)
	err = machine.WalkFiles(os.DirFS(from), func(name string, info fs.FileInfo) error {
		if info.IsDir() {
			return os.Mkdir(filepath.Join(to, name), 0o700)
		}
		return copyFile(filepath.Join(to, name), filepath.Join(from, name), info.Mode().Perm())
	})
	if err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	return nil
}

func copyFile(to, from string, mode fs.FileMode) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
