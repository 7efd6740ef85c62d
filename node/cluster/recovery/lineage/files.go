package lineage

import (
	"context"
	"io/fs"
	"path/filepath"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// ReadLedger returns the services of a ledger. Each begins a file, so it reads one entry of each
// file. They were all opened, because the files of a recovery have a mark until then.
func ReadLedger(d *chunk.Dir) (l Lineage) {
	for _, file := range d.Chunks() {
		e, err := d.Parse(file.First)
		if err != nil {
			continue // the recovery reports damage
		}
		if row, ok := serviceRow(e); ok {
			l = l.With(FromRow(row))
		}
	}
	return l
}

func serviceRow(e *ledger.Entry) (row *tables.ServiceInfo, ok bool) {
	text, ok := e.Public.Writes.Single(tables.ServiceInfoTable)
	row = &tables.ServiceInfo{}
	return row, ok && jsondoc.Unmarshal(text, row) == nil
}

// Leftovers is what a node's other files show: those of a recovery that seems unfinished, those
// that were set aside or fetched in advance, and snapshots. A recovery does not read them.
type Leftovers struct {
	// Newest is the open service with the most recoveries, and File the path of the file that shows
	// it.
	Newest Service
	File   string
	// Signed has the last signature transaction of each service, by the id of its key.
	Signed map[string]ledger.TxID
}

// Supersedes reports whether the files show a later service than a ledger has. Another one of the
// same generation does not count: its files stay permanently on a machine that joined the service
// which members kept.
func (l *Leftovers) Supersedes(own Lineage) bool {
	return l.Newest.Generation > own.Newest().Generation
}

// Extend returns the services of a ledger, with the one that supersedes it.
func (l *Leftovers) Extend(own Lineage) Lineage {
	if l.Supersedes(own) {
		return own.With(l.Newest)
	}
	return own
}

// ScanLeftovers reads the ledger files in and below a directory that are not part of its ledger d.
// It reads each file as far as it can.
func ScanLeftovers(ctx context.Context, dir string, d *chunk.Dir) (*Leftovers, error) {
	used := map[string]bool{}
	for _, file := range slices.Concat(d.Chunks(), d.Covered()) {
		used[filepath.Clean(file.Path)] = true
	}
	left := &Leftovers{Signed: map[string]ledger.TxID{}}
	// With the separator, the directory may be a symbolic link.
	root := filepath.Clean(dir) + string(filepath.Separator)
	return left, filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil // as for lost+found
		}
		if name, ok := chunk.ParseName(e.Name()); ok && e.Type().IsRegular() && !used[path] {
			left.scanFile(singleFileDir{path, chunk.Name{First: name.First}})
		}
		return ctx.Err()
	})
}

func (l *Leftovers) scanFile(file singleFileDir) {
	d, err := chunk.DirOptions{FS: file}.Open(filepath.Dir(file.path))
	if err != nil || d.Last() == 0 {
		return
	}
	_ = d.WalkParsed(d.First(), func(e *ledger.Entry, _ chunk.Item) error { // it may be torn
		if row, ok := serviceRow(e); ok {
			l.addIfOpen(row, file.path)
		}
		if key := SigningKeyID(e); key != "" && Later(e.ID(), l.Signed[key]) {
			l.Signed[key] = e.ID()
		}
		return nil
	})
}

// AddSnapshot notes the service in a snapshot.
func (l *Leftovers) AddSnapshot(s *snapshot.State, path string) {
	for _, m := range s.Maps {
		var row tables.ServiceInfo
		if m.Name == tables.ServiceInfoTable && len(m.Items) == 1 &&
			jsondoc.Unmarshal(m.Items[0].Value, &row) == nil {
			l.addIfOpen(&row, path)
		}
	}
}

func (l *Leftovers) addIfOpen(row *tables.ServiceInfo, path string) {
	if row.Status == tables.ServiceOpen {
		l.Add(FromRow(row), path)
	}
}

// Add notes that a file shows an opened service.
func (l *Leftovers) Add(s Service, path string) {
	if s.Generation > l.Newest.Generation {
		l.Newest, l.File = s, path
	}
}

// SigningKeyID returns the id of the service's key in a signature transaction, "" for other
// entries.
func SigningKeyID(e *ledger.Entry) string { return readRootHeader(e).Kid }

// readRootHeader returns the zero header unless the entry has the service's signature.
func readRootHeader(e *ledger.Entry) (none cose.RootHeader) {
	row, ok := e.Public.Writes.Single(receipt.COSESignaturesTable)
	if !ok {
		return none
	}
	message, err := receipt.ParseCOSERow(row)
	if err != nil {
		return none
	}
	s, err := cose.ParseRoot(message)
	if err != nil {
		return none
	}
	return s.RootHeader
}

// Later reports whether a ledger that ends with a is ahead of one of the same service that ends
// with b. The view counts first, because a primary that was voted out may have gone on signing.
func Later(a, b ledger.TxID) bool {
	return a.View > b.View || a.View == b.View && a.Seqno > b.Seqno
}

// singleFileDir is a directory with one file, under the name of an open chunk.
type singleFileDir struct {
	path string
	name chunk.Name
}

func (s singleFileDir) Open(string) (chunk.File, error) { return chunk.OS.Open(s.path) }
func (s singleFileDir) List(string) ([]string, error)   { return []string{s.name.String()}, nil }
