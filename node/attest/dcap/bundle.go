package dcap

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Open Enclave's endorsements: version, kind, length of the rest, number of items, their
// offsets, the items. Text ends with a zero.
const (
	bundleVersion = 1
	bundleSGX     = 2 // kind of enclave
	bundleHeader  = 4 * 4
)

// The itemCount.
const (
	itemVersion = iota
	itemTCBInfo
	itemTCBInfoChain
	itemPCKCRL
	itemRootCRL
	itemPCKCRLChain
	itemQEIdentity
	itemQEIdentityChain
	itemCreated // when the host wrote this; it is not signed and never read
	itemCount
)

const createdLen = len("2006-01-02T15:04:05Z")

func parseBundle(b []byte) (*Collateral, error) {
	const start = bundleHeader + 4*itemCount
	word := func(i int) uint64 { return uint64(binary.LittleEndian.Uint32(b[4*i:])) }
	if len(b) < start || word(1) != bundleSGX ||
		word(2) != uint64(len(b)-bundleHeader) || word(3) != itemCount {
		return nil, fmt.Errorf("%w: not Open Enclave's endorsements for SGX", ErrCollateral)
	}
	var item [itemCount][]byte
	data, from := b[start:], uint64(0)
	for i := range item {
		to := uint64(len(data))
		if i+1 < itemCount {
			to = word(4 + i + 1)
		}
		if word(4+i) != from || to < from || to > uint64(len(data)) {
			return nil, fmt.Errorf("%w: the items do not follow one another", ErrCollateral)
		}
		item[i], from = data[from:to], to
	}
	if !bytes.Equal(item[itemVersion], []byte{bundleVersion, 0, 0, 0}) ||
		len(trimNUL(item[itemCreated])) != createdLen {
		return nil, fmt.Errorf("%w: an unknown version of Open Enclave's endorsements",
			ErrCollateral)
	}
	return &Collateral{
		TCBInfo:         trimNUL(item[itemTCBInfo]),
		TCBInfoChain:    trimNUL(item[itemTCBInfoChain]),
		QEIdentity:      trimNUL(item[itemQEIdentity]),
		QEIdentityChain: trimNUL(item[itemQEIdentityChain]),
		PCKCRL:          trimNUL(item[itemPCKCRL]),
		PCKCRLChain:     trimNUL(item[itemPCKCRLChain]),
		RootCRL:         trimNUL(item[itemRootCRL]),
	}, nil
}

// marshalBundle encodes the set. The time of creation stays zero, since only the documents' times
// count.
func (s *Collateral) marshalBundle() []byte {
	item := [itemCount][]byte{
		itemVersion: {bundleVersion, 0, 0, 0},
		itemTCBInfo: appendNUL(s.TCBInfo), itemTCBInfoChain: appendNUL(s.TCBInfoChain),
		itemPCKCRL: appendNUL(s.PCKCRL), itemRootCRL: appendNUL(s.RootCRL),
		itemPCKCRLChain: appendNUL(s.PCKCRLChain),
		itemQEIdentity:  appendNUL(s.QEIdentity), itemQEIdentityChain: appendNUL(s.QEIdentityChain),
		itemCreated: appendNUL([]byte("0001-01-01T00:00:00Z")),
	}
	data := bytes.Join(item[:], nil)
	out := make([]byte, 0, bundleHeader+4*itemCount+len(data))
	for _, n := range []int{bundleVersion, bundleSGX, 4*itemCount + len(data), itemCount} {
		out = binary.LittleEndian.AppendUint32(out, uint32(n))
	}
	offset := 0
	for _, i := range item {
		out = binary.LittleEndian.AppendUint32(out, uint32(offset))
		offset += len(i)
	}
	return append(out, data...)
}

// trimNUL returns an item without the zero of a C string; appendNUL adds that. DER has none: its
// last byte may be a zero of its own.
func trimNUL(b []byte) []byte {
	if isDER(b) {
		return b
	}
	return bytes.TrimSuffix(b, []byte{0})
}

func appendNUL(b []byte) []byte {
	if isDER(b) {
		return b
	}
	return append(b[:len(b):len(b)], 0)
}

// isDER tells a DER sequence of 128 bytes or more from text.
func isDER(b []byte) bool { return len(b) > 1 && b[0] == 0x30 && b[1]&0x80 != 0 }
