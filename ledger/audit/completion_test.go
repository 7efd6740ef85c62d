package audit

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
)

// A node completes a file in two steps: the positions table, then the header that names it. A crash
// between them leaves the table, or a part of it, after the entries of an open file.
func TestAFileWhoseCompletionWasInterrupted(t *testing.T) {
	f := newForge(t)
	f.addDataEntry()
	f.sign(nil)
	end, starts := len(f.out), slices.Clone(f.starts)
	f.addDataEntry()
	f.sign(nil)
	var table []byte
	for _, start := range starts {
		table = binary.LittleEndian.AppendUint32(table, start)
	}
	valid := func(tail []byte, followed bool) bool {
		dir, header := t.TempDir(), make([]byte, fileHeaderSize)
		writeFile(t, filepath.Join(dir, "ledger_1"), slices.Concat(header, f.out[:end], tail))
		want := len(starts)
		if followed {
			writeFile(t, filepath.Join(dir, fmt.Sprint("ledger_", want+1)),
				slices.Concat(header, f.out[end:]))
			want = len(f.starts)
		}
		r := mustVerify(t, Options{}, dir)
		return r.OK() && r.LastSigned.Seqno == uint64(want)
	}
	for n := range len(table) + 1 {
		if !valid(table[:n], true) || !valid(table[:n], false) {
			t.Errorf("refused with %d of the table's %d bytes", n, len(table))
		}
	}
	for i := range table {
		other := slices.Clone(table)
		other[i] ^= 0x40
		if valid(other, true) {
			t.Errorf("valid with another byte %d in the table", i)
		}
	}
	if valid(binary.LittleEndian.AppendUint32(table, uint32(fileHeaderSize+end)), true) {
		t.Error("valid with a table of more entries than the file has")
	}
}
