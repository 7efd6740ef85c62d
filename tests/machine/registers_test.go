//go:build integration

// registers_test.go boots Azure's image with an emulated TPM, cuts the power of the machine but not
// of the TPM, and asks that for a quote.

package machine

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-tpm/tpm2/transport"

	"concordat/node/attest/azure"
	first "concordat/node/host/machine"
	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/vm"
	"concordat/tests/fixture"
	"concordat/tests/simdevice"
)

// bootAndQuote boots until the log has a text. bootDrive, unless "", replaces the image's disk.
func bootAndQuote(t *testing.T, m vm.Machine, bootDrive, text string) (*azure.Quote, string) {
	state := fixture.Must(os.MkdirTemp("", "tpm"))(t) // the path of a socket must be short
	t.Cleanup(func() { _ = os.RemoveAll(state) })
	control := filepath.Join(state, "control")
	vmStart(t, state, "swtpm", "socket", "--tpm2", "--tpmstate", "dir="+state,
		"--ctrl", "type=unixio,path="+control)
	fixture.Eventually(t, "the TPM listens", func() bool {
		conn, err := simdevice.DialTPM(control)
		return err == nil && conn.Close() == nil
	})
	m.CPUs, m.MemoryMiB, m.Isolated = 1, 1536, true
	m.More = []string{"-chardev", "socket,id=tpm,path=" + control,
		"-tpmdev", "emulator,id=tpm,chardev=tpm", "-device", "tpm-crb,tpmdev=tpm"}
	args := fixture.Must(m.Args())(t)
	if bootDrive != "" {
		i := slices.IndexFunc(args, func(a string) bool { return strings.Contains(a, "id=boot,") })
		args[i] = "if=none,id=boot,readonly=on,format=raw,file=" + bootDrive
	}
	qemu := vmStart(t, state, append([]string{vm.QEMU}, args...)...)
	qemu.prints(t, text, 1)
	qemu.kill()

	conn := bootTakeTPM(t, control)
	defer conn.Close()
	key := fixture.Must(simdevice.CreateQuoteKey(conn))(t)
	quote := fixture.Must(azure.NewTPM(conn).Quote([]byte("a test")))(t)
	fixture.Must(quote.Verify(key))(t)
	return quote, qemu.String()
}

// bootTakeTPM gives swtpm a new channel for commands, as QEMU did, without resetting it.
func bootTakeTPM(t *testing.T, control string) transport.TPMCloser {
	setDataFD := []byte{0, 0, 0, 16}
	conn := fixture.Must(net.DialUnix("unix", nil, &net.UnixAddr{Name: control}))(t)
	t.Cleanup(func() { _ = conn.Close() })
	pair := fixture.Must(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0))(t)
	defer syscall.Close(pair[1])
	_, _, err := conn.WriteMsgUnix(setDataFD, syscall.UnixRights(pair[1]), nil)
	fixture.Check(t, err)
	var result [4]byte
	fixture.Must(io.ReadFull(conn, result[:]))(t)
	fixture.Equal(t, result, [4]byte{}, "swtpm's response")
	return transport.FromReadWriteCloser(os.NewFile(uintptr(pair[0]), "tpm"))
}

func bootRegister(q *azure.Quote, i int) string {
	value := q.PCR(i)
	return hex.EncodeToString(value[:])
}

func TestPredictedRegistersAreQuotedAndThenSpoilt(t *testing.T) {
	dir, manifest := vmImage(t, image.Azure)
	m := vm.Machine{Image: dir, Manifest: manifest, Disk: filepath.Join(vmFound(t), "data.img")}
	quote, log := bootAndQuote(t, m, "", "node started")
	fixture.Contains(t, log, "ACPI's interpreter is on", "closed=/dev/tpm0,/dev/tpmrm0")
	fixture.Equal(t, bootRegister(quote, 2), manifest.Registers["pcr2"])
	fixture.Equal(t, bootRegister(quote, 4), manifest.Registers["pcr4"])
	predicted := fixture.Must(hex.DecodeString(manifest.Registers["pcr9"]))(t)
	event := sha256.Sum256([]byte(first.ClosingEvent))
	fixture.Equal(t, quote.PCR(9), sha256.Sum256(append(predicted, event[:]...)))
}

// Without a data disk no node starts, so register 9 stays as the kernel left it.
func TestChangesOfTheImageAreQuoted(t *testing.T) {
	dir, manifest := vmImage(t, image.Azure)
	const program = "EFI/BOOT/BOOTX64.EFI"
	unified := string(fixture.File(t, dir, image.UnifiedFile))
	replace := func(from, to string) string {
		if !strings.Contains(unified, from) {
			t.Fatalf("the image lacks %q", from)
		}
		return strings.Replace(unified, from, to, 1)
	}
	for name, c := range map[string]struct {
		files      map[string]string
		pcr4, pcr9 bool // whether it is as predicted
	}{
		// A text in the kernel's header, which it does not use in this boot.
		"kernel": {map[string]string{program: replace("@lists.debian.org", "@LISTS.debian.org")}, false, true},
		"command line": {map[string]string{
			program: replace(manifest.CommandLine, strings.Replace(manifest.CommandLine, "sysrq=0", "sysrq=1", 1)),
		}, false, false},
		"file beside it": {map[string]string{program: unified, "loader/credentials/host.cred": "x"}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := vm.Machine{Image: dir, Manifest: manifest,
				Disk: fixture.Save(t, "empty.img", bytes.Repeat([]byte{0}, 4096))}
			quote, _ := bootAndQuote(t, m, "fat:"+fixture.Tree(t, t.TempDir(), c.files),
				"ACPI's interpreter is")
			fixture.Equal(t, bootRegister(quote, 4) == manifest.Registers["pcr4"], c.pcr4, "PCR 4")
			fixture.Equal(t, bootRegister(quote, 9) == manifest.Registers["pcr9"], c.pcr9, "PCR 9")
		})
	}
}
