// Package image builds the machine image of a node, predicts what confidential machines measure
// when they start it, and compares builds. docs/spec/image.md has the formats.
//
// Build is pure: the same inputs give the same bytes. Only store.go reads and writes files.
package image

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"concordat/governance/action"
	"concordat/node/attest/azure"
	"concordat/node/attest/dcap"
)

// Target is the kind of machine that an image is for.
type Target string

// The targets.
const (
	SNP   Target = "snp"   // SEV-SNP under QEMU, which starts the kernel from three files
	TDX   Target = "tdx"   // TDX under QEMU likewise, or from a disk under a host's firmware
	Azure Target = "azure" // Azure's SEV-SNP machines, started from a disk
)

// Valid reports whether t is one of the targets.
func (t Target) Valid() bool { return t == SNP || t == TDX || t == Azure }

// Processors is the number of processors that the image's own firmware starts.
const Processors = 1

// The memory of a machine.
const (
	MinMemoryMiB     = 512
	DefaultMemoryMiB = 4 << 10
	MaxMemoryMiB     = 16 << 20
)

// Names of the files of an image.
const (
	ManifestFile              = "manifest.json"
	ProposalFile              = "proposal.json"
	KernelFile                = "vmlinuz"       // SNP and TDX
	InitrdFile                = "initrd"        // SNP and TDX
	CommandLineFile           = "cmdline"       // SNP and TDX
	TerminatedCommandLineFile = "cmdline0"      // the same with a zero at its end, as it is measured
	FirmwareFile              = "OVMF.fd"       // SNP and TDX
	DigestsFile               = "digests"       // SNP in emulation, where QEMU does not make this table
	UnifiedFile               = "node.efi"      // TDX and Azure
	DiskFile                  = "boot.img"      // TDX
	GoogleFile                = "google.tar.gz" // TDX
	VHDFile                   = "boot.vhd"      // Azure
)

// Limits of the inputs. Together they fit on the boot disk.
const (
	// MaxProgramBytes bounds the program.
	MaxProgramBytes = 512 << 20
	maxInputBytes   = 64 << 20 // each other input, and all drivers together
	maxCommandLine  = 2047     // the kernel cuts off what is longer
)

var le = binary.LittleEndian

// Inputs are all that an image is made of.
type Inputs struct {
	Target      Target
	Revision    string // of the program's sources; it is only recorded
	CommandLine string
	Program     []byte // the first process
	Kernel      []byte
	Drivers     []Driver
	Roots       []byte   // certificates for HTTPS, in PEM
	Stub        []byte   // TDX and Azure: systemd's linuxx64.efi.stub
	Firmware    []byte   // SNP and TDX: what node/deploy/firmware builds
	MemoryMiB   int      // TDX
	Like        *dcap.TD // TDX: a machine of the same kind and size, or nil
}

// Driver is a module of the kernel, compressed as in its package.
type Driver struct {
	Name string // without driverSuffix
	Code []byte
}

const driverSuffix = ".ko.xz"

// Image is the result of a build.
type Image struct {
	Manifest *Manifest
	Files    []File           // without the manifest and the proposal
	Note     action.Note      // of the proposal
	Like     []QuotedRegister // with Inputs.Like
}

// Build makes an image.
func Build(in *Inputs) (*Image, error) {
	if err := in.validate(); err != nil {
		return nil, err
	}
	m, err := newManifest(in)
	if err != nil {
		return nil, err
	}
	p := payload{kernel: in.Kernel, initrd: encodeInitrd(in), commandLine: in.CommandLine}
	i := &Image{Manifest: m}
	switch in.Target {
	case SNP:
		err = i.addSNP(in, p)
	case TDX:
		err = i.addTDX(in, p)
	case Azure:
		err = i.addAzure(in, p)
	}
	if err != nil {
		return nil, err
	}
	for _, f := range i.Files {
		m.Outputs[f.Name] = f.digest()
	}
	return i, nil
}

// payload is all that a machine runs after its firmware and the stub.
type payload struct {
	kernel, initrd []byte
	commandLine    string
}

func (in *Inputs) validate() error {
	driverBytes := 0
	for _, d := range in.Drivers {
		driverBytes += len(d.Code)
	}
	const bootHeaderAt = 0x202
	switch {
	case !in.Target.Valid():
		return fmt.Errorf("the target %.20q is unknown: want snp, tdx or azure", in.Target)
	case len(in.Program) > MaxProgramBytes ||
		max(len(in.Kernel), len(in.Roots), len(in.Stub), driverBytes) > maxInputBytes:
		return fmt.Errorf("the program may have %d MiB, and each other input %d",
			MaxProgramBytes>>20, maxInputBytes>>20)
	case in.Target == TDX && (in.MemoryMiB < MinMemoryMiB || in.MemoryMiB > MaxMemoryMiB):
		return fmt.Errorf("the machine must have %d to %d MiB of memory", MinMemoryMiB, MaxMemoryMiB)
	case !bytes.HasPrefix(in.Kernel[min(bootHeaderAt, len(in.Kernel)):], []byte("HdrS")):
		return errors.New("the kernel is not a vmlinuz for x86")
	case !bytes.Contains(in.Roots, []byte("-----BEGIN CERTIFICATE-----")):
		return errors.New("the roots for HTTPS have no certificate in PEM")
	case in.CommandLine == "" || len(in.CommandLine) > maxCommandLine ||
		strings.ContainsFunc(in.CommandLine, func(r rune) bool { return r < ' ' || r > '~' }):
		return fmt.Errorf("the kernel's command line must be 1 to %d printable characters of ASCII",
			maxCommandLine)
	}
	return nil
}

// addSNP adds the files that QEMU starts on SEV-SNP, and their launch digest.
func (i *Image) addSNP(in *Inputs, p payload) error {
	l, err := parseLayout(in.Firmware)
	if err != nil {
		return fmt.Errorf("the firmware %w", err)
	}
	hashes := p.hashes()
	launch := measureFirmware(in.Firmware).withMemory(l, hashes).withProcessors(l, Processors)
	i.Manifest.Measurement = hex.EncodeToString(launch[:])
	i.Manifest.DigestsAddress = l.hashesAddress
	i.Files = append(p.files(in.Firmware), newFile(DigestsFile, hashes.encode()))
	return nil
}

// files returns those of a start under the image's own firmware.
func (p payload) files(firmware []byte) []File {
	return []File{
		newFile(FirmwareFile, firmware), newFile(KernelFile, p.kernel),
		newFile(InitrdFile, p.initrd), newFile(CommandLineFile, []byte(p.commandLine)),
		newFile(TerminatedCommandLineFile, []byte(p.commandLine+"\x00")),
	}
}

// addTDX adds the files for the image's own firmware, and the disks for a host's.
func (i *Image) addTDX(in *Inputs, p payload) error {
	b, err := i.addUnified(in, p)
	if err != nil {
		return err
	}
	blank, err := parseTDVF(in.Firmware)
	if err != nil {
		return fmt.Errorf("the firmware %w", err)
	}
	firmware := blank.withHashes(p.hashes())
	if err := firmware.checkMemory(in.Like, in.MemoryMiB); err != nil {
		return err
	}
	if err := i.measureTDX(in, firmware.predict(in.MemoryMiB), b); err != nil {
		return err
	}
	disk := encodeDisk(b.unified.file)
	i.Files = append(i.Files, p.files(firmware.file)...)
	i.Files = append(i.Files, disk, encodeGoogleArchive(disk))
	return nil
}

// measureTDX lists a start under the image's own firmware, whose registers td has. With the quote
// of another firmware it lists a start from the disk.
func (i *Image) measureTDX(in *Inputs, td *dcap.TD, b diskBoot) (err error) {
	m := i.Manifest
	rtmr1, rtmr2 := b.rtmrs()
	m.DiskRegisters = map[string]string{
		"rtmr1": hex.EncodeToString(rtmr1), "rtmr2": hex.EncodeToString(rtmr2),
	}
	if in.Like == nil || in.Like.MRTD == td.MRTD {
		m.MemoryMiB = in.MemoryMiB
	} else {
		td.RTMR[1], td.RTMR[2] = [48]byte(rtmr1), [48]byte(rtmr2)
	}
	if in.Like != nil {
		td, i.Like, err = measureLike(td, in.Like)
		if err != nil {
			return err
		}
	}
	for n, value := range tdxValues(td)[:len(tdxRegisters)-1] { // RTMR3 is always zero
		m.Registers[tdxRegisters[n]] = hex.EncodeToString(value[:])
	}
	m.Measurement = dcap.Measure(td)
	return nil
}

func (i *Image) addAzure(in *Inputs, p payload) error {
	b, err := i.addUnified(in, p)
	if err != nil {
		return err
	}
	pcr2, pcr4, pcr9 := b.pcrs()
	i.Manifest.HostData = azure.HostData([32]byte(pcr2), [32]byte(pcr4), [32]byte(pcr9))
	i.Files = append(i.Files, encodeVHD(encodeDisk(b.unified.file)))
	return nil
}

// addUnified adds the program of a boot disk, and a TPM's registers after a start from it.
func (i *Image) addUnified(in *Inputs, p payload) (diskBoot, error) {
	kernel, err := parseExecutable(p.kernel)
	if err != nil {
		return diskBoot{}, fmt.Errorf("the kernel %w", err)
	}
	unified, err := unify(in.Stub, p)
	if err != nil {
		return diskBoot{}, fmt.Errorf("the stub %w", err)
	}
	b := diskBoot{p, unified, kernel}
	pcr2, pcr4, pcr9 := b.pcrs()
	i.Manifest.Registers = map[string]string{
		"pcr2": hex.EncodeToString(pcr2), "pcr4": hex.EncodeToString(pcr4),
		"pcr9": hex.EncodeToString(pcr9),
	}
	i.Files = append(i.Files, newFile(UnifiedFile, unified.file))
	return b, nil
}

func hexDigest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func roundUp(n, to int) int { return (n + to - 1) / to * to }
