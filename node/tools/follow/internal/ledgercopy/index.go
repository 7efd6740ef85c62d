package ledgercopy

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"sort"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/verified"
)

// runIndex authenticates the copy in runs. A run is what the follower verified in one batch: the
// entries from one signature to the last one before a later signature. So a reader checks one HMAC
// for a run, and no signature again.
//
// The file "index" has a record of fixed size for each run. The file "notes" has what the follower
// found out about the run's transactions, as JSON. The verifier appends; any goroutine may read.
type runIndex struct {
	macFiles       macstore.Store
	epoch          string
	records, notes chunk.File
	// onDiskFull is called when a disk is full, and reports whether to try again.
	onDiskFull func(error) bool
}

// runRecord describes a run. It begins where the one before it ends.
type runRecord struct {
	end      ledger.Seqno // of the signature after the run
	time     int64        // of that signature, in seconds since 1970; 0 if unknown
	notesEnd int64
	mac      [sha256.Size]byte
}

const recordSize = 3*8 + sha256.Size

// originRecord stands for the record before the first one.
var originRecord = runRecord{end: 1}

func (r *runRecord) encodeFields() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, recordSize), r.end)
	b = binary.BigEndian.AppendUint64(b, uint64(r.time))
	return binary.BigEndian.AppendUint64(b, uint64(r.notesEnd))
}

// IndexSize is how far the index reaches: the number of its records, and the bytes of its notes.
type IndexSize struct{ Runs, Notes int64 }

// openIndex opens an index, and drops what was written after a size.
func openIndex(fsys chunk.FS, macFiles macstore.Store, epoch string, s IndexSize,
	onDiskFull func(error) bool) (*runIndex, error) {
	x := &runIndex{macFiles: macFiles, epoch: epoch, onDiskFull: onDiskFull}
	var err error
	x.records, err = x.openFile(fsys, "index", s.Runs*recordSize)
	if err != nil {
		return nil, err
	}
	x.notes, err = x.openFile(fsys, "notes", s.Notes)
	if err != nil {
		return nil, errors.Join(err, x.records.Close())
	}
	return x, nil
}

func (x *runIndex) openFile(fsys chunk.FS, name string, size int64) (chunk.File, error) {
	name = x.macFiles.Path(name)
	file, err := fsys.OpenWrite(name)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = fsys.Create(name)
	}
	if err != nil {
		return nil, err
	}
	has, err := file.Size()
	if err == nil && has < size {
		err = fmt.Errorf("%w: %s was cut short: %s", sourceplan.ErrRefused, name, x.repairAdvice())
	}
	if err == nil {
		err = file.Truncate(size)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// repairAdvice tells what to do about damage in the follower's folder.
func (x *runIndex) repairAdvice() string {
	return "stop the follower and remove " + x.macFiles.Path(macstore.StateName) +
		"; it then audits its files again, and fetches what is missing"
}

// newRunMAC begins the MAC of a run. The bytes of the entries follow.
func (x *runIndex) newRunMAC(first ledger.Seqno, r *runRecord, notes []byte) hash.Hash {
	h := x.macFiles.NewMAC("run " + x.epoch)
	b := binary.BigEndian.AppendUint64(r.encodeFields(), first)
	h.Write(binary.BigEndian.AppendUint64(b, uint64(len(notes))))
	h.Write(notes)
	return h
}

// AppendRun appends a run to an index of a size, and counts it there. head is the signature after
// it.
func (x *runIndex) AppendRun(s *IndexSize, run []ledger.Entry, head *verified.Signature,
	notes []byte) error {
	r := runRecord{end: head.ID.Seqno, notesEnd: s.Notes + int64(len(notes))}
	if !head.Time.IsZero() {
		r.time = head.Time.Unix()
	}
	h := x.newRunMAC(run[0].Seqno, &r, notes)
	for i := range run {
		h.Write(run[i].Raw)
	}
	if err := x.writeWithRetry(x.notes, notes, s.Notes); err != nil {
		return err
	}
	if err := x.writeWithRetry(x.records, h.Sum(r.encodeFields()), s.Runs*recordSize); err != nil {
		return err
	}
	s.Runs, s.Notes = s.Runs+1, r.notesEnd
	return nil
}

func (x *runIndex) writeWithRetry(to chunk.File, b []byte, at int64) error {
	if len(b) == 0 {
		return nil
	}
	for {
		_, err := to.WriteAt(b, at)
		if !chunk.IsDiskFull(err) || !x.onDiskFull(err) {
			return err
		}
	}
}

// readRecord reads the record of a run. Nothing proves it yet.
func (x *runIndex) readRecord(i int64) (r runRecord, err error) {
	if i < 0 {
		return originRecord, nil
	}
	var b [recordSize]byte
	_, err = x.records.ReadAt(b[:], i*recordSize)
	be := binary.BigEndian
	r = runRecord{
		end: be.Uint64(b[:]), time: int64(be.Uint64(b[8:])), notesEnd: int64(be.Uint64(b[16:])),
	}
	copy(r.mac[:], b[24:])
	return r, err
}

// findRecords returns the records of the run with a seqno and of the run before it. It looks at the
// newest runs first, where most readers are.
func (x *runIndex) findRecords(seqno ledger.Seqno, runs int64) (before, r runRecord, err error) {
	after := func(i int64) bool {
		r, failed := x.readRecord(i)
		err = cmp.Or(err, failed)
		return r.end > seqno
	}
	i := runs - 1
	if after(i - 1) {
		i = int64(sort.Search(int(i), func(i int) bool { return after(int64(i)) }))
	}
	before, first := x.readRecord(i - 1)
	r, second := x.readRecord(i)
	return before, r, cmp.Or(err, first, second)
}

// NextNotedRun returns the end of the first run with notes, from the run with a seqno on. It
// returns 0 if there is none. Nothing proves that yet.
func (x *runIndex) NextNotedRun(at IndexSize, from ledger.Seqno) (end ledger.Seqno, err error) {
	before, _, err := x.findRecords(from, at.Runs)
	sort.Search(int(at.Runs), func(i int) bool {
		r, failed := x.readRecord(int64(i))
		err = cmp.Or(err, failed)
		if r.notesEnd > before.notesEnd {
			end = r.end
		}
		return r.notesEnd > before.notesEnd
	})
	return end, err
}

// Run is a run whose MAC was verified.
type Run struct {
	End            ledger.Seqno // of the signature after the run
	Time           int64        // of that signature, in seconds since 1970; 0 if unknown
	Entries, Notes []byte
}

// errAltered: a run is not what the follower stored.
var errAltered = errors.New("the copy is not what this follower verified, in that ledger file, follow/index or follow/notes")

// ReadVerifiedRun reads the run with a seqno, which must be before the head.
func (s *Copy) ReadVerifiedRun(at IndexSize, head, seqno ledger.Seqno,
	limit int) (*Run, error) {
	r, err := s.readRun(at, head, seqno, limit)
	if err != nil {
		return nil, fmt.Errorf("%w: at entry %d: %w: %s", sourceplan.ErrRefused, seqno, err, s.repairAdvice())
	}
	return r, nil
}

func (s *Copy) readRun(at IndexSize, head, seqno ledger.Seqno,
	limit int) (*Run, error) {
	before, rec, err := s.findRecords(seqno, at.Runs)
	if err != nil {
		return nil, err
	}
	if before.end > seqno || rec.end <= seqno || rec.end > head || before.notesEnd < 0 ||
		rec.notesEnd < before.notesEnd || rec.notesEnd > at.Notes ||
		rec.notesEnd-before.notesEnd > int64(limit) {
		return nil, errAltered
	}
	r := &Run{End: rec.end, Time: rec.time, Notes: make([]byte, rec.notesEnd-before.notesEnd)}
	if _, err := s.notes.ReadAt(r.Notes, before.notesEnd); err != nil {
		return nil, err
	}
	r.Entries, err = s.readEntries(before.end, rec.end-1, limit)
	if err != nil {
		return nil, err
	}
	h := s.newRunMAC(before.end, &rec, r.Notes)
	h.Write(r.Entries)
	if !hmac.Equal(h.Sum(nil), rec.mac[:]) {
		return nil, errAltered
	}
	return r, nil
}

// SyncIndex makes the index durable.
func (x *runIndex) SyncIndex() error { return errors.Join(x.notes.Sync(), x.records.Sync()) }

func (x *runIndex) close() error { return errors.Join(x.notes.Close(), x.records.Close()) }
