package tamper

import (
	"strings"

	"concordat/node/tools/enclave/image"
)

// Console is the name of the boot that WithConsole returns.
const Console = "console"

// WithConsole returns a boot whose kernel prints to the serial port. The firmware starts it under
// another measurement, which no service may list: a kernel's dumps show registers.
func WithConsole(imageDir, workDir string) (Boot, error) {
	w, err := openWorkspace(imageDir, workDir)
	if err != nil {
		return Boot{}, err
	}
	m := *w.manifest
	m.Measurement, m.Registers = "", nil
	m.CommandLine = strings.Replace(m.CommandLine, " console=null", "", 1) +
		" console=ttyS0,115200 earlyprintk=ttyS0,115200"
	name, digests, err := m.DigestsFor(w.read(image.FirmwareFile), w.read(image.KernelFile),
		w.read(image.InitrdFile))
	if w.record(err); w.err != nil {
		return Boot{}, w.err
	}
	files := w.commandLineFiles(&m)
	files[name] = digests
	boot := w.changedImage(Console, files)
	return boot, w.err
}
