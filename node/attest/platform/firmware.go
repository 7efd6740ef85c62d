// firmware.go keeps a node from running unawares on an SEV-SNP machine that does not measure it.

package platform

import (
	"fmt"
	"slices"
	"strings"

	"concordat/ledger/base/textfile"
	"concordat/ledger/firmware"
	"concordat/node/attest/snp"
	"concordat/node/host/docref"
)

// firmwareOnlyVendors are the clouds whose SEV-SNP machines measure only their firmware, by the
// names in their SMBIOS tables. A guest on a rented server has its own host's name.
var firmwareOnlyVendors = []string{"Google", "Amazon EC2"}

// Linux's file with the vendor's name, and its bound in bytes.
const (
	vendorFile = "sys/class/dmi/id/sys_vendor"
	maxVendor  = 4 << 10
)

// FirmwareOnlyAdvice says what to do on such a machine.
var FirmwareOnlyAdvice = "the measurement of this SEV-SNP machine covers only the cloud's firmware, so every other program there would pass for this node: choose a place of " +
	docref.Cite("ENCLAVES.md") + ", or accept that with attestation.snp_allow_firmware_only"

// IsFirmwareOnlyCloud reports whether the machine names a cloud that measures only firmware on
// SEV-SNP. The host can name any vendor, so this prevents mistakes and no attack.
func (d *Devices) IsFirmwareOnlyCloud() bool {
	if d.Root == nil {
		return false
	}
	f, err := d.Root.Open(vendorFile)
	if err != nil {
		return false
	}
	defer f.Close()
	vendor, _ := textfile.ReadAllBounded(f, vendorFile, maxVendor) // no name: no cloud
	return slices.Contains(firmwareOnlyVendors, strings.TrimSpace(string(vendor)))
}

// checkFirmwareOnly reports whether the measurement is only firmware. That is an error unless the
// configuration accepts it. A report by a cloud's key is left to the verifier, which refuses it.
func (o *Options) checkFirmwareOnly(raw []byte, r *snp.Report) (bool, error) {
	if !firmware.IsAllThatIsMeasured(raw) && !o.Devices.IsFirmwareOnlyCloud() {
		return false, nil
	}
	if !o.AllowFirmwareOnly && !r.VLEK {
		return true, fmt.Errorf("attestation: %s", FirmwareOnlyAdvice)
	}
	o.Log.Warn("the measurement of this machine covers only the cloud's firmware: its evidence does not show which program runs, and it seals nothing")
	return true, nil
}
