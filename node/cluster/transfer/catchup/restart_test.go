package catchup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// onMessage is a log that calls a function when it gets a message.
type onMessage struct {
	slog.Handler
	text string
	f    func()
}

func (o onMessage) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == o.text {
		o.f()
	}
	return o.Handler.Handle(ctx, r)
}

// The files of the ledger directory change while they are read. What the node fetched before it was
// trusted is not to blame.
func TestPrefetchedEntriesAreUsedAgain(t *testing.T) {
	m := newMember(t, 1, 200)
	j := newJoiner(t, m)
	j.copyFrom(t, m)
	d := fixture.Must(chunk.DirOptions{CommittedOnly: true}.Open(j.dir))(t)
	first := d.Last() + 1
	j.recovering(t, m, m.Committed().Seqno)
	m.write(t, 100)
	files, err := chunk.Open(filepath.Join(j.dir, prefetchDir),
		chunk.Options{First: first, NoSync: true})
	if err == nil {
		err = m.Entries(t.Context(), first, m.Committed().Seqno, files.AppendCommitted)
	}
	if err == nil {
		err = files.Close()
	}
	fixture.Check(t, err)
	m.asked = nil
	j.cfg.Log = slog.New(onMessage{
		j.cfg.Log.Handler(), "catch-up: files of the ledger directory are used as they are",
		func() { j.forgeFiles(t, j.dir, 0) },
	})
	j.run(t, m)
	fixture.Equal(t, m.fetched(), first-1, "fetched are those of the changed files", j.log)
}

// Changes the flags of entries. No tag covers them, so only the next signed root shows the change.
// The node still joins with the right ledger.
func TestFlags(t *testing.T) {
	m := newMember(t, 7, 60)
	names := fixture.Must(os.ReadDir(m.dir))(t)
	for _, e := range names {
		text := fixture.File(t, m.dir, e.Name())
		offsets := entryOffsets(text)
		for _, n := range []int{0, 1, len(offsets) / 2, len(offsets) - 2, len(offsets) - 1} {
			for _, bit := range []byte{1, 2} {
				if n < 0 || n >= len(offsets) {
					continue
				}
				t.Run(fmt.Sprintf("%s/%d/%d", e.Name(), n, bit), func(t *testing.T) {
					j := newJoiner(t, m)
					j.copyFrom(t, m)
					spoiled := bytes.Clone(text)
					spoiled[offsets[n]+1] ^= bit
					j.put(t, e.Name(), string(spoiled))
					j.run(t, m)
				})
			}
		}
	}
}

// entryOffsets returns where the entries of a chunk begin.
func entryOffsets(file []byte) (list []int) {
	end := int(binary.LittleEndian.Uint64(file))
	if end == 0 {
		end = len(file)
	}
	for at := 8; at < end; {
		h, err := ledger.ParseHeader(file[at:])
		if err != nil {
			break
		}
		list = append(list, at)
		at += int(h.Total())
	}
	return list
}

// fullDiskState is a state that cannot write any more.
type fullDiskState struct{ State }

var errFull = errors.New("no room for the state")

func (fullDiskState) Flush() error { return errFull }

// TestAFailingStateLeavesTheFiles: the files are good, so they must not be set aside.
func TestAFailingStateLeavesTheFiles(t *testing.T) {
	m := newMember(t, 1, 50)
	tx := m.Begin()
	tx.Map("public:m").Put([]byte("large"), make([]byte, 33<<20)) // more than between two flushes
	fixture.Must(m.Submit(tx, consensus.SubmitOptions{}))(t)
	m.write(t, 50)
	j := newJoiner(t, m)
	j.copyFrom(t, m)
	j.cfg.State = fullDiskState{j.cfg.State}
	fixture.Fails(t, fixture.Err(Run(t.Context(), j.cfg)), errFull)
	if aside := j.aside(t); len(aside) > 0 {
		t.Errorf("%d files are set aside\n%s", len(aside), j.log)
	}
}
