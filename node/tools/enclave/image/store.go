package image

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
)

// firmwarePins has the digests of what node/deploy/firmware builds, as sha256sum lists them.
//
//go:embed firmware.sha256
var firmwarePins string

// ReadInputs reads what a target needs from a folder that `make machine-image` has unpacked.
// The caller adds the program and the command line.
func ReadInputs(dir string, target Target, drivers []string) (*Inputs, error) {
	var failure error // the first
	read := func(name string) (b []byte) {
		if failure == nil {
			b, failure = textfile.ReadBounded(filepath.Join(dir, name), maxInputBytes)
		}
		return b
	}
	in := &Inputs{Target: target, Kernel: read("vmlinuz"), Roots: read("roots.pem")}
	for _, name := range drivers {
		in.Drivers = append(in.Drivers, Driver{name, read("modules/" + name + driverSuffix)})
	}
	if target != SNP {
		in.Stub = read("linuxx64.efi.stub")
	}
	firmware := string(target) + ".fd"
	if target != Azure {
		in.Firmware = read(firmware)
	}
	if failure != nil {
		return nil, failure
	}
	if target != Azure && !strings.Contains(firmwarePins, hexDigest(in.Firmware)+"  "+firmware) {
		return nil, fmt.Errorf("%s is not the firmware of this version, and another one may start the host's code",
			filepath.Join(dir, firmware))
	}
	return in, nil
}

// ReadManifest reads a manifest, or that of the image in a folder.
func ReadManifest(path string) (*Manifest, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, ManifestFile)
	}
	text, err := textfile.ReadJSON(path, MaxManifestBytes)
	if err != nil {
		return nil, err
	}
	m, err := ParseManifest(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

// allFiles names the files of all targets, the manifest first.
var allFiles = []string{
	ManifestFile, ProposalFile, KernelFile, InitrdFile, CommandLineFile, FirmwareFile, UnifiedFile,
	DiskFile, GoogleFile, VHDFile, TerminatedCommandLineFile, DigestsFile,
}

// Write writes the image into a folder, in the place of an earlier one. The manifest comes last, so
// a folder that has one is complete.
func (i *Image) Write(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := removeImage(dir); err != nil {
		return err
	}
	files := slices.Clone(i.Files)
	if proposal := i.Manifest.Proposal(); proposal != nil {
		proposal, err := i.Note.AddTo(proposal)
		if err != nil {
			return err
		}
		files = append(files, newFile(ProposalFile, proposal))
	}
	for n, f := range append(files, newFile(ManifestFile, encodeJSON(i.Manifest))) {
		if err := f.write(dir); err != nil {
			for _, written := range files[:n] { // they would pass for somebody else's
				os.Remove(filepath.Join(dir, written.Name))
			}
			return err
		}
	}
	return atomicfile.SyncDir(dir)
}

// removeImage removes the files of an earlier image. Without a manifest, files with such names may
// be somebody's own.
func removeImage(dir string) error {
	_, noImage := ReadManifest(dir)
	for _, name := range allFiles {
		path := filepath.Join(dir, name)
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if noImage != nil {
			return fmt.Errorf("%s is not part of a complete image: remove it, or name another folder",
				path)
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// write writes the file, with holes between its extents.
func (f File) write(dir string) error {
	temp, err := os.CreateTemp(dir, f.Name+".*")
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name())
	defer temp.Close()
	for _, e := range f.extents {
		if _, err := temp.WriteAt(e.content, int64(e.offset)); err != nil {
			return err
		}
	}
	if err := temp.Chmod(0o644); err != nil {
		return err
	}
	return atomicfile.SyncAndRename(temp, filepath.Join(dir, f.Name))
}
