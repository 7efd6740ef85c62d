// Package firmware recognises reports of SEV-SNP whose measurement covers only a cloud's firmware.
// That firmware starts whatever is on the disk, so every program there has the same measurement.
//
// A report has no field that says so, and these are only signs: their absence proves nothing. Only
// a measurement that was computed from an image is known to cover it.
package firmware

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
)

// cloudMeasurements are those of recorded machines. Each size of machine and each version of the
// firmware has another, so the list is never complete.
var cloudMeasurements = []string{
	// Google
	"14195fde36852b69f2ac17166ebf3223351b1c34814f1103" +
		"39412652819073e061ed7c47e6e00d02a817aeb4992ce20d",
	// Amazon
	"8922ebbdd00ec2c541f36a6e7a82a8773a7accb451ed67bc" +
		"94e740dbe92c93c4e8c9af857f5ceeb5a493df2a570d7bf0",
}

// AzureIDKey is the digest of the key with which Microsoft signs the launch of Azure's paravisor.
// There a quote of the TPM says what runs, and the report alone does not.
const AzureIDKey = "942fd93ebde6ea7a96efadeafc60f1c6b3d10e703b1dafd7" +
	"555b92f7f3d32d0e006767648cba5b102af3d65756af4177"

// The layout of a report (SEV-SNP Firmware ABI, ATTESTATION_REPORT).
const (
	reportSize    = 1184
	signerAt      = 0x48
	dataAt        = 0x50
	measurementAt = 0x90
	idKeyAt       = 0xe0
	digestSize    = 48

	signerMask = 7 << 2
	signerVLEK = 1 << 2
)

// Platform is what tools call the platform of a node with such a report.
const Platform = "firmware-only SEV-SNP"

// Mark returns the second half of the report data of a node that knows that it is not measured.
func Mark() [32]byte { return sha256.Sum256([]byte("concordat/firmware-only/v1")) }

// IsCloudMeasurement reports whether a measurement in lower-case hex is known to be only firmware.
func IsCloudMeasurement(measurement string) bool {
	return slices.Contains(cloudMeasurements, measurement)
}

// IsAllThatIsMeasured reports whether a report has a sign that it covers only firmware: the node's
// mark, a known measurement, Azure's ID key, or a signature by a cloud's key. It verifies nothing.
func IsAllThatIsMeasured(report []byte) bool {
	if len(report) != reportSize {
		return false
	}
	digestAt := func(at int) string { return hex.EncodeToString(report[at:][:digestSize]) }
	return report[signerAt]&signerMask == signerVLEK ||
		HasSign([64]byte(report[dataAt:]), digestAt(measurementAt), digestAt(idKeyAt))
}

// HasSign does the same for the fields of a report that a token repeats, with digests in lower-case
// hex.
func HasSign(data [64]byte, measurement, idKey string) bool {
	return [32]byte(data[32:]) == Mark() || IsCloudMeasurement(measurement) || idKey == AzureIDKey
}
