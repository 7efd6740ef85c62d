// collateral.go holds what is needed beside a quote to verify it: Intel's statements about the
// platform and the quoting enclave, and the lists of revoked certificates. Each piece is signed, so
// it may come from anywhere: with the evidence, or from a cache.

package dcap

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// MaxCollateral bounds a set in one file, in bytes.
const MaxCollateral = 1 << 20

// ErrCollateral means that the bytes are not a set of collateral.
var ErrCollateral = errors.New("malformed collateral")

// Collateral is the collateral for quotes of one kind of processor. Documents are in the form that
// Intel's service (PCS) or a cache of it (PCCS) sends, chains in PEM with the leaf first, and lists
// of revoked certificates in DER, PEM or hexadecimal digits of DER.
type Collateral struct {
	TCBInfo         []byte // GET /tcb?fmspc=...
	TCBInfoChain    []byte // header TCB-Info-Issuer-Chain
	QEIdentity      []byte // GET /qe/identity
	QEIdentityChain []byte // header SGX-Enclave-Identity-Issuer-Chain
	PCKCRL          []byte // GET /pckcrl?ca=...
	PCKCRLChain     []byte // header SGX-PCK-CRL-Issuer-Chain; may be empty
	RootCRL         []byte // GET /rootcacrl
}

// ParseCollateral reads a set as Open Enclave's endorsements or as a dump of Intel's
// sgx_ql_qve_collateral_t. The result refers to b.
func ParseCollateral(b []byte) (*Collateral, error) {
	if len(b) > MaxCollateral {
		return nil, fmt.Errorf("%w: %d bytes, at most %d", ErrCollateral, len(b), MaxCollateral)
	}
	if len(b) < 8 {
		return nil, fmt.Errorf("%w: %d bytes", ErrCollateral, len(b))
	}
	if binary.LittleEndian.Uint32(b) == bundleVersion {
		return parseBundle(b)
	}
	return parseDump(b)
}

// Marshal encodes the set in the usual form for a kind of quote: Open Enclave's endorsements for
// SGX, Intel's dump for TDX.
func (s *Collateral) Marshal(tee TEE) []byte {
	if tee == SGX {
		return s.marshalBundle()
	}
	return s.marshalDump(tee)
}
