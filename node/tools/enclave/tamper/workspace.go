// workspace.go reads the image, and writes the files of the boots.

package tamper

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"concordat/ledger/base/textfile"
	"concordat/node/tools/enclave/image"
)

// maxFileBytes bounds a file of an image. The largest is the initrd, which has the program.
const maxFileBytes = 2 * image.MaxProgramBytes

// workspace is a new folder for the boots of one image. Its paths are absolute.
type workspace struct {
	image, dir string
	manifest   *image.Manifest
	err        error // the first
}

func openWorkspace(imageDir, workDir string) (*workspace, error) {
	manifest, err := image.ReadManifest(imageDir)
	if err != nil {
		return nil, err
	}
	if !manifest.HasOwnFirmware() {
		return nil, fmt.Errorf("%s has no firmware of its own: build an image for snp or tdx", imageDir)
	}
	if err := os.MkdirAll(workDir, 0o755); err != nil {
		return nil, err
	}
	// In a used folder, a write could follow a link into the image.
	dir, err := os.MkdirTemp(workDir, "boots-")
	if err != nil {
		return nil, err
	}
	w := &workspace{manifest: manifest}
	w.image, w.dir = w.absolute(imageDir), w.absolute(dir)
	return w, w.err
}

func (w *workspace) record(err error) {
	if w.err == nil {
		w.err = err
	}
}

func (w *workspace) absolute(path string) string {
	path, err := filepath.Abs(path)
	w.record(err)
	return path
}

// read returns a file of the image.
func (w *workspace) read(name string) []byte {
	content, err := textfile.ReadBounded(filepath.Join(w.image, name), maxFileBytes)
	w.record(err)
	return content
}

// size returns the size of a file of the image.
func (w *workspace) size(name string) int64 {
	info, err := os.Stat(filepath.Join(w.image, name))
	if err != nil {
		w.record(err)
		return 0
	}
	return info.Size()
}

// offer writes a file, and returns its path as the value of an option of QEMU.
func (w *workspace) offer(name string, content []byte) string {
	path := filepath.Join(w.dir, name)
	w.record(os.WriteFile(path, content, 0o644))
	return quoteOption(path)
}

// quoteOption keeps a comma from ending the value of an option.
func quoteOption(value string) string { return strings.ReplaceAll(value, ",", ",,") }

// changedImage returns the boot of a folder with some files of its own, and links to the others.
func (w *workspace) changedImage(name string, changed map[string][]byte) Boot {
	dir := filepath.Join(w.dir, name)
	w.record(os.Mkdir(dir, 0o755))
	for file, content := range changed {
		w.record(os.WriteFile(filepath.Join(dir, file), content, 0o644))
	}
	entries, err := os.ReadDir(w.image)
	w.record(err)
	for _, e := range entries {
		if _, isChanged := changed[e.Name()]; !isChanged {
			w.record(os.Symlink(filepath.Join(w.image, e.Name()), filepath.Join(dir, e.Name())))
		}
	}
	return Boot{Name: name, Image: dir, Altered: true}
}
