// Package simdevice is a simulated machine: the kernel's files and the device of an SEV-SNP guest,
// with a processor whose keys are public, or those of a TDX guest, with its Host (package
// processor). It is only for tests. Its root is not the vendor's, so only a verifier with
// this root accepts it, and no program has a switch for that.
package simdevice

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-sev-guest/client/linuxabi"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/device"
	"concordat/node/attest/platform"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
	"concordat/tests/processor"
)

// Machine is a guest on the processor. Its fields have the processor's measurements.
type Machine struct {
	*processor.Processor
	// Provider is the kernel's name for the machine's kind; "" means sev_guest.
	Provider string
	// Quote, if set, makes evidence in place of the processor.
	Quote func([64]byte) ([]byte, error)
	// Level is the guest's own level (VMPL). It gets no evidence for a level above.
	Level uint32
	// Table is the host's table of certificates.
	Table []byte
	// Vendor is the maker that its SMBIOS tables name.
	Vendor string
	// Busy is how many times the kernel first has to finish an earlier request.
	Busy int
	// Trace, if set, is called for each use of the machine: "open", "close", "report" or "key";
	// on Azure also "quote" and "extend".
	Trace func(use string)

	verifiers attest.Registry // nil means the processor's own

	mu     sync.Mutex
	inputs map[string][]byte
	levels map[string]uint32
	writes map[string]int
}

// validFrom is the start of the validity of the processor's certificates.
var validFrom = time.Now().Add(-time.Hour)

// Start starts a machine whose code has this measurement. Its firmware just reaches the floor.
func Start(measurement string) (*Machine, error) {
	return StartWithTCB(measurement, snp.TCB{3, 0, 0, 0, 0, 0, 0x1f, 0xde})
}

// StartWithTCB does the same as Start, on a Milan with this firmware.
func StartWithTCB(measurement string, tcb snp.TCB) (*Machine, error) {
	p, err := processor.NewWithTCB(snp.Milan, tcb, false, validFrom)
	if err != nil {
		return nil, err
	}
	copy(p.Measurement[:], measurement)
	return &Machine{Processor: p}, nil
}

// New does the same as Start, for a test.
func New(t testing.TB, measurement string) *Machine {
	t.Helper()
	return fixture.Must(Start(measurement))(t)
}

// Devices returns a node's access to the machine.
func (m *Machine) Devices() *platform.Devices {
	d := platform.LocalDevices()
	d.Root = fstest.MapFS{"sys/class/dmi/id/sys_vendor": {Data: []byte(m.Vendor + "\n")}}
	d.TPM, d.CPUID = nil, nil
	d.TSM = func() (device.Files, error) { return m, nil }
	d.Guest = func() (device.Processor, error) {
		m.traceUse("open")
		return m, nil
	}
	return &d
}

// Verifiers returns verifiers that accept this processor, in addition to those of every node.
func (m *Machine) Verifiers() attest.Registry {
	if m.verifiers != nil {
		return m.verifiers
	}
	amd := &snp.Verifier{Now: time.Now, Roots: m.Roots()}
	return attest.Registry{
		attest.FormatSNP: amd, attest.FormatAzureSNP: &azure.Verifier{SNP: amd, AnyParavisor: true},
	}
}

// File returns the processor's certificates in the form of an Azure file.
func (m *Machine) File() []byte {
	return []byte(base64.StdEncoding.EncodeToString(m.Endorsements().PEM()))
}

func (m *Machine) traceUse(use string) {
	if m.Trace != nil {
		m.Trace(use)
	}
}

// reportAtLevel makes evidence for a level.
func (m *Machine) reportAtLevel(level uint32, data [64]byte) ([]byte, error) {
	m.traceUse("report")
	if level < m.Level {
		return nil, syscall.EINVAL
	}
	if m.Processor != nil {
		m.VMPL = level
	}
	return m.Report(data)
}

// Report makes evidence with this report data.
func (m *Machine) Report(data [64]byte) ([]byte, error) {
	if m.Quote != nil {
		return m.Quote(data)
	}
	return m.Processor.Report(data)
}

// Ioctl is the guest's device. It makes reports, and keys that depend on the request.
func (m *Machine) Ioctl(command uintptr, req any) (uintptr, error) {
	r := req.(*linuxabi.SnpUserGuestRequest)
	switch command {
	case linuxabi.IocSnpGetReport:
		request := r.ReqData.(*linuxabi.SnpReportReqABI)
		report, err := m.reportAtLevel(request.Vmpl, request.ReportData)
		copy(r.RespData.(*linuxabi.SnpReportRespABI).Data[:], report)
		return 0, err
	case linuxabi.IocSnpGetDerivedKey:
		m.traceUse("key")
		request := r.ReqData.(*linuxabi.SnpDerivedKeyReqABI)
		if request.Vmpl < m.Level {
			return 0, syscall.EINVAL
		}
		key := r.RespData.(*linuxabi.SnpDerivedKeyRespABI).Data[:0]
		key = binary.BigEndian.AppendUint64(append(key, 1), request.GuestFieldSelect)
		copy(binary.BigEndian.AppendUint64(key, request.TCBVersion)[17:32], m.Measurement[:])
		return 0, nil
	}
	return 0, errors.New("the device does not know this command")
}

// Close leaves the machine usable, because it is shared.
func (m *Machine) Close() error {
	m.traceUse("close")
	return nil
}

// The methods below are the kernel's files (configfs-tsm): one folder for each request. Writing
// inblob there makes outblob.

// MkdirTemp begins a request.
func (m *Machine) MkdirTemp(dir, _ string) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.inputs == nil {
		m.inputs, m.levels, m.writes = map[string][]byte{}, map[string]uint32{}, map[string]int{}
	}
	name := path.Join(dir, "entry"+strconv.Itoa(len(m.writes)))
	m.writes[name] = 0
	return name, nil
}

// WriteFile takes the report data, and the level of the report.
func (m *Machine) WriteFile(name string, content []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	entry := path.Dir(name)
	switch {
	case path.Base(name) == "inblob" && len(content) == 64:
		m.inputs[entry] = content
	case path.Base(name) == "privlevel" && m.Provider == "":
		level, err := strconv.ParseUint(string(content), 10, 32)
		if err != nil || uint32(level) < m.Level {
			return syscall.EINVAL
		}
		m.levels[entry] = uint32(level)
	default:
		return fs.ErrInvalid
	}
	m.writes[entry]++
	return nil
}

// ReadFile returns the result.
func (m *Machine) ReadFile(name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	entry, file := path.Dir(name), path.Base(name)
	if m.Provider != "" && (file == "privlevel_floor" || file == "auxblob") { // only on SEV-SNP
		return nil, fs.ErrNotExist
	}
	if m.Busy > 0 && (file == "outblob" || file == "auxblob") {
		m.Busy--
		return nil, syscall.EBUSY
	}
	switch file {
	case "generation":
		return []byte(strconv.Itoa(m.writes[entry]) + "\n"), nil
	case "provider":
		if m.Provider != "" {
			return []byte(m.Provider + "\n"), nil
		}
		return []byte("sev_guest\n"), nil
	case "outblob":
		return m.reportAtLevel(m.levels[entry], [64]byte(m.inputs[entry]))
	case "auxblob":
		return m.Table, nil
	case "privlevel_floor":
		return []byte(strconv.Itoa(int(m.Level)) + "\n"), nil
	}
	return nil, fs.ErrNotExist
}

// RemoveAll ends a request.
func (m *Machine) RemoveAll(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !strings.Contains(name, "entry") {
		return fs.ErrInvalid
	}
	delete(m.inputs, name)
	return nil
}

// ReadDir returns nothing, because no code needs it.
func (m *Machine) ReadDir(string) ([]os.DirEntry, error) { return nil, fs.ErrInvalid }
