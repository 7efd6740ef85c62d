// evidence_linux.go takes from the node's process the means to make evidence and sealing keys.

package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"concordat/node/attest/azure"
)

// evidenceFiles are all ways to evidence. They belong to root.
var evidenceFiles = []string{
	configFS + "/tsm/report", "/dev/sev-guest", "/dev/tdx_guest", "/dev/tpm0", "/dev/tpmrm0",
}

// CloseEvidence leaves the process unable to make evidence until the machine restarts. It returns
// the files that this machine has for it. A node on the virtual platform must call it too: the host
// chooses the platform, and the scripts that then run in measured code.
func CloseEvidence() (closed []string, err error) {
	if err := extendTPM(); err != nil {
		return nil, fmt.Errorf("extending the TPM's register 9: %w", err)
	}
	if err := dropCapabilities(); err != nil {
		return nil, fmt.Errorf("giving up the right to make evidence: %w: build the program without cgo", err)
	}
	return checkClosed(evidenceFiles)
}

// extendTPM makes later quotes show no listed image, even those of a process that becomes root.
func extendTPM() error {
	tpm, err := azure.OpenTPM()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(tpm.ExtendPCR9([]byte(ClosingEvent)), tpm.Close())
}

// dropCapabilities empties the sets of all threads. The ambient set follows the permitted one.
func dropCapabilities() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var none [2]unix.CapUserData
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&header)),
		uintptr(unsafe.Pointer(&none)), 0); errno != 0 {
		return errno
	}
	return nil
}

// checkClosed fails if the process may still use one of the files, and returns those that exist.
func checkClosed(files []string) (closed []string, err error) {
	for _, name := range files {
		info, err := os.Stat(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = tryAccess(name, info)
		}
		if !errors.Is(err, fs.ErrPermission) {
			return nil, fmt.Errorf("the node could still make evidence with %s: build the image with the kernel that this release names", name)
		}
		closed = append(closed, name)
	}
	return closed, nil
}

// tryAccess takes the first step to evidence: a new folder in the kernel's files, or an open
// device. An ioctl needs no more than the right to read.
func tryAccess(name string, info fs.FileInfo) error {
	if info.IsDir() {
		return os.Mkdir(name+"/probe", 0o700)
	}
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	return f.Close()
}
