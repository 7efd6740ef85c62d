// Package platform detects the platform that a node runs on, and provides evidence and keys to seal
// with. The detection is a convenience, and others need not trust it: they rely on the evidence.
package platform

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"syscall"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/device"
	"concordat/node/attest/fetch"
	"concordat/node/attest/virtual"
)

// Kind names a platform in the configuration.
type Kind string

// The platforms; "" chooses the best available one.
const (
	Virtual Kind = "Virtual"
	SGX     Kind = "SGX"
	SNP     Kind = "SNP"
	TDX     Kind = "TDX"
	// AzureSNP is a confidential virtual machine of Azure. Azure's containers are SNP.
	AzureSNP Kind = "AzureSNP"
)

// Options has the configuration, and access to the machine.
type Options struct {
	Kind Kind
	// Files of Azure's container instances, in base64. Their names may contain environment
	// variables. "" for none.
	PolicyFile, UVMFile, EndorsementsFile string
	// Servers have certificates of AMD's processors. They are tried in this order.
	Servers []fetch.Server
	// PCCS has Intel's collateral.
	PCCS string
	// VirtualKey is the file with the sealing key of the virtual platform; "" for none.
	VirtualKey string
	// AllowFirmwareOnly accepts an SEV-SNP machine whose measurement does not cover the node.
	AllowFirmwareOnly bool

	Fetch   *fetch.Fetcher
	Devices Devices
	Random  io.Reader
	Log     *slog.Logger
	Getenv  func(string) string
}

// Devices gives access to the machine. Tests have their own.
type Devices struct {
	TSM     func() (device.Files, error)
	Guest   func() (device.Processor, error)
	Enclave func() (*device.Enclave, error)
	// TPM opens the TPM; nil for none.
	TPM func() (azure.Device, error)
	// Program opens the running executable.
	Program func() (io.ReadCloser, error)
	// Root has the folders /dev, /proc and /sys; nil for none.
	Root fs.FS
	// CPUID executes the instruction; nil where it is not available.
	CPUID CPUID
}

// LocalDevices returns the devices of the machine that the process runs on.
func LocalDevices() Devices {
	return Devices{TSM: device.OpenConfigFS, Guest: device.OpenProcessor, Enclave: device.OpenSGX,
		Root: os.DirFS("/"), CPUID: Processor, Program: openProgram, TPM: azure.OpenTPM}
}

// openProgram opens the running executable. Under EGo that is not among the files.
func openProgram() (io.ReadCloser, error) {
	if device.UnderEGo() {
		return io.NopCloser(device.LoadedProgram()), nil
	}
	path, err := ProgramPath()
	if err != nil {
		return nil, err
	}
	return os.Open(path)
}

// runningProgram names this process's program on Linux, also after its file was replaced.
const runningProgram = "/proc/self/exe"

// ProgramPath returns a path of the code that runs now, for this process and for a child that it
// starts. So a package that was upgraded before the members' vote changes nothing.
func ProgramPath() (string, error) {
	path, err := os.Executable()
	running, errRunning := os.Stat(runningProgram)
	if errRunning != nil {
		return path, err
	}
	if named, err := os.Stat(path); err != nil || !os.SameFile(named, running) {
		return runningProgram, nil
	}
	return path, nil
}

// reportFunc makes evidence with this report data.
type reportFunc func([64]byte) (*device.Response, error)

// Platform has what a node needs from the machine.
type Platform struct {
	attest.Provider
	Kind   Kind
	Sealer *attest.KeySealer // nil where nothing can be sealed
}

// Open finds the platform. If the configuration names one, any other is an error.
func Open(ctx context.Context, o Options) (*Platform, error) {
	if err := device.CheckPremain(); err != nil {
		return nil, err
	}
	switch o.Kind {
	case Virtual:
		return o.openVirtual()
	case SGX:
		return o.openSGX(ctx)
	case SNP, TDX:
		return o.openConfiguredVM(ctx)
	case AzureSNP:
		return o.openAzure(ctx)
	case "":
		return o.openDetected(ctx)
	}
	return nil, o.unknownKindError()
}

// DetectKind returns the platform that Open would choose. It makes no evidence and contacts no
// server.
func (o *Options) DetectKind() (kind Kind, err error) {
	switch o.Kind {
	case "":
		kind, _, err = o.detectKind()
		return kind, err
	case SGX:
		_, err = o.Devices.Enclave()
	case SNP, TDX:
		_, err = o.findConfiguredDevice()
	case AzureSNP:
		_, err = o.readParavisor()
	case Virtual:
	default:
		err = o.unknownKindError()
	}
	return o.Kind, err
}

func (o *Options) unknownKindError() error {
	return fmt.Errorf("attestation.platform: %q: want Virtual, SGX, SNP, AzureSNP or TDX", o.Kind)
}

// openDetected returns the platform that detectKind finds.
func (o *Options) openDetected(ctx context.Context) (*Platform, error) {
	kind, report, err := o.detectKind()
	switch {
	case err != nil:
		return nil, err
	case kind == SGX:
		return o.openSGX(ctx)
	case kind == Virtual:
		return o.openVirtual()
	case kind == AzureSNP:
		return o.openAzure(ctx)
	}
	return o.openVM(ctx, kind, report)
}

// detectKind finds the platform of this machine. A device that exists but cannot be opened is an
// error, and so is a confidential machine without a device. Otherwise a node would become virtual
// because of a missing permission or module.
func (o *Options) detectKind() (Kind, reportFunc, error) {
	if _, err := o.Devices.Enclave(); err == nil {
		return SGX, nil, nil
	}
	kind, report, err := o.findDevice()
	if errors.Is(err, errNoDevice) && o.hasParavisor() {
		kind = AzureSNP
		_, err = o.readParavisor()
	}
	if errors.Is(err, errNoDevice) {
		if err = o.checkNotConfidential(); err == nil {
			return Virtual, nil, nil
		}
	}
	if err == nil {
		return kind, report, nil
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		err = fmt.Errorf("%w: let this process open the device", err)
	}
	return "", nil, fmt.Errorf("%w; or set attestation.platform to Virtual, which protects nothing",
		err)
}

// hasParavisor reports whether this is an SEV-SNP machine of Azure, with only a TPM.
func (o *Options) hasParavisor() bool {
	if o.Devices.Root == nil {
		return false
	}
	m := FindGuest(o.Devices.Root, o.Devices.CPUID)
	return m != nil && *m == azureSNPGuest
}

// checkNotConfidential returns an error on a confidential machine, for a caller that found no
// evidence of it.
func (o *Options) checkNotConfidential() error {
	if o.Devices.Root == nil {
		return nil
	}
	m := FindGuest(o.Devices.Root, o.Devices.CPUID)
	if m == nil {
		return nil
	}
	return fmt.Errorf("this machine is %s (%s), but its evidence cannot be made: %s",
		m.Name, m.DetectedBy, m.Advice)
}

func (o *Options) openVirtual() (*Platform, error) {
	program, err := o.Devices.Program()
	if err != nil {
		return nil, fmt.Errorf("virtual evidence: %w", err)
	}
	defer program.Close()
	o.Log.Warn("the platform is virtual: this machine can read and change everything; do not trust this node with secrets")
	p := &Platform{Kind: Virtual}
	if p.Provider, err = virtual.New(program); err != nil || o.VirtualKey == "" {
		return p, err
	}
	o.Log.Warn("sealing on the virtual platform protects nothing: anybody who reads the key file can open the sealed data", "file", o.VirtualKey)
	sealer, err := virtual.NewSealer(o.VirtualKey, o.Random)
	if err != nil {
		return nil, err
	}
	p.Sealer = sealer
	return p, nil
}

func (o *Options) openSGX(ctx context.Context) (*Platform, error) {
	e, err := o.Devices.Enclave()
	if err != nil {
		return nil, err
	}
	p := &Platform{Kind: SGX, Provider: &intelProvider{ctx: ctx, o: o, format: attest.FormatSGX,
		quote: func(data [64]byte) (*device.Response, error) {
			q, err := e.Quote(data)
			return &device.Response{Report: q}, err
		}}}
	if e.Debug() {
		o.Log.Warn("this enclave is signed for debugging: its operator can read everything; services refuse it, and it seals nothing")
		return p, nil
	}
	p.Sealer = attest.NewSealer(e, o.Random)
	return p, nil
}

// openConfiguredVM returns the virtual machine that the configuration names.
func (o *Options) openConfiguredVM(ctx context.Context) (*Platform, error) {
	report, err := o.findConfiguredDevice()
	if err != nil {
		return nil, err
	}
	return o.openVM(ctx, o.Kind, report)
}

// findConfiguredDevice finds the device of the platform that the configuration names.
func (o *Options) findConfiguredDevice() (reportFunc, error) {
	kind, report, err := o.findDevice()
	if errors.Is(err, errNoDevice) {
		err = cmp.Or(o.checkNotConfidential(), err)
	}
	if err != nil {
		return nil, fmt.Errorf("attestation.platform is %s: %w", o.Kind, err)
	}
	if o.Kind != kind {
		return nil, fmt.Errorf("attestation.platform is %s, but this machine is %s", o.Kind, kind)
	}
	return report, nil
}

// openVM returns a virtual machine whose memory its host cannot read.
func (o *Options) openVM(ctx context.Context, kind Kind, report reportFunc) (*Platform, error) {
	if kind == TDX {
		return &Platform{Kind: TDX, Provider: &intelProvider{
			ctx: ctx, o: o, format: attest.FormatTDX, quote: report,
		}}, nil
	}
	return o.openSNP(ctx, report)
}

var errNoDevice = errors.New("this machine has no device that makes evidence")

// findDevice finds the device that makes evidence: the kernel's files, or AMD's own device on
// kernels without them.
func (o *Options) findDevice() (Kind, reportFunc, error) {
	files, reason := o.Devices.TSM()
	if reason == nil {
		var d *device.Device
		if d, reason = device.Open(files); reason == nil {
			return map[device.Kind]Kind{device.SNP: SNP, device.TDX: TDX}[d.Kind], d.Report, nil
		}
	}
	d, err := o.Devices.Guest()
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, device.ErrSystem) {
		if errors.Is(reason, os.ErrNotExist) || errors.Is(reason, device.ErrNoDevice) {
			return "", nil, errNoDevice
		}
		return "", nil, reason
	}
	if err != nil {
		return "", nil, err
	}
	_ = d.Close()
	return SNP, o.guestReport, nil
}

func (o *Options) guestReport(data [64]byte) (*device.Response, error) {
	d, err := o.Devices.Guest()
	if err != nil {
		return nil, err
	}
	defer d.Close()
	report, err := device.RequestReport(d, o.readVMPL(), data)
	return &device.Response{Report: report}, err
}

// readVMPL returns the guest's own level (VMPL). Linux shows it since it can run under another
// layer.
func (o *Options) readVMPL() uint32 {
	if o.Devices.Root == nil {
		return 0
	}
	text, _ := fs.ReadFile(o.Devices.Root, "sys/devices/system/cpu/sev/vmpl") // no file: 0
	level, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 32)
	return uint32(level)
}

// readSecurityPolicy reads the policy that a container group was started with.
func (o *Options) readSecurityPolicy(hostData string) (string, error) {
	text, err := o.readBase64File("attestation.snp_security_policy_file", o.PolicyFile)
	if err != nil || text == nil {
		return "", err
	}
	if sum := sha256.Sum256(text); hex.EncodeToString(sum[:]) != hostData {
		return "", fmt.Errorf("attestation.snp_security_policy_file: its digest is %x, but the processor says %s: name the policy that this container group was started with", sum, hostData)
	}
	return string(text), nil
}
