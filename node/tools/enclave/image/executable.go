package image

import (
	"bytes"
	"cmp"
	"crypto"
	"errors"
	"slices"
)

// Places in a PE32+ file (Microsoft's "PE Format"), from the start of its optional header.
const (
	atSignature     = -24
	atMachine       = -20
	atSectionCount  = -18
	atSymbols       = -12 // their offset and number
	atOptionalSize  = -4
	atFileAlignment = 36
	atImageSize     = 56
	atHeadersSize   = 60
	atChecksum      = 64
	atDirectories   = 108 // their number
	atCertificates  = 144 // their offset and size
	minOptionalSize = 152

	sectionEntryBytes = 40
	maxSections       = 96
	machineAMD64      = 0x8664
	magicPE32Plus     = 0x20b
	readOnlyData      = 0x40000040
)

// executable is a program for UEFI on x86-64, whose headers and sections lie inside its file.
type executable struct {
	file     []byte
	optional int    // offset of the optional header
	tableEnd int    // offset of the end of the table of sections
	sections []span // those with content, in the order of the file
}

type span struct{ start, end int }

var errExecutable = errors.New("is not a program for UEFI on x86-64, or is damaged")

func (e *executable) uint16At(place int) int { return int(le.Uint16(e.file[e.optional+place:])) }
func (e *executable) uint32At(place int) int { return int(le.Uint32(e.file[e.optional+place:])) }

// parseExecutable parses the headers of a program. An error lacks its subject.
func parseExecutable(file []byte) (*executable, error) {
	const atHeaderOffset = 0x3c
	if len(file) < atHeaderOffset+4 || string(file[:2]) != "MZ" {
		return nil, errExecutable
	}
	e := &executable{file: file, optional: int(le.Uint32(file[atHeaderOffset:])) - atSignature}
	if e.optional+minOptionalSize > len(file) ||
		!bytes.HasPrefix(file[e.optional+atSignature:], []byte("PE\x00\x00")) ||
		e.uint16At(atMachine) != machineAMD64 || e.uint16At(0) != magicPE32Plus ||
		e.uint16At(atOptionalSize) < minOptionalSize || e.uint32At(atDirectories) < 5 ||
		e.uint16At(atSectionCount) > maxSections {
		return nil, errExecutable
	}
	table := e.optional + e.uint16At(atOptionalSize)
	e.tableEnd = table + sectionEntryBytes*e.uint16At(atSectionCount)
	end := e.uint32At(atHeadersSize)
	if e.tableEnd > end || end > len(file) {
		return nil, errExecutable
	}
	for entry := range slices.Chunk(file[table:e.tableEnd], sectionEntryBytes) {
		if size, start := int(le.Uint32(entry[16:])), int(le.Uint32(entry[20:])); size > 0 {
			e.sections = append(e.sections, span{start, start + size})
		}
	}
	slices.SortFunc(e.sections, func(a, b span) int { return cmp.Compare(a.start, b.start) })
	for _, s := range e.sections {
		if s.start < end {
			return nil, errExecutable
		}
		end = s.end
	}
	if len(e.sections) == 0 || end+e.uint32At(atCertificates+4) > len(file) {
		return nil, errExecutable
	}
	return e, nil
}

// authenticode returns the digest by which firmware knows a program: that of all but its checksum
// and its signatures.
func (e *executable) authenticode(hash crypto.Hash) []byte {
	checksum, certificates := e.optional+atChecksum, e.optional+atCertificates
	hashed := e.uint32At(atHeadersSize)
	pieces := [][]byte{
		e.file[:checksum], e.file[checksum+4 : certificates], e.file[certificates+8 : hashed],
	}
	for _, s := range e.sections {
		pieces, hashed = append(pieces, e.file[s.start:s.end]), hashed+s.end-s.start
	}
	return digest(hash, append(pieces, e.file[hashed:len(e.file)-e.uint32At(atCertificates+4)])...)
}

// stubMark is in the stubs whose events diskBoot predicts. Later ones also extend RTMR2.
const stubMark = "LoaderInfo: systemd-stub 252"

// unify appends a payload to systemd's stub as sections, which makes a unified kernel image. An
// error lacks its subject.
func unify(stub []byte, p payload) (*executable, error) {
	e, err := parseExecutable(stub)
	if err != nil {
		return nil, err
	}
	sections := []struct {
		name    string
		content []byte
	}{{".initrd", p.initrd}, {".cmdline", []byte(p.commandLine)}, {".linux", p.kernel}}
	alignment, address := e.uint32At(atFileAlignment), e.uint32At(atImageSize)
	switch {
	case !bytes.Contains(stub, []byte(stubMark)):
		return nil, errors.New("is not that of systemd 252, and others measure in other ways")
	case alignment == 0 || alignment > pageBytes || address > maxInputBytes:
		return nil, errExecutable
	case e.tableEnd+sectionEntryBytes*len(sections) > e.uint32At(atHeadersSize):
		return nil, errors.New("has no room for further sections")
	}
	// Symbols after the last section would become a gap, which programs hash in different ways.
	out := slices.Grow(slices.Clone(stub[:e.sections[len(e.sections)-1].end]),
		len(p.initrd)+len(p.commandLine)+len(p.kernel)+len(sections)*alignment)
	for i, s := range sections {
		address = roundUp(address, pageBytes)
		size := roundUp(len(s.content), alignment)
		entry := out[e.tableEnd+i*sectionEntryBytes:][:sectionEntryBytes]
		clear(entry)
		copy(entry, s.name)
		for j, v := range []int{len(s.content), address, size, len(out)} {
			le.PutUint32(entry[8+4*j:], uint32(v))
		}
		le.PutUint32(entry[36:], readOnlyData)
		out = append(append(out, s.content...), make([]byte, size-len(s.content))...)
		address += size
	}
	le.PutUint16(out[e.optional+atSectionCount:], uint16(e.uint16At(atSectionCount)+len(sections)))
	le.PutUint32(out[e.optional+atImageSize:], uint32(roundUp(address, pageBytes)))
	le.PutUint32(out[e.optional+atChecksum:], 0)
	le.PutUint64(out[e.optional+atSymbols:], 0)
	le.PutUint64(out[e.optional+atCertificates:], 0)
	return parseExecutable(out)
}
