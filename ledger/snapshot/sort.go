package snapshot

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"io"
	"slices"
)

// Scratch holds a state while it is sorted; *store.Scratch is one. It gets private plaintext. If
// that leaves the process, it must be encrypted and authenticated: a read that returned other bytes
// than were written would have them encrypted under the snapshot's IV.
type Scratch interface {
	io.Writer
	// Finish ends the writing, and returns what was written.
	Finish() (io.ReaderAt, error)
}

type memoryScratch struct{ bytes.Buffer }

func (m *memoryScratch) Finish() (io.ReaderAt, error) { return bytes.NewReader(m.Bytes()), nil }

// Sizes of a sort, in bytes.
const (
	// defaultRunSize is how much is sorted in memory at once.
	defaultRunSize = 16 << 20
	// mergeSize is divided among the buffers of all runs, within minRunBuffer and maxRunBuffer. The
	// largest entry has about 8,000 runs.
	mergeSize    = 8 << 20
	minRunBuffer = 4 << 10
	maxRunBuffer = 256 << 10
	// MaxBuilderMemory bounds what a Builder with a Scratch holds, beside its largest item.
	MaxBuilderMemory = 40 << 20

	recordHeadSize = 12 // u64 rank, u32 size
	recordRefSize  = 16
	// comparisonWork and recordWork are the bytes that take about as long to handle.
	comparisonWork = 8
	recordWork     = 128
)

// sorter is a stable external merge sort of records by their ranks. It sorts as many as fit its
// buffer, and writes them as one run. Then it merges all runs at once. Of each run the merge holds
// the rank of one record, so its memory does not depend on the size of keys or values.
type sorter struct {
	runSize   int
	countWork func(bytes int)

	buffer  []byte // records with their heads
	records []recordRef

	scratch Scratch // nil before the first run
	runEnds []int64
	written int64
	runs    io.ReaderAt // set by finish
}

// recordRef is a record in the buffer.
type recordRef struct {
	rank       uint64
	start, end uint32
}

// isFull reports whether a run must be written before a record is added.
func (s *sorter) isFull(size int) bool {
	return len(s.records) > 0 &&
		len(s.buffer)+len(s.records)*recordRefSize+recordHeadSize+size > s.runSize
}

// add returns an empty slice with the capacity for a record.
func (s *sorter) add(rank uint64, size int) []byte {
	start := len(s.buffer)
	end := start + recordHeadSize + size
	if end > cap(s.buffer) && end > s.runSize/16 { // growing in steps would leave much garbage
		s.buffer = append(make([]byte, 0, max(end, s.runSize)), s.buffer...)
	}
	s.buffer = slices.Grow(s.buffer, end-start)[:end]
	binary.LittleEndian.PutUint64(s.buffer[start:], rank)
	binary.LittleEndian.PutUint32(s.buffer[start+wordSize:], uint32(size))
	s.records = append(s.records, recordRef{rank, uint32(start), uint32(end)})
	s.countWork(size + 8*recordWork) // with the caller's work to find it
	return s.buffer[end-size : end-size : end]
}

// writeRun empties the buffer. The first run goes to a new Scratch, or to memory without one.
func (s *sorter) writeRun(newScratch func() (Scratch, error)) (err error) {
	if s.scratch == nil && newScratch == nil {
		s.scratch = &memoryScratch{*bytes.NewBuffer(make([]byte, 0, len(s.buffer)))}
	} else if s.scratch == nil {
		if s.scratch, err = newScratch(); err != nil {
			return err
		}
	}
	slices.SortFunc(s.records, func(a, b recordRef) int {
		s.countWork(comparisonWork)
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.start, b.start))
	})
	for _, r := range s.records {
		if _, err := s.scratch.Write(s.buffer[r.start:r.end]); err != nil {
			return err
		}
		s.countWork(int(r.end-r.start) + recordWork)
	}
	s.written += int64(len(s.buffer))
	s.runEnds = append(s.runEnds, s.written)
	s.buffer, s.records = s.buffer[:0], s.records[:0]
	return nil
}

// finish writes the last run.
func (s *sorter) finish() (err error) {
	if err = s.writeRun(nil); err == nil {
		s.runs, err = s.scratch.Finish()
	}
	s.buffer, s.records = nil, nil
	return err
}

// sorted returns all records in order, back to back and without their heads.
func (s *sorter) sorted() io.Reader {
	size := min(max(mergeSize/len(s.runEnds), minRunBuffer), maxRunBuffer)
	m, start := make(merger, len(s.runEnds)), int64(0)
	for i, end := range s.runEnds {
		section := io.NewSectionReader(s.runs, start, end-start)
		m[i] = &run{number: i, in: bufio.NewReaderSize(section, size), unread: end - start}
		start = end
	}
	return &m
}

// run is a reader of one run. It begins with an empty record of rank 0, which is below all others.
type run struct {
	number int
	in     *bufio.Reader
	rank   uint64 // of the current record
	left   int    // of its bytes
	unread int64  // bytes after it
}

func (r *run) nextRecord() error {
	head, err := r.in.Peek(recordHeadSize)
	if err != nil {
		return err
	}
	r.rank, r.left = binary.LittleEndian.Uint64(head),
		int(binary.LittleEndian.Uint32(head[wordSize:]))
	r.unread -= int64(recordHeadSize + r.left)
	_, err = r.in.Discard(recordHeadSize)
	return err
}

// merger is a heap of runs, with the next record at its top.
type merger []*run

// Read implements io.Reader.
func (m *merger) Read(p []byte) (int, error) {
	for len(*m) > 0 {
		top := (*m)[0]
		switch {
		case top.left > 0:
			n, err := top.in.Read(p[:min(len(p), top.left)])
			top.left -= n
			return n, err
		case top.unread == 0:
			heap.Pop(m)
		default:
			if err := top.nextRecord(); err != nil {
				return 0, err
			}
			heap.Fix(m, 0)
		}
	}
	return 0, io.EOF
}

func (m *merger) Len() int      { return len(*m) }
func (m *merger) Swap(i, j int) { (*m)[i], (*m)[j] = (*m)[j], (*m)[i] }
func (m *merger) Push(r any)    { *m = append(*m, r.(*run)) }

func (m *merger) Less(i, j int) bool {
	a, b := (*m)[i], (*m)[j]
	return a.rank < b.rank || a.rank == b.rank && a.number < b.number
}

func (m *merger) Pop() any {
	last := (*m)[len(*m)-1]
	*m = (*m)[:len(*m)-1]
	return last
}
