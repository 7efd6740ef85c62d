package chunk

import (
	"slices"

	"concordat/ledger"
)

// BytesAfter returns the size of the files that begin after a seqno, without those that only an
// archive has. It reads no file. Any goroutine may call it.
func (w *Writer) BytesAfter(seqno ledger.Seqno) (size int64) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, info := range slices.Backward(w.mu.completed.infos) {
		if info.First <= seqno {
			break
		}
		size += info.Size
	}
	for _, c := range w.mu.open {
		if c.name.First > seqno {
			size += c.end
		}
	}
	return size
}
