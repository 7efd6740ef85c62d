package image

import (
	"hash/crc32"
	"slices"
)

// The boot disk. Its size and identifiers are fixed, because firmware measures the table of
// partitions. Google takes only whole GiB.
const (
	sectorBytes = 512
	diskBytes   = 1 << 30
	lastSector  = diskBytes/sectorBytes - 1

	partitionEntryBytes = 128
	tableSectors        = 32
	volumeStart         = 2048 // a sector
	volumeSectors       = lastSector + 1 - 2*volumeStart
)

// guid is an identifier in the byte order of UEFI.
type guid [16]byte

func newGUID(a uint32, b, c, d uint16, e uint64) (g guid) {
	le.PutUint64(g[8:], uint64(d)<<48|e)
	slices.Reverse(g[8:])
	le.PutUint32(g[:], a)
	le.PutUint16(g[4:], b)
	le.PutUint16(g[6:], c)
	return g
}

var systemPartition = newGUID(0xc12a7328, 0xf81f, 0x11d2, 0xba4b, 0x00a0c93ec93b)

// encodeDisk returns a disk with one EFI system partition, which holds only the program. It has
// three extents.
func encodeDisk(program []byte) File {
	table := partitionTable()
	front := make([]byte, 2*sectorBytes, 2*sectorBytes+len(table))
	copy(front[446:], []byte{0, 0, 2, 0, 0xee, 0xff, 0xff, 0xff, 1}) // a protective MBR
	le.PutUint32(front[458:], lastSector)
	copy(front[510:], bootSignature)
	copy(front[sectorBytes:], primaryHeader(table))

	const backupTable = lastSector - tableSectors
	back := slices.Concat(table, make([]byte, sectorBytes))
	copy(back[len(table):], partitionHeader(table, lastSector, 1, backupTable))
	return File{DiskFile, diskBytes, []extent{
		{0, append(front, table...)},
		{volumeStart * sectorBytes, encodeVolume(program)},
		{backupTable * sectorBytes, back},
	}}
}

const bootSignature = "\x55\xaa"

func partitionTable() []byte {
	table := make([]byte, tableSectors*sectorBytes)
	copy(table, systemPartition[:])
	copy(table[16:], "concordat boot 1")
	le.PutUint64(table[32:], volumeStart)
	le.PutUint64(table[40:], volumeStart+volumeSectors-1)
	return table
}

func primaryHeader(table []byte) []byte { return partitionHeader(table, 1, lastSector, 2) }

// partitionHeader returns a GPT header for its own sector, that of its twin, and that of its table.
func partitionHeader(table []byte, own, twin, tableStart uint64) []byte {
	h := make([]byte, 92)
	copy(h, "EFI PART\x00\x00\x01\x00")
	le.PutUint32(h[12:], uint32(len(h)))
	for i, v := range []uint64{own, twin, 2 + tableSectors, lastSector - tableSectors - 1} {
		le.PutUint64(h[24+8*i:], v)
	}
	copy(h[56:], "concordat disk 1")
	le.PutUint64(h[72:], tableStart)
	le.PutUint32(h[80:], uint32(len(table)/partitionEntryBytes))
	le.PutUint32(h[84:], partitionEntryBytes)
	le.PutUint32(h[88:], crc32.ChecksumIEEE(table))
	le.PutUint32(h[16:], crc32.ChecksumIEEE(h))
	return h
}

// The FAT32 file system of the partition (Microsoft's "FAT Specification").
const (
	clusterSectors  = 8
	clusterBytes    = clusterSectors * sectorBytes
	reservedSectors = 32
	fatSectors      = 2048 // four bytes for each cluster
	backupSector    = 6
	endOfChain      = 0x0fffffff

	rootCluster, efiCluster, bootCluster, programCluster = 2, 3, 4, 5
)

// encodeVolume returns the used part of a file system with the one file EFI/BOOT/BOOTX64.EFI.
func encodeVolume(program []byte) []byte {
	offset := func(cluster int) int {
		return (reservedSectors+2*fatSectors)*sectorBytes + (cluster-rootCluster)*clusterBytes
	}
	end := programCluster + roundUp(len(program), clusterBytes)/clusterBytes
	v := make([]byte, offset(end))
	copy(v, bootSectors())
	copy(v[backupSector*sectorBytes:], bootSectors())

	fat := v[reservedSectors*sectorBytes:][:fatSectors*sectorBytes]
	for n := range end {
		next := uint32(n + 1)
		if n < programCluster || n == end-1 {
			next = endOfChain
		}
		le.PutUint32(fat[4*n:], next)
	}
	fat[0] = 0xf8 // a fixed disk
	copy(v[(reservedSectors+fatSectors)*sectorBytes:], fat)

	const folder, file = 0x10, 0x20
	copy(v[offset(rootCluster):], folderEntry("EFI", folder, efiCluster, 0))
	copy(v[offset(efiCluster):], slices.Concat(folderEntry(".", folder, efiCluster, 0),
		folderEntry("..", folder, 0, 0), folderEntry("BOOT", folder, bootCluster, 0)))
	copy(v[offset(bootCluster):], slices.Concat(folderEntry(".", folder, bootCluster, 0),
		folderEntry("..", folder, efiCluster, 0),
		folderEntry("BOOTX64 EFI", file, programCluster, len(program))))
	copy(v[offset(programCluster):], program)
	return v
}

// bootSectors returns the volume's first sector, and the one about free space.
func bootSectors() []byte {
	b := make([]byte, 2*sectorBytes)
	copy(b, "\xeb\x58\x90CONCORDT")
	le.PutUint16(b[11:], sectorBytes)
	b[13], b[14], b[16], b[21] = clusterSectors, reservedSectors, 2, 0xf8 // two FATs, a fixed disk
	b[24], b[26] = 32, 64                                                 // the geometry
	le.PutUint32(b[28:], volumeStart)
	le.PutUint32(b[32:], volumeSectors)
	le.PutUint32(b[36:], fatSectors)
	b[44], b[48], b[50] = rootCluster, 1, backupSector
	copy(b[64:], "\x80\x00\x29bootNO NAME    FAT32   ")
	copy(b[510:], bootSignature)
	info := b[sectorBytes:]
	copy(info, "RRaA")
	copy(info[484:], "rrAa\xff\xff\xff\xff\xff\xff\xff\xff") // free space is not known
	copy(info[510:], bootSignature)
	return b
}

func folderEntry(name string, attributes, cluster byte, size int) []byte {
	e := make([]byte, 32)
	copy(e, "           ")
	copy(e, name)
	e[11], e[24], e[26] = attributes, 0x21, cluster // written on 1 January 1980
	le.PutUint32(e[28:], uint32(size))
	return e
}
