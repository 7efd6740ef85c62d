package catchup

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/tests/fixture"
)

func TestEmptyDirectory(t *testing.T) {
	m := newMember(t, 7, 300)
	newJoiner(t, m).run(t, m)
	fixture.Equal(t, m.fetched(), m.Committed().Seqno, "entries fetched")
}

// Files of an earlier node here are kept, and only the rest is fetched.
func TestOwnDirectory(t *testing.T) {
	m := newMember(t, 7, 300)
	j := newJoiner(t, m)
	j.copyFrom(t, m)
	before := m.Committed().Seqno
	first := filepath.Join(j.dir, firstChunk(t, j.dir))
	was := fixture.Must(os.Stat(first))(t)
	m.write(t, 100)
	j.run(t, m)
	fixture.Equal(t, m.fetched(), m.Committed().Seqno-before, "entries were fetched")
	if is, err := os.Stat(first); err != nil || !os.SameFile(was, is) {
		t.Errorf("the first chunk was written anew (%v)", err)
	}
	if left := j.aside(t); len(left) != 0 {
		t.Errorf("set aside although all of it is used: %v", slices.Sorted(maps.Keys(left)))
	}
}

// Each restart finds such a file, and a warning asks for the operator's attention.
func TestAFileThatWasNotCompleteCausesNoWarning(t *testing.T) {
	m := newMember(t, 7, 100)
	j := newJoiner(t, m)
	j.copyFrom(t, m)
	first := filepath.Join(j.dir, firstChunk(t, j.dir))
	fixture.Check(t, os.Rename(first, filepath.Join(j.dir, "ledger_1")))
	j.run(t, m)
	fixture.Contains(t, j.log.String(), "it was not complete")
	fixture.Equal(t, strings.Contains(j.log.String(), "WARN"), false, j.log)
}

func firstChunk(t *testing.T, dir string) string {
	t.Helper()
	d, err := chunk.OpenDir(dir)
	if err != nil || len(d.Chunks()) < 3 || d.First() != 1 {
		t.Fatalf("no chunks: %v", err)
	}
	return d.Chunks()[0].Name.String()
}

// Changes one byte in a directory, at many places. The node still joins with the right ledger, and
// keeps the changed file, so that the operator can examine it.
func TestAnyAlteredByte(t *testing.T) {
	m := newMember(t, 7, 60)
	names := fixture.Must(os.ReadDir(m.dir))(t)
	tried := 0
	for _, e := range names {
		text := fixture.File(t, m.dir, e.Name())
		for _, at := range []int{
			0, 7, 8, 9, 15, 16, 30, len(text) / 3, len(text) / 2, len(text) - 5, len(text) - 1,
		} {
			j := newJoiner(t, m)
			j.copyFrom(t, m)
			spoiled := bytes.Clone(text)
			spoiled[at] ^= 0x41
			j.put(t, e.Name(), string(spoiled))
			j.run(t, m)
			tried++
			left := j.aside(t)
			for name, content := range left {
				if name == e.Name() && content != string(spoiled) {
					t.Errorf("%s was changed when it was set aside", name)
				}
			}
			if len(left) == 0 {
				t.Errorf("byte %d of %s is changed, and nothing is set aside:\n%s",
					at, e.Name(), j.log)
			}
		}
	}
	if tried < 30 {
		t.Errorf("only %d changes were tried", tried)
	}
}

// Puts foreign files into a directory.
func TestDamagedDirectories(t *testing.T) {
	m, foreign := newMember(t, 7, 200), newMember(t, 8, 200)

	for name, put := range map[string]func(t *testing.T, j *joiner){
		"junk": func(t *testing.T, j *joiner) {
			j.put(t, "junk", "x")
			j.put(t, "ledger_7.committed", "y")
		},
		"folder": func(t *testing.T, j *joiner) { j.put(t, "folder/file", "x") },
		"a chunk folder": func(t *testing.T, j *joiner) {
			j.put(t, "ledger_1-5.committed/file", "x")
		},
		"foreign": func(t *testing.T, j *joiner) { j.copyFrom(t, foreign) },
		"empty files": func(t *testing.T, j *joiner) {
			j.put(t, "ledger_1", "")
			j.put(t, "ledger_2-9.committed", "")
		},
		"a recovery":     func(t *testing.T, j *joiner) { j.put(t, "ledger_1.recovery", "x") },
		"an ignored one": func(t *testing.T, j *joiner) { j.put(t, "ledger_1.ignored", "x") },
		"dangling link": func(t *testing.T, j *joiner) {
			link(t, j, "ledger_1-9.committed", "nowhere")
		},
		"link in a loop": func(t *testing.T, j *joiner) { link(t, j, "ledger_1", "ledger_1") },
		"later half": func(t *testing.T, j *joiner) {
			j.copyFrom(t, m)
			remove(t, j, firstChunk(t, j.dir))
		},
		"a gap": func(t *testing.T, j *joiner) {
			j.copyFrom(t, m)
			remove(t, j, nthChunk(t, j.dir, 1))
		},
		"cut open chunk": func(t *testing.T, j *joiner) {
			j.copyFrom(t, m)
			cut(t, j, nthChunk(t, j.dir, -1), 9)
		},
		"cut whole chunk": func(t *testing.T, j *joiner) {
			j.copyFrom(t, m)
			cut(t, j, nthChunk(t, j.dir, 1), 9)
		},
		"grown chunk": func(t *testing.T, j *joiner) {
			j.copyFrom(t, m)
			cut(t, j, nthChunk(t, j.dir, 1), -4)
		},
		"wrong name": func(t *testing.T, j *joiner) {
			j.copyFrom(t, m)
			rename(t, j, nthChunk(t, j.dir, 1), "ledger_1-3.committed")
		},
		"two of one": func(t *testing.T, j *joiner) {
			j.copyFrom(t, m)
			b := fixture.File(t, j.dir, nthChunk(t, j.dir, 0))
			j.put(t, "ledger_1", string(b))
		},
		"aside already": func(t *testing.T, j *joiner) {
			j.put(t, "set-aside/1/a", "x")
			j.put(t, "set-aside/3/b", "y")
		},
		"aside a file": func(t *testing.T, j *joiner) { j.put(t, "set-aside", "x") },
	} {
		both(t, name, func(t *testing.T, joins func(*testing.T, *member) *joiner) {
			j := joins(t, m)
			put(t, j)
			j.run(t, m)
			if name != "later half" && name != "a gap" && len(j.aside(t)) == 0 &&
				!strings.Contains(j.log.String(), "set aside") && name != "aside already" {
				t.Errorf("nothing is set aside:\n%s", j.log)
			}
			warnings := strings.Count(j.log.String(), `WARN msg="catch-up: set aside`)
			if name == "a gap" && warnings != 1 {
				t.Errorf("want a warning only for the file after the gap:\n%s", j.log)
			}
		})
	}
}

func link(t *testing.T, j *joiner, name, to string) {
	t.Helper()
	j.put(t, "other", "x")
	fixture.Check(t, os.Symlink(to, filepath.Join(j.dir, name)))
}

func remove(t *testing.T, j *joiner, name string) {
	t.Helper()
	fixture.Check(t, os.Remove(filepath.Join(j.dir, name)))
}

func rename(t *testing.T, j *joiner, from, to string) {
	t.Helper()
	fixture.Check(t, os.Rename(filepath.Join(j.dir, from), filepath.Join(j.dir, to)))
}

// cut removes bytes at the end of a file, or adds some.
func cut(t *testing.T, j *joiner, name string, bytes int64) {
	t.Helper()
	path := filepath.Join(j.dir, name)
	fixture.Check(t, os.Truncate(path, fixture.Must(os.Stat(path))(t).Size()-bytes))
}

// nthChunk returns the n-th chunk. It counts from the end if n is negative.
func nthChunk(t *testing.T, dir string, n int) string {
	t.Helper()
	d := fixture.Must(chunk.OpenDir(dir))(t)
	list := d.Chunks()
	if n < 0 {
		n += len(list)
	}
	return list[n].Name.String()
}

// A file with the right entries, but with another end than on the other nodes, is not kept.
func TestOtherChunkBoundaries(t *testing.T) {
	m := newMember(t, 7, 200)
	j := newJoiner(t, m)
	w := fixture.Must(chunk.Open(j.dir, chunk.Options{NoSync: true}))(t)
	// The writer gets half a chunk, and the test ends the file itself.
	entries, _, err := m.ReadRange(1, m.Committed().Seqno, 1<<30)
	fixture.Check(t, err)
	fixture.Check(t, w.Append(entries))
	fixture.Check(t, errors.Join(w.Commit(w.Next()-1), w.Close()))
	sameFiles(t, m.dir, j.dir) // the entries alone determine the files
	j.run(t, m)
	fixture.Equal(t, m.fetched(), 0, "entries were fetched although all were there")
}

// Wrong entries from another node are never accepted, and another try helps.
func TestPeerMisbehaves(t *testing.T) {
	broken := errors.New("the line broke")
	for name, spoil := range map[string]func(b []byte) []byte{
		"a byte":      func(b []byte) []byte { b[len(b)/2] ^= 1; return b },
		"a view":      func(b []byte) []byte { b[8+16+8] ^= 1; return b },
		"a seqno":     func(b []byte) []byte { b[8+16] ^= 1; return b },
		"cut":         func(b []byte) []byte { return b[:len(b)-1] },
		"doubled":     func(b []byte) []byte { return append(b, b...) },
		"huge length": func(b []byte) []byte { copy(b[2:8], "\xff\xff\xff\xff\xff\xff"); return b },
		"noise": func([]byte) []byte {
			return []byte("noise that is long enough for a header")
		},
		"nothing": func([]byte) []byte { return nil },
		"end":     nil,
	} {
		both(t, name, func(t *testing.T, joins func(*testing.T, *member) *joiner) {
			m := newMember(t, 7, 100)
			pieces := 0
			rng := rand.New(rand.NewPCG(1, 2)) // a regular pattern could match the requests
			m.spoil = func(b []byte) ([]byte, error) {
				if pieces++; pieces != 2 && rng.IntN(3) != 0 {
					return b, nil
				}
				if spoil == nil {
					return nil, broken
				}
				return spoil(b), nil
			}
			joins(t, m).run(t, m)
			if pieces < 3 {
				t.Fatalf("%d pieces: nothing was spoiled", pieces)
			}
		})
	}
}

// A node that joins does not accept a wrong root from a node of the group.
func TestWrongEnd(t *testing.T) {
	m := newMember(t, 7, 20)
	m.descend = func(d prefix.Descriptor) prefix.Descriptor { d.Root[0] ^= 1; return d }
	j := newJoiner(t, m)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	fixture.Fails(t, fixture.Err(Run(ctx, j.cfg)), "do not make the root")
}

// Files that were not read to the end are not set aside.
func TestStoppedWhileItReads(t *testing.T) {
	m := newMember(t, 7, 200)
	j := newJoiner(t, m)
	j.copyFrom(t, m)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Run(ctx, j.cfg); !errors.Is(err, context.Canceled) || len(j.aside(t)) > 0 {
		t.Errorf("%v, set aside: %d files", err, len(j.aside(t)))
	}
	sameFiles(t, m.dir, j.dir)
}

func TestNowhereToWrite(t *testing.T) {
	m := newMember(t, 7, 20)
	j := newJoiner(t, m)
	j.put(t, "file", "x")
	j.cfg.Dir = filepath.Join(j.dir, "file", "ledger")
	fixture.Fails(t, fixture.Err(Run(t.Context(), j.cfg)), "ledger.directory: ")
}

// TestUntilItVotes: a node starts only where it has a vote. It also takes the entries that came
// meanwhile.
func TestUntilItVotes(t *testing.T) {
	m := newMember(t, 7, 50)
	asked := 0
	m.descend = func(d prefix.Descriptor) prefix.Descriptor {
		if asked++; asked == 2 {
			m.write(t, 50)
		}
		if asked < 4 {
			d.Group.Voters = d.Group.Voters[:1]
		}
		return d
	}
	j := newJoiner(t, m)
	r := fixture.Must(Run(t.Context(), j.cfg))(t)
	defer r.Files.Close()
	if !r.Origin.Group.Has(self) || r.Origin.Last != m.Committed() || asked != 4 {
		t.Errorf("started at %v of %v after %d questions", r.Origin.Last, m.Committed(), asked)
	}
}

// The node that named the end of the ledger has failed, and the others lag. They need this node's
// vote to get as far.
func TestNobodyIsAhead(t *testing.T) {
	m := newMember(t, 7, 50)
	asked := 0
	behind, _ := m.Replica.Descriptor()
	m.write(t, 50)
	m.descend = func(d prefix.Descriptor) prefix.Descriptor {
		if asked++; asked > 1 {
			behind.Group = d.Group
			return behind
		}
		return d
	}
	newJoiner(t, m).run(t, m)
}

// Entries that were fetched before the node had the ledger secret are used later.
func TestPrefetch(t *testing.T) {
	for name, fill := range map[string]func(j *joiner, m *member){
		"into an empty directory": func(*joiner, *member) {},
		"behind an earlier life":  func(j *joiner, m *member) { j.copyFrom(t, m) },
		"beside another service": func(j *joiner, m *member) {
			o := newMember(t, 9, 100)
			j.copyFrom(t, o)
		},
		"after an earlier one": func(j *joiner, m *member) { prefetchAll(t, m, j) },
		"after one of another service": func(j *joiner, m *member) {
			prefetchAll(t, newMember(t, 9, 50), j)
		},
		"beside an earlier one": func(j *joiner, m *member) {
			j.put(t, "prefetched/ledger_1", "x")
		},
	} {
		both(t, name, func(t *testing.T, joins func(*testing.T, *member) *joiner) {
			m := newMember(t, 7, 100)
			j := joins(t, m)
			fill(j, m)
			before := m.Committed().Seqno
			m.write(t, 100)
			m.asked = nil
			reached := prefetchAll(t, m, j)
			if name == "after an earlier one" {
				fixture.Equal(t, m.fetched(), reached-before+1, "the new entries, and one to compare")
			}
			if reached != m.Committed().Seqno {
				t.Fatalf("prefetched up to %d of %d", reached, m.Committed().Seqno)
			}
			m.asked = nil
			j.run(t, m)
			// Without secrets, only entries that are not here show that the other ledger is wrong.
			if unknown := j.cfg.PublicOnly && name == "beside another service"; m.fetched() != 0 &&
				!unknown {
				t.Errorf("%d entries were fetched again: %v\n%s", m.fetched(), m.asked, j.log)
			}
			if pathExists(filepath.Join(j.dir, prefetchDir)) {
				t.Error("the prefetched copy is still there")
			}
		})
	}
}

func TestAnEndedPrefetchBeginsNoFiles(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	f := &prefetchState{Prefetch: &Prefetch{Dir: t.TempDir()}}
	fixture.Fails(t, f.openFiles(ctx, 100), context.Canceled)
	fixture.Equal(t, pathExists(filepath.Join(f.Dir, prefetchDir)), false)
}

// prefetchAll runs a prefetch up to the end of the member's ledger.
func prefetchAll(t *testing.T, m *member, j *joiner) (reached ledger.Seqno) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	p := &Prefetch{Dir: j.dir, Source: m, Log: slog.New(slog.NewTextHandler(j.log, nil)),
		Report: func(_ context.Context, s ledger.Seqno) {
			if reached = s; s >= m.Committed().Seqno {
				cancel()
			}
		}}
	p.Run(ctx)
	return reached
}

// Measures one entry, from the other node to the files.
func BenchmarkCatchUp(b *testing.B) {
	m := newMemberWith(b, 7, 100_000, 5<<20, 1000)
	for b.Loop() {
		j := newJoiner(b, m)
		r := fixture.Must(Run(b.Context(), j.cfg))(b)
		r.Files.Close()
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/float64(m.Committed().Seqno),
		"us/entry")
}
