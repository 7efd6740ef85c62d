// repair.go replaces the damaged files of a backup by those of other copies. It deletes nothing:
// the damaged bytes move to the folder damaged.

package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
)

// maxRepairRounds bounds the repairs of one verification. A chunk that is back can show damage in
// the one before it, and proves snapshots.
const maxRepairRounds = 3

// scanAndRepair scans a backup, and does so again after each round of repairs. So a file counts as
// repaired only when it was read back from the store, and verified among the others.
func (c *Check) scanAndRepair(ctx context.Context) (*checkRun, error) {
	var replaced []string
	for round := 0; ; round++ {
		run, err := c.scan(ctx, nil)
		if err != nil {
			return run, err
		}
		r := &repairRun{checkRun: run, replaced: replaced}
		if round < maxRepairRounds {
			r.repairAll(ctx)
		}
		if len(r.replaced) == len(replaced) {
			run.verdict.Repaired = slices.DeleteFunc(replaced, func(name string) bool {
				return run.faults[name] != nil
			})
			return run, ctx.Err()
		}
		replaced = r.replaced
	}
}

// repairRun is one round of repairs after a scan.
type repairRun struct {
	*checkRun
	replaced []string // in this round, or an earlier one
}

// repairAll tries each damaged file. Chunks go from the newest, as each proves the one before it.
func (r *repairRun) repairAll(ctx context.Context) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(r.faults)), func(name string) bool {
		return isStray(name) || slices.Contains(r.replaced, name) ||
			errors.Is(r.faults[name], errStray) || errors.Is(r.faults[name], errUnproven)
	})
	for _, gap := range slices.Backward(parseChunkNames(slices.Values(names))) {
		r.repairGap(ctx, gap)
	}
	for _, n := range parseSnapshotNames(slices.Values(names)) {
		r.repairSnapshot(ctx, n)
	}
	for _, name := range names {
		if path.Dir(name) == modelFolder {
			r.repairFile(ctx, name, func(from Source) (Object, error) {
				return findModel(ctx, from, path.Base(name))
			}, verifyModel)
		}
	}
}

// repairGap fetches the chunks of a range from its end, and what is left from its beginning.
func (r *repairRun) repairGap(ctx context.Context, gap chunk.Name) {
	for gap.First <= gap.Last {
		s := r.repairChunk(ctx, gap, gap.Last)
		if s == nil {
			break
		}
		gap.Last = s.First - 1
	}
	for gap.First <= gap.Last && r.versions[ledgerFolder+"/"+gap.String()] == "" {
		s := r.repairChunk(ctx, gap, gap.First)
		if s == nil {
			break
		}
		gap.First = s.Last + 1
	}
}

// repairChunk stores the chunk that has an entry of a gap. It returns nil if no source has it.
func (r *repairRun) repairChunk(ctx context.Context, gap chunk.Name,
	seqno ledger.Seqno) (s *auditedChunk) {
	ok := r.repairFile(ctx, ledgerFolder+"/"+gap.String(), func(from Source) (Object, error) {
		o, err := from.Chunk(ctx, seqno)
		n, _ := chunk.ParseName(o.Name)
		fits := gap.First <= n.First && n.First <= seqno && seqno <= n.Last && n.Last <= gap.Last
		if err == nil && !fits {
			err = fmt.Errorf("it has %.80q, which does not fit", o.Name)
		}
		return o, err
	}, func(file string) (err error) {
		if s, _, err = r.auditAlone(file); err != nil {
			return err
		}
		return r.checkFits(s)
	})
	if !ok {
		return nil
	}
	before := slices.DeleteFunc(slices.Clone(r.chunks), func(c *auditedChunk) bool {
		return c.Last >= s.First
	})
	after := slices.DeleteFunc(r.chunks, func(c *auditedChunk) bool { return c.First <= s.Last })
	r.chunks = slices.Concat(before, []*auditedChunk{s}, after)
	return s
}

// checkFits checks that a chunk is of this ledger, and not only of this service.
func (r *repairRun) checkFits(s *auditedChunk) error {
	before, next := findProven(r.chunks, s.First-1), findProven(r.chunks, s.Last+1)
	switch {
	case next != nil && next.rootBefore == s.root:
		return nil
	case next != nil:
		return errUnlinked
	case before != nil && before.root != s.rootBefore:
		return errors.New("it does not continue the file before it")
	case !r.trusted.signed(s):
		return errUnproven
	}
	return r.compareWithManifest(s)
}

func (r *repairRun) repairSnapshot(ctx context.Context, n snapshot.Name) {
	if findProven(r.chunks, n.Evidence) == nil {
		return // nothing could prove the new file
	}
	r.repairFile(ctx, snapshotFolder+"/"+n.String(), func(from Source) (Object, error) {
		return from.Snapshot(ctx, n)
	}, r.verifySnapshot)
}

// repairFile stores the file of the first source that has a good one. Failures become warnings.
func (r *repairRun) repairFile(ctx context.Context, name string,
	find func(Source) (Object, error), verify func(file string) error) bool {
	for i, from := range r.Sources {
		if err := r.Pacer.pause(ctx); err != nil {
			break
		}
		o, err := find(from)
		if err == nil {
			err = r.replaceFile(ctx, from, path.Dir(name), o, verify)
		}
		if err == nil {
			return true
		}
		r.verdict.Warnings = slices.Compact(append(r.verdict.Warnings,
			fmt.Sprintf("%s is not repaired from source %d: %v", name, i+1, err)))
	}
	return false
}

func (r *repairRun) replaceFile(ctx context.Context, from Source, folder string, o Object,
	verify func(file string) error) error {
	name := folder + "/" + o.Name
	if isStray(name) {
		return fmt.Errorf("%.80q is no file of a backup", o.Name)
	}
	file, remove, err := stagingPath(r.Staging, name)
	if err != nil {
		return err
	}
	defer remove()
	if _, err := fetchToFile(ctx, from, o, file); err != nil {
		return err
	}
	if err := verify(file); err != nil {
		return err
	}
	if err := r.keepDamaged(ctx, name, file+".damaged"); err != nil {
		return err
	}
	if err := r.From.Overwrite(ctx, name, file); err != nil {
		return err
	}
	r.replaced = append(r.replaced, name)
	return nil
}

// keepDamaged copies what can be read of an object into the folder damaged, by way of a file.
func (r *repairRun) keepDamaged(ctx context.Context, name, file string) error {
	err := copyObject(ctx, r.From, name, file)
	if err != nil && !errors.As(err, &readError{}) {
		return err
	}
	if fileSize(file) == 0 {
		return nil
	}
	return r.From.Overwrite(ctx, damagedFolder+"/"+path.Base(name), file)
}
