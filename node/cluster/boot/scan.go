// scan.go reads single files without verifying them, to learn which are worth a replay.

package boot

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/node/cluster/recovery/lineage"
)

// walk calls f for the entries of a file, up to the first damage.
func (f file) walk(ctx context.Context, visit func(*ledger.Entry)) {
	f.name = chunk.Name{First: f.name.First} // as an open file, so that its table does not count
	dir := filepath.Dir(f.path)
	d, err := chunk.DirOptions{FS: fileSet{f}.overlay(dir)}.Open(dir)
	if err != nil {
		return
	}
	_ = d.WalkParsed(f.name.First, func(e *ledger.Entry, _ chunk.Item) error { // it may be torn
		visit(e)
		return ctx.Err()
	})
}

// readRow reads the row that an entry writes to a table with one row.
func readRow[T any](e *ledger.Entry, table string) (row T, ok bool) {
	text, ok := e.Public.Writes.Single(table)
	return row, ok && jsondoc.Unmarshal(text, &row) == nil
}

// lastSigned returns the latest position that files show of a service, or of an opened one that
// continues it. It is zero if they show none. Other ledgers and unopened successors do not count.
func (s fileSet) lastSigned(ctx context.Context, of Position) (latest Position) {
	opened, successors := map[string]uint64{of.Service: of.Recoveries}, map[string]bool{}
	for _, f := range s {
		f.walk(ctx, func(e *ledger.Entry) {
			if row, ok := readRow[tables.ServiceInfo](e, tables.ServiceInfoTable); ok {
				service := lineage.FromRow(&row)
				previous, _ := readRow[string](e, tables.PreviousServiceIdentityTable)
				if _, continues := opened[lineage.KeyOf(previous)]; continues && previous != "" {
					successors[service.Key] = true
				}
				if successors[service.Key] && row.Status == tables.ServiceOpen {
					opened[service.Key] = service.Generation
				}
			}
			key := lineage.SigningKeyID(e)
			recoveries, ok := opened[key]
			if p := (Position{recoveries, key, e.ID().View, e.Seqno}); ok && key != "" &&
				p.After(latest) {
				latest = p
			}
		})
	}
	return latest
}

// newestService returns the row with which the last service in a ledger begins, and its seqno. That
// is 0 if the ledger has the beginning of none. Each service begins a file.
func newestService(d *chunk.Dir) (tables.ServiceInfo, ledger.Seqno) {
	for _, f := range slices.Backward(d.Chunks()) {
		e, err := d.Parse(f.First)
		if err != nil {
			continue // a replay reports damage
		}
		if row, ok := readRow[tables.ServiceInfo](e, tables.ServiceInfoTable); ok {
			return row, f.First
		}
	}
	return tables.ServiceInfo{}, 0
}

var errOpened = errors.New("a signature covers the opening")

// unopenedFrom returns where a successor begins whose files show no signed opening, 0 if there is
// none. Damage before the last file may hide an opening, so then it is 0 too.
func unopenedFrom(d *chunk.Dir) ledger.Seqno {
	row, first := newestService(d)
	if row.Status != tables.ServiceRecovering {
		return 0
	}
	open := false
	err := d.WalkParsed(first, func(e *ledger.Entry, _ chunk.Item) error {
		if open && prefix.IsSignature(e) {
			return errOpened
		}
		row, _ := readRow[tables.ServiceInfo](e, tables.ServiceInfoTable)
		open = open || row.Status == tables.ServiceOpen
		return nil
	})
	files := d.Chunks()
	last := files[len(files)-1]
	if bad, ok := errors.AsType[*chunk.Error](err); err == nil ||
		ok && bad.File == last.Path && !last.Committed && !errors.Is(err, chunk.ErrGap) {
		return first
	}
	return 0
}

// maxSalvaged bounds the addresses that are taken from a damaged ledger.
const maxSalvaged = 16

// salvageAddresses returns where the newest trusted nodes of a damaged ledger answer.
func (s fileSet) salvageAddresses(ctx context.Context) (list []string) {
	for _, f := range s {
		f.walk(ctx, func(e *ledger.Entry) {
			nodes, _ := e.Public.Writes.Map(tables.NodesInfo)
			for _, w := range nodes.Writes {
				var row tables.NodeInfo
				if jsondoc.Unmarshal(w.Value, &row) == nil && row.Status == tables.NodeTrusted {
					at := answerAddress(&row)
					list = append(slices.DeleteFunc(list, func(a string) bool { return a == at }),
						at)
				}
			}
		})
	}
	return list[max(0, len(list)-maxSalvaged):]
}
