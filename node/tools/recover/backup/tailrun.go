// tailrun.go is the part of a run that brings the tail up to the newest signature.

package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/audit"
)

// stagedTail is a tail that continues the chunks.
type stagedTail struct {
	*auditedChunk
	point *audit.Point
	file  string // on this machine, until copyTail returns
}

// sourceError is the failure of a source to send its newest entries. The run goes on without them.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

// copyTail stores the longest tail. It fetches only the entries that the stored one lacks.
func (r *jobRun) copyTail(ctx context.Context) error {
	file, remove, err := stagingPath(r.Staging, tailName)
	if err != nil {
		return err
	}
	defer remove()
	if err := fetchTail(ctx, r.To, file); err != nil {
		return err
	}
	stored, fault := r.auditStaged(file)
	if stored != nil {
		if fault = r.mark.checkTail(stored.auditedChunk); fault != nil {
			stored = nil
		}
	}
	if fault != nil && !errors.Is(fault, ErrRefused) {
		return fault
	}
	r.tail = stored
	next, isContinued, err := r.fetchNewerTail(ctx, filepath.Dir(file))
	if failed, ok := errors.AsType[sourceError](err); ok && ctx.Err() == nil {
		r.result.Lag.CopyErr, err = failed.error, nil
	}
	if err != nil {
		return err
	}
	if fault != nil || next != nil && stored != nil && !isContinued {
		if err := r.setTailAside(ctx, file, fault); err != nil {
			return err
		}
	}
	if next != nil {
		err = r.To.Overwrite(ctx, tailName, next.file)
	} else if stored == nil && fileSize(file) > 0 { // the chunks have it, or it is set aside
		err = r.To.Replace(ctx, tailName, nil)
	}
	if err == nil {
		r.tail = cmp.Or(next, stored)
		r.updateMark()
	}
	return err
}

// adoptFirstTail does for a backup without chunks what backup.json does for any other. It marks the
// end of the tail, and refuses the source of another ledger.
func (r *jobRun) adoptFirstTail(ctx context.Context) error {
	file, remove, err := stagingPath(r.Staging, tailName)
	if err != nil {
		return err
	}
	defer remove()
	if err := fetchTail(ctx, r.To, file); err != nil {
		return err
	}
	stored, _ := r.auditStaged(file)
	if stored == nil {
		return nil // copyTail deals with a bad one
	}
	r.mark = tailMark{stored.lastID.String(), stored.root.Hex()}
	var first bytes.Buffer
	if err := r.From.CopyEntries(ctx, 1, 1, &first); err != nil {
		return err
	}
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()
	own, err := io.ReadAll(io.LimitReader(in, int64(first.Len())))
	if err == nil && !bytes.Equal(own, first.Bytes()) {
		err = ConflictError(tailName)
	}
	return err
}

// auditStaged returns nil if the chunks have all entries of the file.
func (r *jobRun) auditStaged(file string) (*stagedTail, error) {
	defer os.RemoveAll(file + ".files")
	s, at, err := auditTail(file, file+".files", r.verified, 0)
	if err != nil || s == nil {
		return nil, err
	}
	return &stagedTail{s, at, file}, nil
}

// fetchNewerTail returns the tail that takes the place of r.tail, nil if that stays, and whether it
// continues that one.
func (r *jobRun) fetchNewerTail(ctx context.Context, dir string) (next *stagedTail,
	isContinued bool, err error) {
	if from, ok := r.From.(*Remote); ok { // a node that is behind still gives what it has
		r.result.Lag.TailErr = from.awaitPresent(ctx)
	}
	present, err := r.From.TailAfter(ctx, seqnoOf(r.verified))
	if err != nil {
		return nil, false, sourceError{err}
	}
	stored, last := r.tail, present.Last
	var refused error
	switch {
	case present.Missing == 0:
		return nil, false, nil
	case stored == nil:
	case last.Seqno > stored.Last:
		next, refused = r.extendTail(ctx, stored, last.Seqno, filepath.Join(dir, "longer"))
		if !errors.Is(refused, ErrRefused) {
			return next, true, refused
		}
	case last.View <= stored.lastID.View && r.trustAnchor().verifyPoint(stored.point) == nil:
		return nil, false, nil // the source has nothing newer
	}
	next, err = r.extendTail(ctx, nil, last.Seqno, filepath.Join(dir, "other"))
	if next != nil && stored != nil && !next.supersedes(stored.auditedChunk) {
		return nil, false, refused
	}
	return next, false, err
}

// supersedes reports whether the service went on with these entries, and not with others that
// differ from them: under a later primary, or after a recovery from an older copy.
func (s *auditedChunk) supersedes(other *auditedChunk) bool {
	if s.serviceKey == other.serviceKey {
		return s.lastID.View > other.lastID.View
	}
	return !slices.Contains(other.predecessors, s.serviceKey)
}

// extendTail writes a file with a tail, which may be nil, and the source's entries after it.
func (r *jobRun) extendTail(ctx context.Context, from *stagedTail, last ledger.Seqno,
	file string) (*stagedTail, error) {
	end, keptBytes := seqnoOf(r.verified), int64(0)
	if from != nil {
		if err := copyTailAfter(from.file, end, file); err != nil {
			return nil, err
		}
		end, keptBytes = from.Last, fileSize(file)
	}
	if err := appendEntries(ctx, r.From, end+1, last, file); err != nil {
		return nil, err
	}
	r.result.Bytes += fileSize(file) - keptBytes
	next, err := r.auditStaged(file)
	if err == nil && next == nil {
		err = fmt.Errorf("%w: they are not those that were asked for", ErrRefused)
	}
	if err == nil {
		err = r.trustAnchor().verifyPoint(next.point)
	}
	if err != nil {
		return nil, fmt.Errorf("the entries %d to %d do not continue the backup, and were not copied: %w",
			end+1, last, err)
	}
	if next.point.Recovers() {
		return nil, sourceError{errors.New("the service is being recovered: run the backup again when it is open")}
	}
	return next, nil
}

// updateMark notes where the backup ends now, and warns if it has lost entries.
func (r *jobRun) updateMark() {
	var mark tailMark
	if t := r.tail; t != nil {
		mark = tailMark{t.lastID.String(), t.root.Hex()}
		if !slices.Contains(r.services, t.service) {
			r.services = append(r.services, t.service)
		}
	}
	if was := r.mark.lastID(); was.Seqno > seqnoOf(r.endPoint()) && r.result.Warnings == nil {
		r.result.Warnings = append(r.result.Warnings, fmt.Sprintf(
			"the backup reached %s, but %s has lost entries, and the source lacks them: copy from a node that has them", was, tailName))
	}
	r.mark, r.isUnsaved = mark, r.isUnsaved || mark != r.mark
}

// checkCoversTail runs before a chunk is stored. If the chunk has another transaction at the end of
// the tail, it keeps the tail, since that may be the only copy of what a recovery has dropped.
func (r *jobRun) checkCoversTail(ctx context.Context, s *auditedChunk) error {
	was := r.mark.lastID()
	if was.Seqno < s.First || was.Seqno > s.Last || s.atLeast == was {
		return nil
	}
	file, remove, err := stagingPath(r.Staging, tailName)
	if err != nil {
		return err
	}
	defer remove()
	if err := fetchTail(ctx, r.To, file); err != nil || fileSize(file) == 0 {
		return err
	}
	return r.setTailAside(ctx, file, nil)
}

// setTailAside keeps a tail that the ledger does not continue. fault is why it does not verify.
func (r *jobRun) setTailAside(ctx context.Context, file string, fault error) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()
	sum, _, err := hashReader(in)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s/%s.%.4x", damagedFolder, tailName, sum)
	why := "the service has gone on without the last transactions of the backup, as after a recovery from an older copy"
	if fault != nil {
		why = "the last transactions of the backup were damaged, or the service has gone on without them"
	}
	r.result.Warnings = append(r.result.Warnings, why+": they are kept in "+name)
	return r.To.Overwrite(ctx, name, file)
}
