package dcap

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// A dump of sgx_ql_qve_collateral_t (sgx_ql_lib_common.h): version, kind of quote, then a pointer
// and a length for each item, then the items. The pointers belong to the process that wrote it, and
// mean nothing here. Text ends with a zero.
const dumpHeader = 8 + 7*16

// dumpVersions are 3.0, 3.1 and 4.0; the minor number is in the upper half.
var dumpVersions = []uint32{3, 1<<16 | 3, 4}

// dumpItems returns the items in the order of the dump.
func (s *Collateral) dumpItems() []*[]byte {
	return []*[]byte{
		&s.PCKCRLChain, &s.RootCRL, &s.PCKCRL, &s.TCBInfoChain, &s.TCBInfo,
		&s.QEIdentityChain, &s.QEIdentity,
	}
}

func parseDump(b []byte) (*Collateral, error) {
	tee := TEE(binary.LittleEndian.Uint32(b[4:]))
	if len(b) < dumpHeader || !slices.Contains(dumpVersions, binary.LittleEndian.Uint32(b)) ||
		tee != SGX && tee != TDX {
		return nil, fmt.Errorf("%w: neither Open Enclave's endorsements nor a dump of Intel's library", ErrCollateral)
	}
	s, rest := &Collateral{}, b[dumpHeader:]
	for i, item := range s.dumpItems() {
		n := binary.LittleEndian.Uint64(b[8+16*i+8:])
		if n > uint64(len(rest)) {
			return nil, fmt.Errorf("%w: it ends within an item", ErrCollateral)
		}
		*item, rest = trimNUL(rest[:n:n]), rest[n:]
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%w: %d unknown bytes follow it", ErrCollateral, len(rest))
	}
	return s, nil
}

func (s *Collateral) marshalDump(tee TEE) []byte {
	out := binary.LittleEndian.AppendUint32(nil, dumpVersions[len(dumpVersions)-1])
	out = binary.LittleEndian.AppendUint32(out, uint32(tee))
	var data []byte
	for _, item := range s.dumpItems() {
		out = binary.LittleEndian.AppendUint64(out, 0)
		b := appendNUL(*item)
		out = binary.LittleEndian.AppendUint64(out, uint64(len(b)))
		data = append(data, b...)
	}
	return append(out, data...)
}
