//go:build integration

package hours

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"reflect"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
)

const (
	clockOffset = 2 * time.Hour
	// maxDrift is how far the ledger's time may stray before nodes and followers raise an alert.
	maxDrift     = time.Minute
	clockWarning = "this node's clock differs from the majority's"
)

// leadWithWrongClock tries to date the others' transactions in the future, where a disclosure of
// today would miss them. A node does not boot with such a clock, so the clock jumps once it leads.
func (r rival) leadWithWrongClock() string {
	r.takeLead()
	logged := len(r.Node.Output())
	defer r.shiftClock(clockOffset)()
	poll(r.t, "the rival's node notices its clock", func() error {
		if added := r.Node.Output()[logged:]; !strings.Contains(added, clockWarning) {
			return fmt.Errorf("it has logged:\n%s", added)
		}
		return nil
	})
	r.commitBeside()
	id, signedAt := r.lastSignature()
	fixture.Check(r.t, r.checkLeads(true))
	drift := time.Until(signedAt).Abs().Round(time.Second)
	fixture.Equal(r.t, drift < maxDrift, true, id, "was signed at", signedAt)
	return fmt.Sprintf("its clock was %s ahead, and its signature %s was off by %s",
		clockOffset, id, drift)
}

// shiftClock changes the wall clock of the rival's node, which time namespaces cannot do. It
// replaces a constant in the machine code of time.Now, which has the same address in that node as
// here, since both processes run this program.
func (r rival) shiftClock(by time.Duration) (undo func()) {
	const secondsFrom1885To1970 = 2682288000
	right := binary.LittleEndian.AppendUint32(nil, secondsFrom1885To1970)
	wrong := binary.LittleEndian.AppendUint32(nil, uint32(secondsFrom1885To1970+by/time.Second))
	pids := r.c.pids(r.t, processName(r.Name, "node"))
	path := fmt.Sprintf("/proc/%d/mem", pids[len(pids)-1])
	memory := fixture.Must(os.OpenFile(path, os.O_RDWR, 0))(r.t)
	r.t.Cleanup(func() { fixture.NoError(r.t, memory.Close()) })

	start, code := int64(reflect.ValueOf(time.Now).Pointer()), make([]byte, 256)
	fixture.Must(memory.ReadAt(code, start))(r.t)
	offset := bytes.Index(code, right)
	if offset < 0 {
		fixture.Missing(r.t, "amd64, whose time.Now has its epoch as one constant, for a wrong clock")
	}
	write := func(epoch []byte) { fixture.Must(memory.WriteAt(epoch, start+int64(offset)))(r.t) }
	write(wrong)
	return func() { write(right) }
}

// lastSignature returns the newest committed signature in the rival's ledger, and its time.
func (r rival) lastSignature() (ledger.TxID, time.Time) {
	id := r.c.lastCommitted(r.t)
	var raw []byte
	poll(r.t, "the rival's ledger is read", func() error { // its node may rename a file meanwhile
		dir, err := chunk.OpenDir(r.Path("node/ledger"))
		if err == nil {
			raw, err = dir.ReadEntry(id.Seqno)
		}
		return err
	})
	signedAt, ok := receipt.SignedAt(fixture.Must(ledger.ParseEntry(raw))(r.t).Public.Writes)
	fixture.Equal(r.t, ok, true, id, "is a signature with a time")
	return id, signedAt
}
