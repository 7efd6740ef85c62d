// dropped.go finds signed entries that a recovery left out, in the files that a node has set aside.

package lineage

import (
	"context"
	"io/fs"
	"path/filepath"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/chunk"
)

// Ends has the last transaction of each earlier service of a ledger, by the id of its key.
type Ends struct {
	own    string // the present service
	last   map[string]ledger.TxID
	others ledger.TxID // no service that could not be read went further
}

// viewsPerRecovery is how far the first view of a recovered service is from the last one before.
const viewsPerRecovery = 2

// ReadEnds goes back from the row of a service, as far as read returns the writes of entries.
func ReadEnds(row tables.ServiceInfo, read func(ledger.Seqno) (ledger.WriteSet, error)) Ends {
	ends := Ends{own: KeyOf(row.Cert), last: map[string]ledger.TxID{}}
	for row.PreviousServiceIdentityVersion != nil {
		before := *row.PreviousServiceIdentityVersion
		created, err := ledger.ParseTxID(row.CurrentServiceCreateTxID)
		if err != nil || before >= created.Seqno ||
			!ends.others.IsZero() && created.Seqno > ends.others.Seqno {
			return ends
		}
		ends.others = ledger.TxID{View: created.View - viewsPerRecovery, Seqno: created.Seqno - 1}
		writes, _ := read(before) // a node that began with a snapshot may lack it
		text, _ := writes.Single(tables.ServiceInfoTable)
		row = tables.ServiceInfo{}
		if jsondoc.Unmarshal(text, &row) != nil {
			return ends
		}
		ends.last[KeyOf(row.Cert)] = ends.others
	}
	ends.others = ledger.TxID{}
	return ends
}

// drops reports whether a recovery left out what a service signed. The tail of a primary that was
// voted out does not count: the same service went on in a later view. Nor does a successor that
// never opened, whose files are marked.
func (e *Ends) drops(service string, id ledger.TxID, marked bool) bool {
	if last, known := e.last[service]; known {
		return Later(id, last)
	}
	return service != e.own && !marked && Later(id, e.others)
}

// Dropped is a file with signed entries that the service lacks since a recovery.
type Dropped struct {
	// File is its path below the ledger directory, and Last its last signature.
	File string `json:"file"`
	Last string `json:"lastSigned"`
	// Serious: the entries are more than the uncommitted tail that any power cut can leave. The
	// file is committed, or they change the members, or they were signed over a long time.
	Serious bool `json:"serious"`
}

// maxTailSeconds is longer than a primary goes on signing without commits.
const maxTailSeconds = 60

// FindDropped reads the files that are ignored in a ledger directory, and all in its folder aside.
// It verifies no signature: a host that forges these files only accuses itself.
func FindDropped(ctx context.Context, dir, aside string, ends Ends) (found []Dropped) {
	root := filepath.Clean(dir) + string(filepath.Separator) // it may be a symbolic link
	_ = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil // as for lost+found
		}
		file, _ := filepath.Rel(root, path) // it is below root
		name, ok := chunk.ParseName(e.Name())
		isAside := name.Ignored || filepath.Dir(filepath.Dir(file)) == aside
		if !ok || !isAside || !e.Type().IsRegular() {
			return nil
		}
		if d := ends.scanFile(ctx, path, name); d.Last != "" {
			d.File = file
			found = append(found, d)
		}
		return ctx.Err()
	})
	return found
}

func (e *Ends) scanFile(ctx context.Context, path string, name chunk.Name) (d Dropped) {
	file := singleFileDir{path, chunk.Name{First: name.First}}
	dir, err := chunk.DirOptions{FS: file}.Open(filepath.Dir(path))
	if err != nil {
		return d
	}
	var firstSignedAt uint64
	changesMembers := false // since the last signature

	// The file may be torn.
	_ = dir.WalkParsed(name.First, func(entry *ledger.Entry, _ chunk.Item) error {
		signed := readRootHeader(entry)
		if signed.Kid == "" {
			_, writes := entry.Public.Writes.Map(tables.MembersInfo)
			changesMembers = changesMembers || writes
			return nil
		}
		if e.drops(signed.Kid, entry.ID(), name.Recovery) {
			if d.Last == "" {
				firstSignedAt = signed.IssuedAt
			}
			d.Last = entry.ID().String()
			d.Serious = d.Serious || name.Committed || changesMembers ||
				signed.IssuedAt > firstSignedAt+maxTailSeconds
		}
		changesMembers = false
		return ctx.Err()
	})
	return d
}
