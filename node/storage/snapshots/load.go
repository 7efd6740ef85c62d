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
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// Loaded is a snapshot that was read once. Its parts fit each other, but only Verify checks which
// service made it. Its maps stay in the file, which is open until Close.
type Loaded struct {
	Name snapshot.Name
	Path string
	// Snapshot has the public maps of retainedTables.
	Snapshot *snapshot.Snapshot
	// Origin is where a ledger goes on after the snapshot. A new chunk begins there, because the
	// signature at a snapshot always ends a chunk.
	Origin prefix.Origin

	file io.Closer
}

// retainedTables are needed before a snapshot is in a state. Each has a single row.
var retainedTables = []string{
	prefix.TreeTable, prefix.SignaturesTable, prefix.CoseSignaturesTable,
	tables.EncryptedSecretsTable, tables.ServiceInfoTable,
}

// errNoFile is returned for a path that does not lead to a regular file.
var errNoFile = errors.New("it is no regular file")

// Load reads a committed snapshot file of at most maxSize bytes. With 0, only the limit of the
// format counts.
func Load(path string, maxSize int64) (*Loaded, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
	case !info.Mode().IsRegular():
		err = errNoFile
	case info.Size() > sizeLimit(maxSize):
		err = fmt.Errorf("it has %d bytes, more than the limit of %d", info.Size(),
			sizeLimit(maxSize))
	default:
		return loadFile(chunk.OS, path, path)
	}
	return nil, fmt.Errorf("snapshot %s: %w", path, err)
}

// sizeLimit returns a configured limit, or that of the format if there is none below it.
func sizeLimit(configured int64) int64 {
	if configured <= 0 {
		return snapshot.MaxFile
	}
	return min(configured, snapshot.MaxFile)
}

// loadFile reads the file at path as the snapshot at finalPath.
func loadFile(fs chunk.Source, path, finalPath string) (*Loaded, error) {
	name, ok := snapshot.ParseName(filepath.Base(finalPath))
	if !ok || !name.Committed {
		return nil, fmt.Errorf("snapshot %s: this is not the name of a complete snapshot",
			finalPath)
	}
	file, err := fs.Open(path)
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", finalPath, err)
	}
	l := &Loaded{Name: name, Path: finalPath, file: file}
	if l.Snapshot, err = snapshot.Read(file, retainedTables...); err == nil {
		l.Origin, err = deriveOrigin(l.Snapshot)
	}
	if err == nil && l.Snapshot.Seqno != name.Seqno {
		err = fmt.Errorf("%w: it is of %d", snapshot.ErrInvalid, l.Snapshot.Seqno)
	}
	if err != nil {
		l.Close()
		return nil, fmt.Errorf("snapshot %s: %w", finalPath, err)
	}
	return l, nil
}

// Close closes the file. All but the maps in it can still be used.
func (l *Loaded) Close() { _ = l.file.Close() } // it was only read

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

// Newest returns the newest row of a retained table and the transaction that wrote it, in the form
// in which a hook of the state gets them.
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

// Fill puts the public maps of a snapshot into an empty state, and the private ones that
// Snapshot.Open returned, nil for none. After an error the state has only some of them.
func (l *Loaded) Fill(state State, private *snapshot.MapReader) error {
	readers := []*snapshot.MapReader{l.Snapshot.PublicMaps(func(string) bool { return true })}
	if private != nil {
		readers = append(readers, private)
	}
	return l.fillFrom(state, readers...)
}

// FillTables is Fill for some public maps.
func (l *Loaded) FillTables(state State, wanted func(name string) bool) error {
	return l.fillFrom(state, l.Snapshot.PublicMaps(wanted))
}

func (l *Loaded) fillFrom(state State, readers ...*snapshot.MapReader) error {
	if err := state.Load(l.Origin.Last, Batches(readers...)); err != nil {
		return fmt.Errorf("snapshot %s: %w", l.Path, err)
	}
	return nil
}

// Batches returns a function that returns the next part of a map, from one reader after the other.
// A part is valid until the next call.
func Batches(readers ...*snapshot.MapReader) func() (kv.MapBatch, bool, error) {
	var rows []kv.Row
	var gc GCTrigger
	return func() (kv.MapBatch, bool, error) {
		for ; len(readers) > 0; readers = readers[1:] {
			m, ok, err := readers[0].Next()
			if err != nil {
				return kv.MapBatch{}, false, err
			}
			if !ok {
				continue
			}
			rows = rows[:0]
			for _, item := range m.Items {
				gc.CountBytes(len(item.Key) + len(item.Value))
				rows = append(rows, kv.Row(item))
			}
			return kv.MapBatch{Name: m.Name, Row: kv.MapRow{Version: m.Version}, Puts: rows}, true,
				nil
		}
		return kv.MapBatch{}, false, nil
	}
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
