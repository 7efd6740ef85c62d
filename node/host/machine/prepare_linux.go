// prepare_linux.go brings a machine from its kernel's start to where a node can run.

package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const safeMount = unix.MS_NOSUID | unix.MS_NOEXEC

// mountKernelFiles mounts what the log needs, and so comes first.
func mountKernelFiles() error {
	return errors.Join(mount("devtmpfs", "/dev"), mount("proc", "/proc"), mount("sysfs", "/sys"))
}

func mount(kind, dir string) error {
	if err := unix.Mount(kind, dir, kind, safeMount, ""); err != nil {
		return fmt.Errorf("mounting %s: %w", dir, err)
	}
	return nil
}

// prepare does the rest. It reads nothing of the host's disk before the kernel is closed.
func prepare(log *serialLog) error {
	if err := loadDrivers(log); err != nil {
		return err
	}
	if err := restrictKernel(); err != nil {
		return err
	}
	log.printf("ACPI's interpreter is %s; processors: %d", acpiState(), runtime.NumCPU())
	if err := mountDataDisk(); err != nil {
		return err
	}
	settings, err := loadSettings(filepath.Join(folder, SettingsFile))
	if err != nil {
		return err
	}
	if err := settings.Network.configure(); err != nil {
		return fmt.Errorf("%s: network: %w", SettingsFile, err)
	}
	keepClock(log, settings.NTP)
	return nil
}

// loadDrivers loads those that the image has. One for hardware that is not there fails with ENODEV,
// and those that need it with ENOENT.
func loadDrivers(log *serialLog) error {
	for _, name := range Drivers(SNP, TDX, Azure) {
		f, err := os.Open("/modules/" + name + ".ko.xz")
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		err = unix.FinitModule(int(f.Fd()), "", unix.MODULE_INIT_COMPRESSED_FILE)
		_ = f.Close() // only read
		if err != nil && err != unix.ENODEV && err != unix.ENOENT {
			log.printf("the driver %s does not load: %v", name, err)
		}
	}
	if _, err := os.Stat(configFS); err != nil {
		return nil // Azure's image has no driver for it
	}
	return mount("configfs", configFS)
}

const configFS = "/sys/kernel/config"

// sysctls take from the node what it does not need, and what attacks on the kernel often do.
var sysctls = [][2]string{
	{"kernel.modules_disabled", "1"},
	{"kernel.io_uring_disabled", "2"},
	{"kernel.unprivileged_bpf_disabled", "1"},
	{"kernel.dmesg_restrict", "1"},
	{"user.max_user_namespaces", "0"},
	{"net.ipv4.ip_unprivileged_port_start", "0"},
	{"kernel.poweroff_cmd", program + " " + powerOffArgument},
}

// maxOpenFiles is the kernel's own limit, fs.nr_open.
const maxOpenFiles = 1 << 20

func restrictKernel() error {
	for _, s := range sysctls {
		name := "/proc/sys/" + strings.ReplaceAll(s[0], ".", "/")
		if err := os.WriteFile(name, []byte(s[1]), 0); err != nil {
			return err
		}
	}
	return unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: maxOpenFiles, Max: maxOpenFiles})
}

// acpiState tells whether acpi_init ran, whose first step makes this folder. A kernel without
// symbols would ignore initcall_blacklist, and say so only on its console.
func acpiState() string {
	if _, err := os.Stat("/sys/firmware/acpi"); errors.Is(err, fs.ErrNotExist) {
		return "off"
	}
	return "on"
}

// Drivers find their devices in the background.
const (
	deviceTimeout      = 20 * time.Second
	devicePollInterval = 100 * time.Millisecond
)

// awaitDevice repeats find while it returns the error missing.
func awaitDevice[T any](missing error, find func() (T, error)) (T, error) {
	for deadline := time.Now().Add(deviceTimeout); ; time.Sleep(devicePollInterval) {
		found, err := find()
		if !errors.Is(err, missing) || time.Now().After(deadline) {
			return found, err
		}
	}
}

func findDataDisk() (string, error) {
	disks, err := os.ReadDir("/sys/block")
	if err != nil {
		return "", err
	}
	var devices []string
	for _, d := range disks {
		devices = append(devices, "/dev/"+d.Name())
	}
	return chooseDisk(devices)
}

func mountDataDisk() error {
	device, err := awaitDevice(errNoDisk, findDataDisk)
	if err != nil {
		return err
	}
	const flags = safeMount | unix.MS_NODEV | unix.MS_NOSYMFOLLOW | unix.MS_NOATIME
	// The disk itself may ask for a panic on errors.
	if err := unix.Mount(device, folder, "ext4", flags, "errors=remount-ro"); err != nil {
		return fmt.Errorf("the data disk %s is damaged or read-only: mounting it: %w: %s", device,
			err, remedyCheck)
	}
	var space unix.Statfs_t
	if err := unix.Statfs(folder, &space); err != nil {
		return fmt.Errorf("the data disk: %w: %s", err, remedyCheck)
	}
	if err := checkSpace(space.Bavail*uint64(space.Bsize), space.Ffree); err != nil {
		return err
	}
	if err := WalkFiles(os.DirFS(folder), giveToNode); err != nil {
		return fmt.Errorf("the data disk: %w", err)
	}
	return nil
}

// giveToNode changes the owner of a file: a new disk has the numbers of the operator's machine.
func giveToNode(name string, info fs.FileInfo) error {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Uid == user {
		return nil
	}
	return os.Lchown(filepath.Join(folder, name), user, user)
}
