// host.go records what the check ran on. It leaves out what the host does not tell.

package acceptance

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/textfile"
	"concordat/node/tools/enclave/image"
)

const maxHostFileBytes = 64 << 20

// hostFiles have no name, address or serial number.
var hostFiles = map[string]string{
	"kernel":       "/proc/sys/kernel/osrelease",
	"vendor":       "/sys/class/dmi/id/sys_vendor",
	"product":      "/sys/class/dmi/id/product_name",
	"bios_version": "/sys/class/dmi/id/bios_version",
	"bios_date":    "/sys/class/dmi/id/bios_date",
}

var processorKeys = []string{"model name", "cpu family", "model", "stepping", "microcode"}

// host is the content of hostFile.
type host struct {
	System    map[string]string `json:"system"`
	Processor map[string]string `json:"processor"`
	Concordat string            `json:"concordat,omitempty"`
	QEMU      string            `json:"qemu,omitempty"`
	Firmware  string            `json:"firmware_sha256,omitempty"`
	Run       plan              `json:"run"`
}

func (c *check) recordHost(ctx context.Context) {
	h := host{
		System: map[string]string{}, Processor: parseProcessor(readHostFile("/proc/cpuinfo")),
		Concordat: probeVersion(ctx, c.Program), QEMU: probeVersion(ctx, c.plan.Program),
		Run: c.plan,
	}
	for key, name := range hostFiles {
		if text := readHostFile(name); text != "" {
			h.System[key] = strings.TrimSpace(text)
		}
	}
	firmware := cmp.Or(c.plan.firmware(), filepath.Join(c.Image, image.FirmwareFile))
	if content := readHostFile(firmware); content != "" {
		h.Firmware = fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	}
	c.out.writeJSON(hostFile, h)
}

// firmware returns the file that QEMU's arguments name last, "" for none.
func (p *plan) firmware() (file string) {
	for i := 1; i < len(p.Arguments); i++ {
		if p.Arguments[i-1] == "-bios" {
			file = p.Arguments[i]
		}
	}
	return file
}

func readHostFile(name string) string {
	content, _ := textfile.ReadBounded(name, maxHostFileBytes)
	return string(content)
}

// parseProcessor returns the facts about the first processor in /proc/cpuinfo.
func parseProcessor(cpuinfo string) map[string]string {
	facts := map[string]string{}
	first, _, _ := strings.Cut(cpuinfo, "\n\n")
	for line := range strings.Lines(first) {
		key, value, _ := strings.Cut(line, ":")
		key = strings.TrimSpace(key)
		if slices.Contains(processorKeys, key) {
			facts[key] = strings.TrimSpace(value)
		}
	}
	return facts
}

func probeVersion(ctx context.Context, program string) string {
	var out output
	cmd := exec.CommandContext(ctx, program, "--version")
	cmd.Stdout, cmd.WaitDelay = &out, time.Second
	_ = cmd.Run() // the step that needs the program says why it does not run
	line, _, _ := strings.Cut(out.String(), "\n")
	return line
}
