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
	TDX   Target = "tdx"   // TDX under QEMU or at Google, started from a disk
	Azure Target = "azure" // Azure's SEV-SNP machines, started from a disk
)

// Valid reports whether t is one of the targets.
func (t Target) Valid() bool { return t == SNP || t == TDX || t == Azure }

// SNPProcessors is the number of processors of a machine with SEV-SNP. Its kernel reads none of the
// host's ACPI tables, and so could not find more.
const SNPProcessors = 1

// Names of the files of an image.
const (
	ManifestFile    = "manifest.json"
	ProposalFile    = "proposal.json"
	KernelFile      = "vmlinuz"       // SNP
	InitrdFile      = "initrd"        // SNP
	CommandLineFile = "cmdline"       // SNP
	FirmwareFile    = "OVMF.fd"       // SNP
	UnifiedFile     = "node.efi"      // TDX and Azure
	DiskFile        = "boot.img"      // TDX
	GoogleFile      = "google.tar.gz" // TDX
	VHDFile         = "boot.vhd"      // Azure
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
	Firmware    []byte   // SNP: OVMF's build AmdSevX64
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
	Files    []File      // without the manifest and the proposal
	Note     action.Note // of the proposal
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
	if in.Target == SNP {
		err = i.addDirectBoot(in, p)
	} else {
		err = i.addDiskBoot(in, p)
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

// addDirectBoot adds the files that QEMU starts on SEV-SNP, and their launch digest.
func (i *Image) addDirectBoot(in *Inputs, p payload) error {
	l, err := parseLayout(in.Firmware)
	if err != nil {
		return fmt.Errorf("the firmware %w", err)
	}
	memory := measureFirmware(in.Firmware).withMemory(l, p.hashes())
	launch := memory.withProcessors(l, SNPProcessors)
	i.Manifest.Measurement = hex.EncodeToString(launch[:])
	i.Files = []File{
		newFile(KernelFile, p.kernel), newFile(InitrdFile, p.initrd),
		newFile(CommandLineFile, []byte(p.commandLine)), newFile(FirmwareFile, in.Firmware),
	}
	return nil
}

// addDiskBoot adds the disks of TDX or Azure, and the registers after a start from them.
func (i *Image) addDiskBoot(in *Inputs, p payload) error {
	kernel, err := parseExecutable(p.kernel)
	if err != nil {
		return fmt.Errorf("the kernel %w", err)
	}
	unified, err := unify(in.Stub, p)
	if err != nil {
		return fmt.Errorf("the stub %w", err)
	}
	b := diskBoot{p, unified, kernel}
	pcr2, pcr4, pcr9 := b.pcrs()
	m := i.Manifest
	m.Registers = map[string]string{
		"pcr2": hex.EncodeToString(pcr2), "pcr4": hex.EncodeToString(pcr4),
		"pcr9": hex.EncodeToString(pcr9),
	}
	disk := encodeDisk(unified.file)
	i.Files = []File{newFile(UnifiedFile, unified.file)}
	if in.Target == Azure {
		m.HostData = azure.HostData([32]byte(pcr2), [32]byte(pcr4), [32]byte(pcr9))
		i.Files = append(i.Files, encodeVHD(disk))
		return nil
	}
	i.Files = append(i.Files, disk, encodeGoogleArchive(disk))
	rtmr1, rtmr2 := b.rtmrs()
	m.Registers["rtmr1"], m.Registers["rtmr2"] = hex.EncodeToString(rtmr1), hex.EncodeToString(rtmr2)
	if like := in.Like; like != nil {
		m.Registers["mrtd"] = hex.EncodeToString(like.MRTD[:])
		m.Registers["rtmr0"] = hex.EncodeToString(like.RTMR[0][:])
		m.Measurement = dcap.Measure(&dcap.TD{
			MRTD: like.MRTD, RTMR: [4][48]byte{like.RTMR[0], [48]byte(rtmr1), [48]byte(rtmr2)},
		})
	}
	return nil
}

func hexDigest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func roundUp(n, to int) int { return (n + to - 1) / to * to }
