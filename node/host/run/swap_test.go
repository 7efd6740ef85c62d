package run

import (
	"testing"
	"testing/fstest"

	"concordat/tests/fixture"
)

const header = "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n"

// kernelFiles returns the kernel's files, by name and content.
func kernelFiles(files ...string) fstest.MapFS {
	m := fstest.MapFS{"proc/meminfo": {}}
	for i := 0; i < len(files); i += 2 {
		m[files[i]] = &fstest.MapFile{Data: []byte(files[i+1])}
	}
	return m
}

func TestSwapThatTheHostReads(t *testing.T) {
	const zram = header + "/dev/zram0                              partition\t4194300\t\t0\t\t100\n"
	const disk = "/dev/dm-1                               partition\t8388604\t\t512\t\t-2\n"
	for name, c := range map[string]struct {
		files fstest.MapFS
		to    string // "" for none
	}{
		"none":                  {kernelFiles(procSwaps, header), ""},
		"a kernel without swap": {kernelFiles(), ""},
		"an empty file":         {kernelFiles(procSwaps, ""), ""},
		"a disk":                {kernelFiles(procSwaps, header+disk), "/dev/dm-1"},
		"a file":                {kernelFiles(procSwaps, header+"/swap\\040file file\t1048572\t0\t-2\n"), "/swap\\040file"},
		"zram":                  {kernelFiles(procSwaps, zram, "sys/block/zram0/backing_dev", "none\n"), ""},
		"zram of older kernels": {
			kernelFiles(procSwaps, zram, "sys/block/zram0/disksize", "1"), "",
		},
		"zram with a disk":       {kernelFiles(procSwaps, zram, "sys/block/zram0/backing_dev", "/dev/vdb\n"), "/dev/zram0"},
		"zram that nobody knows": {kernelFiles(procSwaps, zram), "/dev/zram0"},
		"a disk behind zram":     {kernelFiles(procSwaps, zram+disk, "sys/block/zram0/backing_dev", "none\n"), "/dev/dm-1"},
		"a file named like zram": {kernelFiles(procSwaps, header+"/dev/zram/../vda file\t1\t0\t-2\n"), "/dev/zram/../vda"},
		"no /proc":               {fstest.MapFS{}, "mount /proc"},
	} {
		err := CheckNoDiskSwap(c.files)
		fixture.FailsOrNoError(t, err, c.to, name)
	}
}
