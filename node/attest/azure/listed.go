// listed.go has the values that members list for Azure's machines.

package azure

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"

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
const MicrosoftDID = didPrefix + "942fd93ebde6ea7a96efadeafc60f1c6b3d10e703b1dafd7" +
	"555b92f7f3d32d0e006767648cba5b102af3d65756af4177"

// MinVersion is the lowest version of the paravisor that is accepted where no table of members
// decides. The version is the lower half of GUEST_SVN.
const MinVersion = 10

// KnownParavisors returns the families of Microsoft's paravisor in recorded evidence, each with its
// GUEST_SVN, as arguments of add_snp_uvm_endorsement.
func KnownParavisors() []attest.UVMClaims {
	return []attest.UVMClaims{
		{DID: MicrosoftDID, Feed: "01232000000000000000000000000000", SVN: "65547"},
		{DID: MicrosoftDID, Feed: "02212000000000000000000000000000", SVN: "10"},
	}
}

// IsMicrosoftParavisor reports whether Microsoft's known ID key signed a paravisor of at least
// MinVersion. Anybody with an SEV-SNP server can sign a paravisor that quotes any registers.
func IsMicrosoftParavisor(c *attest.UVMClaims) bool {
	svn, err := strconv.ParseUint(c.SVN, 10, 32)
	return err == nil && c.DID == MicrosoftDID && uint16(svn) >= MinVersion
}
