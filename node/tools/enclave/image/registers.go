package image

import (
	"crypto"
	_ "crypto/sha512" // for crypto.SHA384
)

// Events that firmware measures at every start (TCG PC Client Platform Firmware Profile).
const (
	eventCalling   = "Calling EFI Application from Boot Option"
	eventSeparator = "\x00\x00\x00\x00"
	eventExiting   = "Exit Boot Services Invocation"
	eventExited    = "Exit Boot Services Returned with Success"
)

// diskBoot is a start from the boot disk, at the first attempt and without Secure Boot.
type diskBoot struct {
	payload
	unified, linux *executable
}

// pcrs predicts the SHA-256 bank of a TPM. The firmware writes the drivers of cards to PCR 2, and
// there must be none. It writes the programs that it starts to PCR 4. The kernel writes PCR 9.
func (b diskBoot) pcrs() (pcr2, pcr4, pcr9 []byte) {
	const hash = crypto.SHA256
	separator := digest(hash, []byte(eventSeparator))
	return extend(hash, separator),
		extend(hash, digest(hash, []byte(eventCalling)), separator,
			b.unified.authenticode(hash), b.linux.authenticode(hash)),
		b.kernelRegister(hash)
}

// rtmrs predicts TDX, where the events of PCR 2 to 6 go to RTMR1, and those of 8 to 15 to RTMR2.
func (b diskBoot) rtmrs() (rtmr1, rtmr2 []byte) {
	const hash = crypto.SHA384
	table := partitionTable()
	partitions := partitionsDigest(primaryHeader(table), table[:partitionEntryBytes])
	return firmwareRTMR(partitions, b.unified.authenticode(hash), b.linux.authenticode(hash)),
		b.kernelRegister(hash)
}

// partitionsDigest returns the digest of UEFI_GPT_DATA, for the entries that are in use.
func partitionsDigest(header, entries []byte) []byte {
	count := le.AppendUint64(nil, uint64(len(entries)/partitionEntryBytes))
	return digest(crypto.SHA384, header, count, entries)
}

// firmwareRTMR returns RTMR1 for the digests of a disk's partitions and of two programs.
func firmwareRTMR(partitions, first, second []byte) []byte {
	text := func(s string) []byte { return digest(crypto.SHA384, []byte(s)) }
	return extend(crypto.SHA384, text(eventCalling), text(eventSeparator), partitions,
		first, second, text(eventExiting), text(eventExited))
}

// kernelRegister returns what Linux measures: its command line in UTF-16, and the initramfs.
func (p payload) kernelRegister(hash crypto.Hash) []byte {
	var wide []byte
	for _, c := range []byte(p.commandLine + "\x00") {
		wide = append(wide, c, 0)
	}
	return extend(hash, digest(hash, wide), digest(hash, p.initrd))
}

// extend returns a register that began with zeros, after events with these digests.
func extend(hash crypto.Hash, events ...[]byte) []byte {
	register := make([]byte, hash.Size())
	for _, e := range events {
		register = digest(hash, register, e)
	}
	return register
}

func digest(hash crypto.Hash, pieces ...[]byte) []byte {
	h := hash.New()
	for _, p := range pieces {
		h.Write(p)
	}
	return h.Sum(nil)
}
