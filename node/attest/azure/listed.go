// listed.go has the values that members list for Azure's machines.

package azure

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/firmware"
	"concordat/node/attest"
)

// hostDataLabel separates host data from the digests of security policies, which share its table.
const hostDataLabel = "concordat/azure-snp-vtpm/v1\x00"

// HostData returns what members list for an image, in lower-case hex. The arguments are registers
// of the SHA-256 bank: the firmware's drivers, the boot programs, and what the kernel was handed.
func HostData(pcr2, pcr4, pcr9 [32]byte) string {
	sum := sha256.Sum256(slices.Concat([]byte(hostDataLabel), pcr2[:], pcr4[:], pcr9[:]))
	return hex.EncodeToString(sum[:])
}

// EmptyPCR2 returns PCR 2 of a machine whose firmware loaded no driver: it has only the separator.
func EmptyPCR2() [32]byte {
	separator := sha256.Sum256(make([]byte, 4))
	return sha256.Sum256(append(make([]byte, sha256.Size), separator[:]...))
}

// didPrefix precedes the digest of an ID key. No endorsement of a utility VM can have such an
// issuer, because those must resolve as did:x509.
const didPrefix = "did:snp:idkey:"

// MicrosoftDID names the ID key with which Microsoft signs the launch of Azure's paravisor.
const MicrosoftDID = didPrefix + firmware.AzureIDKey

// MinVersion is the lowest version of the paravisor that is accepted where no table of members
// decides. The version is the lower half of GUEST_SVN.
const MinVersion = 10

// IsParavisor reports whether verified claims are about a paravisor, and not about a utility VM.
func IsParavisor(c *attest.UVMClaims) bool { return strings.HasPrefix(c.DID, didPrefix) }

// CheckParavisor returns an error unless Microsoft's known ID key signed a paravisor of at least
// MinVersion.
func CheckParavisor(c *attest.UVMClaims) error {
	if c.DID != MicrosoftDID {
		return fmt.Errorf("the paravisor has an unknown ID key, %s: its holder can quote any registers", c.DID)
	}
	if svn, err := strconv.ParseUint(c.SVN, 10, 32); err != nil || uint16(svn) < MinVersion {
		return fmt.Errorf("the paravisor's version %s is older than %d: start a new machine",
			c.SVN, MinVersion)
	}
	return nil
}
