package follow

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"path/filepath"
	"sort"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

// index seals the copy in runs. A run is what the follower verified in one step: the entries from
// one signature to the last one before a later signature. So a reader checks one HMAC for a run,
// and no signature again.
//
// The file "index" has a record of fixed size for each run. The file "notes" has what the follower
// found out about the run's transactions, as JSON. The verifier appends; any goroutine may read.
type index struct {
	seal           sealer
	epoch          string
	records, notes chunk.File
	// full is called when a disk is full, and reports whether to try again.
	full func(error) bool
}

// record describes a run. It begins where the one before it ends.
type record struct {
	end      ledger.Seqno // of the signature after the run
	time     int64        // of that signature, in seconds since 1970; 0 if unknown
	notesEnd int64
	mac      [sha256.Size]byte
}

const recordSize = 3*8 + sha256.Size

// origin stands for the record before the first one.
var origin = record{end: 1}

func (r *record) fields() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, recordSize), r.end)
	b = binary.BigEndian.AppendUint64(b, uint64(r.time))
	return binary.BigEndian.AppendUint64(b, uint64(r.notesEnd))
}

// openIndex opens the index of a state, and drops what was written after that state.
func openIndex(fsys chunk.FS, seal sealer, s *state, full func(error) bool) (*index, error) {
	x := &index{seal: seal, epoch: s.Epoch, full: full}
	var err error
	if x.records, err = x.open(fsys, "index", s.Runs*recordSize); err != nil {
		return nil, err
	}
	if x.notes, err = x.open(fsys, "notes", s.Notes); err != nil {
		return nil, errors.Join(err, x.records.Close())
	}
	return x, nil
}

func (x *index) open(fsys chunk.FS, name string, size int64) (chunk.File, error) {
	name = filepath.Join(x.seal.dir, ownFolder, name)
	file, err := fsys.OpenWrite(name)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = fsys.Create(name)
	}
	if err != nil {
		return nil, err
	}
	has, err := file.Size()
	if err == nil && has < size {
		err = fmt.Errorf("%w: %s was cut short: %s", ErrRefused, name, x.remedy())
	}
	if err == nil {
		err = file.Truncate(size)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// remedy tells what to do about damage in the follower's folder.
func (x *index) remedy() string {
	return "stop the follower and remove " + filepath.Join(x.seal.dir, ownFolder, stateName) +
		"; it then audits its files again, and fetches what is missing"
}

// mac begins the seal of a run. The bytes of the entries follow.
func (x *index) mac(first ledger.Seqno, r *record, notes []byte) hash.Hash {
	h := x.seal.mac("run " + x.epoch)
	b := binary.BigEndian.AppendUint64(r.fields(), first)
	h.Write(binary.BigEndian.AppendUint64(b, uint64(len(notes))))
	h.Write(notes)
	return h
}

// add appends a run to the index of a state, and counts it there. head is the signature after it.
func (x *index) add(s *state, run []ledger.Entry, head *Signature, notes []byte) error {
	r := record{end: head.ID.Seqno, notesEnd: s.Notes + int64(len(notes))}
	if !head.Time.IsZero() {
		r.time = head.Time.Unix()
	}
	h := x.mac(run[0].Seqno, &r, notes)
	for i := range run {
		h.Write(run[i].Raw)
	}
	if err := x.write(x.notes, notes, s.Notes); err != nil {
		return err
	}
	if err := x.write(x.records, h.Sum(r.fields()), s.Runs*recordSize); err != nil {
		return err
	}
	s.Runs, s.Notes = s.Runs+1, r.notesEnd
	return nil
}

func (x *index) write(to chunk.File, b []byte, at int64) (err error) {
	for again := len(b) > 0; again; again = chunk.NoRoom(err) && x.full(err) {
		_, err = to.WriteAt(b, at)
	}
	return err
}

// record reads the record of a run. Nothing proves it yet.
func (x *index) record(i int64) (r record, err error) {
	if i < 0 {
		return origin, nil
	}
	var b [recordSize]byte
	_, err = x.records.ReadAt(b[:], i*recordSize)
	be := binary.BigEndian
	r = record{
		end: be.Uint64(b[:]), time: int64(be.Uint64(b[8:])), notesEnd: int64(be.Uint64(b[16:])),
	}
	copy(r.mac[:], b[24:])
	return r, err
}

// find returns the records of the run with a seqno and of the run before it. It looks at the newest
// runs first, where most readers are.
func (x *index) find(seqno ledger.Seqno, runs int64) (before, r record, err error) {
	after := func(i int64) bool {
		r, failed := x.record(i)
		err = cmp.Or(err, failed)
		return r.end > seqno
	}
	i := runs - 1
	if after(i - 1) {
		i = int64(sort.Search(int(i), func(i int) bool { return after(int64(i)) }))
	}
	before, first := x.record(i - 1)
	r, second := x.record(i)
	return before, r, cmp.Or(err, first, second)
}

// run is a run whose seal was checked.
type run struct {
	record
	entries, notes []byte
}

// errAltered: a run is not what the follower sealed.
var errAltered = errors.New("the copy is not what this follower verified")

// run reads the run with a seqno, which must be before the head of the state.
func (s *store) run(at *state, seqno ledger.Seqno, limit int) (*run, error) {
	r, err := s.readRun(at, seqno, limit)
	if err != nil {
		return nil, fmt.Errorf("%w: at entry %d: %w: %s", ErrRefused, seqno, err, s.remedy())
	}
	return r, nil
}

func (s *store) readRun(at *state, seqno ledger.Seqno, limit int) (*run, error) {
	before, rec, err := s.find(seqno, at.Runs)
	if err != nil {
		return nil, err
	}
	if before.end > seqno || rec.end <= seqno || rec.end > at.last() || before.notesEnd < 0 ||
		rec.notesEnd < before.notesEnd || rec.notesEnd > at.Notes ||
		rec.notesEnd-before.notesEnd > int64(limit) {
		return nil, errAltered
	}
	r := &run{record: rec, notes: make([]byte, rec.notesEnd-before.notesEnd)}
	if _, err := s.notes.ReadAt(r.notes, before.notesEnd); err != nil {
		return nil, err
	}
	if r.entries, err = s.entries(before.end, rec.end-1, limit); err != nil {
		return nil, err
	}
	h := s.mac(before.end, &rec, r.notes)
	if h.Write(r.entries); !hmac.Equal(h.Sum(nil), rec.mac[:]) {
		return nil, errAltered
	}
	return r, nil
}

func (x *index) sync() error  { return errors.Join(x.notes.Sync(), x.records.Sync()) }
func (x *index) close() error { return errors.Join(x.notes.Close(), x.records.Close()) }
