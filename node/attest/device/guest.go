// guest.go uses the security processor from within an SEV-SNP machine, through Linux's device for
// it (/dev/sev-guest). The kernel's files in tsm.go also give reports, and are preferred where both
// exist. Keys are only available here.

package device

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/google/go-sev-guest/abi"
	"github.com/google/go-sev-guest/client/linuxabi"
)

// Path is Linux's path of the device.
const Path = "/dev/sev-guest"

// Processor is the security processor; OpenProcessor opens the real one.
type Processor interface {
	// Ioctl carries out a *linuxabi.SnpUserGuestRequest and writes the response into it.
	Ioctl(command uintptr, req any) (uintptr, error)
	Close() error
}

// ErrSystem is the error of OpenProcessor on other systems than Linux.
var ErrSystem = errors.New("the security processor can only be used on Linux")

// RequestReport requests a report with this report data, for a guest at this level (VMPL).
func RequestReport(d Processor, level uint32, data [64]byte) ([]byte, error) {
	resp := &linuxabi.SnpReportRespABI{}
	if err := guestRequest(d, linuxabi.IocSnpGetReport,
		&linuxabi.SnpReportReqABI{ReportData: data, Vmpl: level}, resp); err != nil {
		return nil, fmt.Errorf("a report from %s: %w", Path, err)
	}
	return resp.Data[:abi.ReportSize], nil
}

// Inputs of a derived key beside the chip's own secret (SEV-SNP Firmware ABI, MSG_KEY_REQ,
// GUEST_FIELD_SELECT).
const (
	selectPolicy      = 1 << 0
	selectMeasurement = 1 << 3
	selectTCB         = 1 << 5
)

// Keys derives keys that depend on the chip, its firmware, the guest's policy and its measurement.
// It implements attest.SealingKeys.
//
// The processor cannot mix HOST_DATA in. On Azure's container instances, the measured machine runs
// whatever a policy in the host data allows, so any other container there gets the same keys. Do
// not use them there.
type Keys struct {
	// Open opens the device, for each key anew, so that the process keeps no descriptor of it.
	Open  func() (Processor, error)
	TCB   uint64 // current version: not newer than the committed one
	Level uint32 // the guest's own (VMPL): the processor makes no key for a more privileged one
}

// NewestKey implements attest.SealingKeys. The key depends on the versions of the current firmware.
// So an older firmware that an attacker restores cannot derive it.
func (k *Keys) NewestKey() (key, info []byte, err error) {
	info = binary.BigEndian.AppendUint64(nil, k.TCB)
	key, err = k.RederiveKey(info)
	return key, info, err
}

// RederiveKey implements attest.SealingKeys.
func (k *Keys) RederiveKey(info []byte) ([]byte, error) {
	if len(info) != 8 {
		return nil, errors.New("it was sealed on another platform")
	}
	req := &linuxabi.SnpDerivedKeyReqABI{
		GuestFieldSelect: selectPolicy | selectMeasurement | selectTCB, Vmpl: k.Level,
		TCBVersion: binary.BigEndian.Uint64(info),
	}
	d, err := k.Open()
	if err != nil {
		return nil, fmt.Errorf("a key from %s: %w", Path, err)
	}
	defer d.Close()
	resp := &linuxabi.SnpDerivedKeyRespABI{}
	if err := guestRequest(d, linuxabi.IocSnpGetDerivedKey, req, resp); err != nil {
		return nil, fmt.Errorf("a key from %s: %w", Path, err)
	}
	return resp.Data[:], nil
}

func guestRequest(d Processor, command uintptr, req, resp linuxabi.BinaryConvertible) error {
	r := &linuxabi.SnpUserGuestRequest{ReqData: req, RespData: resp}
	_, err := d.Ioctl(command, r)
	if r.FwErr != 0 {
		return fmt.Errorf("the firmware refuses with %#x", r.FwErr)
	}
	return err
}
