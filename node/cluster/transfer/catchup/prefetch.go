package catchup

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/node/storage/snapshots"
)

// prefetchInterval is the delay between two requests for new entries, and between two reports.
const prefetchInterval = 500 * time.Millisecond

// maxProbes is how many existing files are compared with the group's ledger before a prefetch
// starts from the first entry.
const maxProbes = 8

// Prefetch fetches the ledger while a node waits for trust.
type Prefetch struct {
	Dir    string // the ledger directory
	Source Source
	// Snapshots finds a snapshot to start after; with nil, the whole ledger is fetched. It has no
	// ledger secret yet.
	Snapshots *snapshots.Chooser
	Log       *slog.Logger
	// Report tells the group that this node has the ledger up to a seqno. It is also called without
	// new entries, to show that the node runs. It must not block.
	Report func(ctx context.Context, held ledger.Seqno)
}

// Run fetches the committed ledger as it grows, until ctx ends. Without ledger secrets, the node
// can check only the format of the entries. The function Run checks everything later. Errors are
// only logged, because the node can join without a prefetch.
func (p *Prefetch) Run(ctx context.Context) {
	f := &prefetchState{Prefetch: p}
	defer f.close()
	for ctx.Err() == nil {
		if err := f.fetchNewEntries(ctx); err != nil && ctx.Err() == nil {
			if text := err.Error(); text != f.lastError {
				f.lastError = text
				p.Log.Info("prefetch: waiting", "err", err)
			}
		}
		if f.files != nil {
			p.Report(ctx, f.files.Next()-1)
		}
		_ = retry.Sleep(ctx, prefetchInterval) // the loop checks ctx
	}
}

type prefetchState struct {
	*Prefetch
	files     *chunk.Writer
	lastError string
}

func (f *prefetchState) close() {
	if f.files != nil {
		_ = f.files.Close() // errors do no harm, because the files are checked before use
	}
}

// fetchNewEntries fetches the entries up to the end that a node of the group names.
func (f *prefetchState) fetchNewEntries(ctx context.Context) error {
	d, err := f.Source.Descriptor(ctx)
	if err != nil {
		return err
	}
	if f.files == nil {
		if err := f.openFiles(ctx, d.Last.Seqno); err != nil {
			return err
		}
	}
	first := f.files.Next()
	if first > d.Last.Seqno {
		return nil
	}
	begun, due, size := time.Now(), time.Now().Add(progressLogInterval), 0
	return f.Source.Entries(ctx, first, d.Last.Seqno, func(piece []byte) error {
		if err := f.files.AppendCommitted(piece); err != nil {
			return err
		}
		size += len(piece)
		if now := time.Now(); now.After(due) {
			due = now.Add(progressLogInterval)
			reached := f.files.Next() - 1
			seconds := now.Sub(begun).Seconds()
			f.Log.Info("prefetch", "seqno", reached, "target", d.Last.Seqno,
				"percent", int(Progress{Seqno: reached, Target: d.Last.Seqno}.Percent()),
				"entries_per_second", int(float64(reached-first)/seconds),
				"kb_per_second", int(float64(size)/seconds/1e3))
			f.Report(ctx, reached)
		}
		return nil
	})
}

// openFiles begins after the entries that the ledger directory already has of the group's ledger,
// or after those of an earlier prefetch.
func (f *prefetchState) openFiles(ctx context.Context, end ledger.Seqno) error {
	after := ledger.Seqno(0)
	if f.Snapshots != nil {
		chooser := *f.Snapshots
		chooser.LacksEarlier = true // only a trusted node is told of them
		if choice := chooser.Choose(ctx, end); choice != nil {
			after = choice.Name.Seqno
			choice.Close()
			f.Log.Info("prefetch: the ledger is needed after a snapshot only", "file", choice.Path)
		}
	}
	if ctx.Err() != nil { // the download has ended early, and the next one goes on with it
		return ctx.Err()
	}
	reached, err := f.findCommonEnd(ctx, after, end)
	if err != nil {
		return err
	}
	if reached > after {
		f.Log.Info("prefetch: the ledger directory holds this service's ledger",
			"after", after, "last", reached)
	}
	waiting := filepath.Join(f.Dir, prefetchDir)
	if pathExists(waiting) {
		if err := f.continueEarlier(ctx, waiting, reached, end); err != nil || f.files != nil {
			return err
		}
		folder, err := NewQuarantineDir(f.Dir)
		if err == nil {
			err = os.Rename(waiting, filepath.Join(folder, prefetchDir))
		}
		if err != nil {
			return err
		}
		f.Log.Warn("prefetch: an earlier one is set aside", "folder", folder)
	}
	f.files, err = chunk.Open(waiting, chunk.Options{First: reached + 1, NoSync: true})
	return err
}

// continueEarlier takes over the files of an earlier prefetch, if they continue the group's ledger
// after a seqno. It returns only errors of other nodes.
func (f *prefetchState) continueEarlier(ctx context.Context, dir string,
	after, end ledger.Seqno) error {
	d, err := chunk.OpenDir(dir)
	if err != nil || len(d.Damaged()) > 0 || d.First() > after+1 || d.Last() <= after ||
		d.Last() > end {
		return nil
	}
	if same, err := f.isGroupsEntry(ctx, d, d.Last()); !same {
		return err
	}
	if files, err := chunk.Continue(dir, d.Last(), chunk.Options{NoSync: true}); err == nil {
		f.files = files
		f.Log.Info("prefetch: an earlier one goes on", "after", d.Last())
	}
	return nil
}

// isGroupsEntry reports whether an entry of a directory is the same as in the group's ledger.
func (f *prefetchState) isGroupsEntry(ctx context.Context, d *chunk.Dir,
	at ledger.Seqno) (same bool, err error) {
	mine, err := d.ReadEntry(at)
	if err != nil {
		return false, nil
	}
	err = f.Source.Entries(ctx, at, at, func(theirs []byte) error {
		same = bytes.Equal(mine, theirs)
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("comparing the entry %d: %w", at, err)
	}
	return same, nil
}

// findCommonEnd finds the last complete file that is the same as in the group's ledger. It compares
// only the last entries of some files. If these are the same, those before them most likely are,
// too, and they are checked later anyway. Files from before a snapshot are not needed.
func (f *prefetchState) findCommonEnd(ctx context.Context,
	after, end ledger.Seqno) (ledger.Seqno, error) {
	d, err := chunk.DirOptions{CommittedOnly: true}.Open(f.Dir)
	if err != nil {
		return after, nil
	}
	var ends []ledger.Seqno
	for _, info := range d.Chunks() {
		if next := after + 1; len(ends) > 0 && info.First != ends[len(ends)-1]+1 ||
			len(ends) == 0 && info.First > next || info.Last > end {
			break
		} else if info.First >= next {
			ends = append(ends, info.Last)
		}
	}
	for probes := 0; len(ends) > 0 && probes < maxProbes; probes++ {
		last := ends[len(ends)-1]
		if same, err := f.isGroupsEntry(ctx, d, last); same || err != nil {
			return last, err
		}
		ends = ends[:len(ends)/2]
	}
	return after, nil
}
