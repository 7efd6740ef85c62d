package image

import (
	"bytes"
	"fmt"
	"strings"
)

// Kinds of files in a cpio archive.
const (
	modeFolder  = 0o040000
	modeRegular = 0o100000
	modeDevice  = 0o020000
)

// archive is a cpio archive in the format "newc", without times or owners.
type archive struct {
	bytes.Buffer
	entries int
}

// encodeInitrd returns the machine's only file system. It is not compressed: the output of a
// compressor may change with its version, and with it the measurement.
func encodeInitrd(in *Inputs) []byte {
	var a archive
	for name := range strings.FieldsSeq("dev etc etc/ssl etc/ssl/certs modules node proc run sys tmp") {
		a.add(name, modeFolder|0o755, nil)
	}
	// Go's runtime opens it when the kernel has no console.
	a.addEntry("dev/null", modeDevice|0o666, 1, 3, nil)
	a.add("etc/ssl/certs/ca-certificates.crt", modeRegular|0o644, in.Roots)
	for _, d := range in.Drivers {
		a.add("modules/"+d.Name+driverSuffix, modeRegular|0o600, d.Code)
	}
	a.add("init", modeRegular|0o755, in.Program)
	a.add("TRAILER!!!", 0, nil)
	return a.Bytes()
}

func (a *archive) add(name string, mode int, content []byte) {
	a.addEntry(name, mode, 0, 0, content)
}

func (a *archive) addEntry(name string, mode, major, minor int, content []byte) {
	a.entries++
	a.Grow(len(content) + 1024)
	a.WriteString("070701")
	// inode, mode, user, group, links, time, size, the file's device, the device that it is, the
	// length of the name, checksum
	for _, v := range []int{a.entries, mode, 0, 0, 1, 0, len(content), 0, 0, major, minor,
		len(name) + 1, 0} {
		fmt.Fprintf(a, "%08x", v)
	}
	for _, part := range [][]byte{[]byte(name + "\x00"), content} {
		a.Write(part)
		a.Write(make([]byte, roundUp(a.Len(), 4)-a.Len()))
	}
}
