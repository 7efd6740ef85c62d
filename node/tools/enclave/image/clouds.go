package image

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"slices"
)

// encodeVHD returns a disk as Azure takes it.
func encodeVHD(disk File) File {
	footer := VHDFooter(int64(disk.Size), [16]byte([]byte("concordat disk 1")))
	return File{VHDFile, disk.Size + len(footer),
		append(slices.Clone(disk.extents), extent{disk.Size, footer})}
}

// VHDFooter returns what follows a disk of that size in a fixed VHD (Microsoft's "Virtual Hard Disk
// Image Format Specification").
func VHDFooter(size int64, id [16]byte) []byte {
	be := binary.BigEndian
	footer := make([]byte, sectorBytes)
	// the features, version 1.0, and no further structure
	copy(footer, "conectix\x00\x00\x00\x02\x00\x01\x00\x00\xff\xff\xff\xff\xff\xff\xff\xff")
	copy(footer[28:], "cncd\x00\x01\x00\x00Wi2k") // the creator
	be.PutUint64(footer[40:], uint64(size))
	be.PutUint64(footer[48:], uint64(size))
	// No geometry has exactly this size. With the largest one, readers go by the size.
	copy(footer[56:], "\xff\xff\x10\xff")
	be.PutUint32(footer[60:], 2) // fixed
	copy(footer[68:], id[:])
	be.PutUint32(footer[64:], ^byteSum(footer))
	return footer
}

// encodeGoogleArchive returns a disk as Google takes it: disk.raw in a tar file of the format
// "oldgnu", in gzip. archive/tar cannot write sparse files. The header has room for four extents,
// which must be whole sectors.
func encodeGoogleArchive(disk File) File {
	header := make([]byte, sectorBytes)
	octal := func(at, width, v int) { copy(header[at:], fmt.Sprintf("%0*o", width-1, v)) }
	stored := 0
	for i, e := range disk.extents {
		octal(386+24*i, 12, e.offset)
		octal(398+24*i, 12, len(e.content))
		stored += len(e.content)
	}
	copy(header, "disk.raw")
	octal(100, 8, 0o644)
	octal(108, 8, 0) // user
	octal(116, 8, 0) // group
	octal(124, 12, stored)
	octal(136, 12, 0)               // time
	copy(header[148:], "        S") // the checksum as it is summed; a sparse file
	copy(header[257:], "ustar  ")
	octal(483, 12, disk.Size)
	copy(header[148:], fmt.Sprintf("%06o\x00", byteSum(header)))

	out := bytes.NewBuffer(make([]byte, 0, stored+stored/1024+4096))
	// The level is valid, and a buffer takes every write.
	z, _ := gzip.NewWriterLevel(out, gzip.NoCompression)
	z.Write(header)
	for _, e := range disk.extents {
		z.Write(e.content)
	}
	z.Write(make([]byte, 2*sectorBytes))
	z.Close()
	return newFile(GoogleFile, out.Bytes())
}

func byteSum(b []byte) (sum uint32) {
	for _, c := range b {
		sum += uint32(c)
	}
	return sum
}
