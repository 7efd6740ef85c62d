package follow

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
)

// ledgerFiles returns the content of a follower's ledger files, by their names.
func ledgerFiles(t *testing.T, o Options) map[string]string {
	files := map[string]string{}
	for _, e := range fixture.Must(os.ReadDir(filepath.Join(o.Dir, ledgerdir.Folder)))(t) {
		files[e.Name()] = string(fixture.File(t, o.Dir, ledgerdir.Folder, e.Name()))
	}
	return files
}

// Only a later root covers the tag of a signature, so the audit of the copy ends with the changed
// one. It must be replaced although its file was complete.
func TestAChangeAtTheEndOfACompleteFileIsRepaired(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	whole := r.options(t, r.node("node"))
	f := caughtUp(t, whole)
	for _, n := range fixture.Must(ledgerdir.Select(ledgerdir.NamesPerPass, ledgerdir.OldestFirst,
		ledgerdir.IsFinal,
		f.Ledger()))(t) {
		for _, alone := range []bool{false, true} {
			o := r.options(t, r.node("node"))
			fixture.Check(t, os.CopyFS(o.Dir, os.DirFS(whole.Dir)))
			name := filepath.Join(o.Dir, ledgerdir.Folder, n.String())
			b := fixture.File(t, name)
			const position = 4
			last := len(b) - position*int(n.Last-n.First+1) - len(r.entries[n.Last-1])
			b[last+ledger.HeaderSize] ^= 1
			if fixture.Write(t, name, b); alone {
				runWithoutNodes(t, o)
			}
			r.checkCopy(t, caughtUp(t, o))
			fixture.Equal(t, maps.Equal(ledgerFiles(t, o), ledgerFiles(t, whole)), true, n)
		}
	}
}

// A new follower has the certificate of a recovered service, and a node fails or the follower is
// killed on the way there. The copy alone does not show that its entries lead to that service.
func TestARootOnTheRouteToTheNamedServiceStaysInTheCopy(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	for _, killed := range []bool{false, true} {
		node, honest := r.node("node"), r.node("honest")
		honest.entriesPerResponse = 3
		o := r.options(t, node)
		o.MaxUnsigned = 1 << 20
		f := openFollower(t, o)
		node.respond = func(ctx context.Context, from ledger.Seqno) ([]byte, error) {
			if f.view.Load().headSeqno() > 20 {
				return nil, errors.New("no route")
			}
			return honest.Entries(ctx, from, 0)
		}
		if killed { // before the end of the read
			fixture.Fails(t, f.verifier.readFrom(t.Context(), f.sources[0], 0), "no route")
			f.publishEnd()
		} else {
			fixture.Fails(t, f.CatchUp(t.Context()), "no route")
		}
		w := fixture.Must(NewWatcher(o.Dir, WatchOptions{Interval: time.Hour}))(t)
		fixture.Check(t, w.Run(t.Context(), f))
		f.crash()
		runWithoutNodes(t, o)
		if root, err := memdir.In(o.Dir).Root(); killed {
			fixture.Fails(t, err, os.ErrNotExist)
		} else {
			fixture.Check(t, errors.Join(err, verifyAsBackup(t, o)))
			fixture.Equal(t, root.ID, f.Head().ID)
		}
	}
}
