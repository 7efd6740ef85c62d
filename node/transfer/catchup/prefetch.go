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
	"concordat/node/snapshots"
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
	// new entries, to show that the node runs.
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
				"mb_per_second", int(float64(size)/seconds/1e6))
			f.Report(ctx, reached)
		}
		return nil
	})
}

// openFiles begins after the entries that the ledger directory already has of the group's ledger.
// It sets an earlier prefetch aside.
func (f *prefetchState) openFiles(ctx context.Context, end ledger.Seqno) error {
	waiting := filepath.Join(f.Dir, prefetchDir)
	if pathExists(waiting) {
		folder, err := NewQuarantineDir(f.Dir)
		if err == nil {
			err = os.Rename(waiting, filepath.Join(folder, prefetchDir))
		}
		if err != nil {
			return err
		}
		f.Log.Warn("prefetch: an earlier one is set aside", "folder", folder)
	}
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
	reached, err := f.findCommonEnd(ctx, after, end)
	if err != nil {
		return err
	}
	if reached > after {
		f.Log.Info("prefetch: the ledger directory holds this service's ledger",
			"after", after, "last", reached)
	}
	f.files, err = chunk.Open(waiting, chunk.Options{First: reached + 1, NoSync: true})
	return err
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
		same := false
		mine, err := d.ReadEntry(last)
		if err == nil {
			err = f.Source.Entries(ctx, last, last, func(theirs []byte) error {
				same = bytes.Equal(mine, theirs)
				return nil
			})
			if err != nil {
				return 0, fmt.Errorf("comparing the entry %d: %w", last, err)
			}
		}
		if same {
			return last, nil
		}
		ends = ends[:len(ends)/2]
	}
	return after, nil
}
