// changed.go changes the measured files. Each would still boot, so only its digest can stop it.
// Each change is at the end, where a check of a part would miss it.

package tamper

import (
	"encoding/json"

	"concordat/node/tools/enclave/image"
)

// changedKernel changes the last byte, which belongs to a checksum that no loader reads.
func (w *workspace) changedKernel() Boot {
	kernel := w.read(image.KernelFile)
	if len(kernel) > 0 {
		kernel[len(kernel)-1] ^= 1
	}
	return w.changedImage(ChangedKernel, map[string][]byte{image.KernelFile: kernel})
}

// changedInitrd adds zeros, which the kernel skips after an archive.
func (w *workspace) changedInitrd() Boot {
	initrd := append(w.read(image.InitrdFile), 0, 0, 0, 0)
	return w.changedImage(ChangedInitrd, map[string][]byte{image.InitrdFile: initrd})
}

// changedCommandLine adds a parameter that does nothing in a kernel without a console.
func (w *workspace) changedCommandLine(name string) Boot {
	m := *w.manifest
	m.CommandLine += " quiet"
	return w.changedImage(name, w.commandLineFiles(&m))
}

// commandLineFiles returns the files that have a manifest's command line.
func (w *workspace) commandLineFiles(m *image.Manifest) map[string][]byte {
	manifest, err := json.Marshal(m)
	w.record(err)
	return map[string][]byte{
		image.ManifestFile:              manifest,
		image.CommandLineFile:           []byte(m.CommandLine),
		image.TerminatedCommandLineFile: []byte(m.CommandLine + "\x00"),
	}
}
