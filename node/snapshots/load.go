package snapshots

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// maxFile is the largest possible snapshot file: one entry and a receipt.
const maxFile = int64(ledger.MaxEntrySize) + receipt.MaxReceipt

// Loaded is a snapshot that was read. Its parts fit each other, but only Verify checks which
// service made it.
type Loaded struct {
	Name     snapshot.Name
	Path     string
	Snapshot *snapshot.Snapshot
	// Origin is where a ledger goes on after the snapshot. A new chunk begins there, because the
	// signature at a snapshot always ends a chunk.
	Origin prefix.Origin

	raw []byte // the whole file, if it was fetched
}

// Load reads a committed snapshot file of at most maxSize bytes. With 0, only the limit of the
// format counts.
func Load(path string, maxSize int64) (*Loaded, error) {
	b, err := readWhole(path, maxSize)
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", path, err)
	}
	return parseSnapshot(path, b)
}

// ErrNoMemory is wrapped for a snapshot that is not read, because it would not fit in memory.
var ErrNoMemory = errors.New("this node has too little memory for the snapshot")

// LoadWithin is Load for a node that has so much memory for it; 0 for any amount.
func LoadWithin(path string, memory int64) (*Loaded, error) {
	if info, err := os.Stat(path); err == nil { // Load reports the error
		if err := checkMemory(info.Size(), memory); err != nil {
			return nil, fmt.Errorf("snapshot %s: %w", path, err)
		}
	}
	return Load(path, 0)
}

func checkMemory(size, memory int64) error {
	if memory > 0 && size > memory {
		return fmt.Errorf("%w: it has %d MiB, and %d fit: raise the node's memory limit",
			ErrNoMemory, size>>20, memory>>20)
	}
	return nil
}

// parseSnapshot reads the bytes of a snapshot file, and keeps them.
func parseSnapshot(path string, b []byte) (*Loaded, error) {
	l := &Loaded{Path: path}
	var ok bool
	if l.Name, ok = snapshot.ParseName(filepath.Base(path)); !ok || !l.Name.Committed {
		return nil, fmt.Errorf("snapshot %s: this is not the name of a complete snapshot", path)
	}
	var err error
	if l.Snapshot, err = snapshot.Parse(b); err == nil {
		l.Origin, err = deriveOrigin(l.Snapshot)
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", path, err)
	}
	if l.Snapshot.Seqno != l.Name.Seqno {
		return nil, fmt.Errorf("snapshot %s: %w: it is of %d", path,
			snapshot.ErrInvalid, l.Snapshot.Seqno)
	}
	return l, nil
}

// errNoFile is returned for a path that does not lead to a regular file.
var errNoFile = errors.New("it is no regular file")

func readWhole(path string, maxSize int64) ([]byte, error) {
	if maxSize <= 0 || maxSize > maxFile {
		maxSize = maxFile
	}
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errNoFile
	case info.Size() > maxSize:
		return nil, fmt.Errorf("it has %d bytes, more than the limit of %d", info.Size(), maxSize)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b := allocBuffer(info.Size())
	_, err = io.ReadFull(f, b)
	return b, err
}

// freeMemoryThreshold is the size from which on allocBuffer collects garbage first.
const freeMemoryThreshold = 64 << 20

// allocBuffer allocates memory for the bytes of a snapshot. If they are many, it frees unused
// memory first. That may have the previous snapshot, and there may not be enough memory for two.
func allocBuffer(size int64) []byte {
	if size >= freeMemoryThreshold {
		debug.FreeOSMemory()
	}
	return make([]byte, size)
}

// deriveOrigin checks that the parts of a snapshot fit each other. It returns where the ledger goes
// on.
func deriveOrigin(s *snapshot.Snapshot) (o prefix.Origin, err error) {
	view := ledger.View(len(s.Views))
	if s.Seqno == 0 || view == 0 || view > ledger.MaxView || s.Views[0] != 1 ||
		!slices.IsSorted(s.Views) || s.Views[view-1] > s.Seqno {
		return o, fmt.Errorf("%w: its views are not those of a ledger up to %d",
			snapshot.ErrMalformed, s.Seqno)
	}
	table, err := merkle.ParseTable(singletonRow(s.Maps, prefix.TreeTable))
	if err != nil {
		return o, fmt.Errorf("%w: its tree: %w", snapshot.ErrMalformed, err)
	}
	peaks := table.Frontier()
	if peaks.Size() != s.Seqno {
		return o, fmt.Errorf("%w: its tree ends at %d, not before %d", snapshot.ErrMalformed,
			peaks.Size()-1, s.Seqno)
	}
	id, signed, err := prefix.StatedRoot(receipt.LastSignature(s.Seqno, func(table string) []byte {
		return singletonRow(s.Maps, table)
	}))
	if err != nil || id != (ledger.TxID{View: view, Seqno: s.Seqno}) {
		return o, fmt.Errorf("%w: its last signature is not %d.%d",
			snapshot.ErrMalformed, view, s.Seqno)
	}
	if signed != peaks.Root().Hex() {
		return o, fmt.Errorf("%w: its last signature is over another tree than the one that it holds", snapshot.ErrMalformed)
	}
	return prefix.Origin{
		Last: ledger.TxID{View: view, Seqno: s.Seqno}, Peaks: peaks, LastLeaf: s.Leaf,
		Views: slices.Clone(s.Views), LastSnapshot: s.Seqno,
	}, nil
}

// singletonRow returns the row of a table with a single row, nil if there is none.
func singletonRow(maps []snapshot.Map, name string) []byte {
	i := slices.IndexFunc(maps, func(m snapshot.Map) bool { return m.Name == name })
	if i < 0 {
		return nil
	}
	for _, item := range maps[i].Items {
		if bytes.Equal(item.Key, prefix.SingletonKey) {
			return item.Value
		}
	}
	return nil
}

// Newest returns the newest row of a table and the transaction that wrote it, in the form in which
// a hook of the state gets them.
func Newest(l *Loaded, table string) (id ledger.TxID, w ledger.MapWrites) {
	w.Name = table
	for i := range l.Snapshot.Maps {
		m := &l.Snapshot.Maps[i]
		if m.Name != table {
			continue
		}
		for _, item := range m.Items {
			if item.Version > id.Seqno {
				id.Seqno, w.Writes = item.Version,
					[]ledger.Write{{Key: item.Key, Value: item.Value}}
			}
		}
	}
	for _, first := range l.Snapshot.Views {
		if first <= id.Seqno {
			id.View++
		}
	}
	return id, w
}

// Verify checks the receipt in the file. It must be for a transaction with the digest of exactly
// these bytes as claims digest, and signed by the service, or by a node that it endorsed.
// The name of the file must fit, too.
//
// This does not prove that a node made the snapshot, because an application may let clients choose
// claims digests. Only the ledger (snapshot.ProvenBy) or a ledger secret proves that. The dates of
// certificates do not count, because ledgers are kept for longer. CCF checks the signer only in a
// recovery.
func (l *Loaded) Verify(service *x509.Certificate) error {
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: service.Raw})
	if _, err := l.Snapshot.Verify(text, l.Name, receipt.Options{}); err != nil {
		return fmt.Errorf("snapshot %s: %w", l.Path, err)
	}
	return nil
}

// State is a state for Fill; *kv.Store is one.
type State interface {
	Load(id ledger.TxID, next func() (kv.MapBatch, bool, error)) error
}

// fillRows and fillBytes limit one batch of Fill.
const (
	fillRows  = 4096
	fillBytes = 4 << 20
)

// Fill puts the public maps of a snapshot into an empty state, and the private ones that
// Snapshot.Open returned, nil for none. Meanwhile it frees the memory of the private ones.
func (l *Loaded) Fill(state State, private *snapshot.PrivateMapReader) error {
	f := &batchIterator{
		public: l.Snapshot.Maps, private: private, items: make([]snapshot.Item, 0, fillRows),
	}
	if err := state.Load(l.Origin.Last, f.nextBatch); err != nil {
		return fmt.Errorf("snapshot %s: %w", l.Path, err)
	}
	return nil
}

// batchIterator returns the maps in pieces.
type batchIterator struct {
	public  []snapshot.Map // the maps that are left
	at      int            // the next item of the first map
	private *snapshot.PrivateMapReader
	items   []snapshot.Item
	rows    []kv.Row
	gc      gcTrigger
}

func (it *batchIterator) nextBatch() (kv.MapBatch, bool, error) {
	m, ok := it.nextMapPart()
	if !ok {
		return kv.MapBatch{}, false, nil
	}
	it.rows = it.rows[:0]
	for _, item := range m.Items {
		it.gc.countBytes(len(item.Key) + len(item.Value))
		it.rows = append(it.rows, kv.Row(item))
	}
	return kv.MapBatch{Name: m.Name, Row: kv.MapRow{Version: m.Version}, Puts: it.rows}, true, nil
}

// nextMapPart returns the next piece of a map. The pieces before it are in the state already.
func (it *batchIterator) nextMapPart() (m snapshot.Map, ok bool) {
	if len(it.public) == 0 {
		if it.private == nil {
			return m, false
		}
		releasePages(it.private.ConsumedBytes())
		return it.private.Next(it.items, fillBytes)
	}
	m = it.public[0]
	from, size := it.at, 0
	for ; it.at < len(m.Items) && it.at-from < fillRows && size < fillBytes; it.at++ {
		size += len(m.Items[it.at].Key) + len(m.Items[it.at].Value)
	}
	m.Items = m.Items[from:it.at]
	if it.at == len(it.public[0].Items) {
		it.public, it.at = it.public[1:], 0
	}
	return m, true
}

// Find returns the paths of the complete snapshots in some directories, newest first. It leaves out
// those after notAfter, unless that is 0. A directory that does not exist has none. If one cannot
// be read, Find returns an error together with the snapshots in the others.
func Find(dirs []string, notAfter ledger.Seqno) ([]string, error) {
	type namedPath struct {
		name snapshot.Name
		path string
	}
	var all []namedPath
	var failed error
	for _, dir := range dirs {
		names, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
		for _, e := range names {
			n, ok := snapshot.ParseName(e.Name())
			if !ok || !n.Committed || n.String() != e.Name() || notAfter > 0 && n.Seqno > notAfter {
				continue
			}
			path := filepath.Join(dir, e.Name())
			if info, err := os.Stat(path); err == nil &&
				info.Mode().IsRegular() && info.Size() > 0 {
				all = append(all, namedPath{n, path})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b namedPath) int {
		switch {
		case isNewer(a.name, b.name):
			return -1
		case isNewer(b.name, a.name):
			return 1
		}
		return 0
	})
	paths := make([]string, len(all))
	for i := range all {
		paths[i] = all[i].path
	}
	return paths, failed
}
