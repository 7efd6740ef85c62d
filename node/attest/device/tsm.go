// Package device gets evidence and keys from the devices of a confidential virtual machine. The
// kernel's files (configfs, "trusted security modules") give evidence of SEV-SNP and TDX alike,
// since Linux 6.7. Keys come only from the security processor of SEV-SNP. Inside an SGX enclave
// both come from EGo.
package device

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"syscall"
	"time"

	"github.com/google/go-configfs-tsm/configfs/configfsi"
	"github.com/google/go-configfs-tsm/configfs/linuxtsm"
	"github.com/google/go-configfs-tsm/report"
)

// Kind is the kind of machine, with the kernel's name.
type Kind string

// The kinds that nodes support.
const (
	SNP Kind = "sev_guest"
	TDX Kind = "tdx_guest"
)

// Files gives access to the kernel's files; tests have their own.
type Files = configfsi.Client

// OpenConfigFS returns the files of this machine.
func OpenConfigFS() (Files, error) { return linuxtsm.MakeClient() }

// Device makes evidence.
type Device struct {
	files Files
	// Kind is the kind of machine.
	Kind Kind
	// level is the guest's own (VMPL) on SEV-SNP. It is not 0 under another layer. The processor
	// makes no report for a more privileged level.
	level uint
}

// Response has a report, and the certificates that came with it.
type Response struct {
	Report []byte
	// Certificates is the host's table of certificates on SEV-SNP, empty if it has none.
	Certificates []byte
}

// ErrKind means that nodes do not support this kind of machine.
var ErrKind = errors.New("the kernel makes evidence of an unknown kind")

// reportDir is the folder with one subfolder for each request.
const reportDir = configfsi.TsmPrefix + "/report"

// ErrNoDevice means that the kernel has the files, but no device behind them.
var ErrNoDevice = errors.New("this machine cannot make evidence")

// errEmpty is for kernels whose host has no service that makes quotes.
var errEmpty = errors.New("the host answers with an empty quote: its service for quotes (Intel's qgsd) does not run, is too old, or cannot be reached from this machine")

// Open finds out the kind of machine with a first report.
func Open(files Files) (*Device, error) {
	d := &Device{files: files}
	if err := d.probeKind(); err != nil {
		return nil, err
	}
	if d.Kind != SNP && d.Kind != TDX {
		return nil, fmt.Errorf("%w: %.40q", ErrKind, d.Kind)
	}
	_, err := d.Report([64]byte{})
	return d, err
}

// probeKind opens a report entry to learn the kind of device.
func (d *Device) probeKind() (err error) {
	folder, err := d.files.MkdirTemp(reportDir, "entry")
	if errors.Is(err, syscall.ENXIO) {
		return ErrNoDevice
	}
	if err == nil {
		err = errors.Join(d.readKindAndLevel(folder), d.files.RemoveAll(folder))
	}
	if err != nil {
		return fmt.Errorf("evidence of this machine: %w", err)
	}
	return nil
}

func (d *Device) readKindAndLevel(folder string) error {
	kind, err := d.files.ReadFile(path.Join(folder, "provider"))
	if err != nil {
		return err
	}
	d.Kind = Kind(bytes.TrimSpace(kind))
	floor, err := d.files.ReadFile(path.Join(folder, "privlevel_floor"))
	if errors.Is(err, fs.ErrNotExist) { // TDX has no levels
		return nil
	}
	if err != nil {
		return err
	}
	level, err := strconv.ParseUint(string(bytes.TrimSpace(floor)), 0, 8)
	d.level = uint(level)
	return err
}

// A host makes one quote at a time, and continues with it after the caller was interrupted.
const (
	maxBusyAttempts = 20
	busyDelay       = 250 * time.Millisecond
)

// Report returns evidence with this report data. The library checks that no other process wrote
// between request and response.
func (d *Device) Report(data [64]byte) (*Response, error) {
	req := &report.Request{InBlob: data[:], GetAuxBlob: d.Kind == SNP}
	if d.level > 0 {
		req.Privilege = &report.Privilege{Level: d.level}
	}
	for attempt := 1; ; attempt++ {
		files := &errorRecorder{Client: d.files}
		resp, err := report.Get(files, req)
		switch {
		case err == nil && len(resp.OutBlob) == 0:
			return nil, fmt.Errorf("evidence of this machine: %w", errEmpty)
		case err == nil:
			return &Response{Report: resp.OutBlob, Certificates: resp.AuxBlob}, nil
		case !errors.Is(files.err, syscall.EBUSY) || attempt == maxBusyAttempts:
			return nil, fmt.Errorf("evidence of this machine: %w", err)
		}
		time.Sleep(busyDelay)
	}
}

// errorRecorder remembers why a file could not be read, since the library returns only a text.
type errorRecorder struct {
	configfsi.Client
	err error
}

// ReadFile implements Files.
func (r *errorRecorder) ReadFile(name string) ([]byte, error) {
	b, err := r.Client.ReadFile(name)
	if err != nil {
		r.err = err
	}
	return b, err
}
