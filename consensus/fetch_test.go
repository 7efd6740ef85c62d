package consensus_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// shrinkTail makes the log evict entries as soon as they are committed.
func shrinkTail(_ uint64, cfg *consensus.Config) {
	cfg.TailBytes, cfg.MaxLogSegments, cfg.SigRate = 1, 8, -1
}

// lagFollower cuts a follower off while others write n times.
func (c *cluster) lagFollower(n int) *member {
	c.t.Helper()
	follower := c.follower()
	c.net.isolate(follower.id, true)
	for range n {
		c.write(2)
	}
	return follower
}

func TestAFollowerCatchesUpFromTheLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, func(_ uint64, cfg *consensus.Config) {
			cfg.TailBytes, cfg.SigRate = 1, -1
		})
		m := c.lagFollower(50)
		c.net.isolate(m.id, false)
		c.expectAgreement()
		fixture.Equal(t, c.net.fetches, 0, "fetches for what the log has")
	})
}

func TestACongestedFollowerTakesNoEntriesUntilItHasMemory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var congested atomic.Uint64
		c := newCluster(t, 3, func(id uint64, cfg *consensus.Config) {
			cfg.Congested = func() bool { return congested.Load() == id }
		})
		c.write(1)
		m, view := c.follower(), c.primary().Last().View
		time.Sleep(time.Second)
		c.net.set(func() { clear(c.net.appended) })
		congested.Store(m.id)
		c.write(1)
		before := m.Last()
		c.write(20)
		time.Sleep(time.Minute)
		fixture.Equal(t, m.Last(), before)
		congested.Store(0)
		fixture.Equal(t, c.write(1).View, view, "the view")
		time.Sleep(time.Second)
		c.net.set(func() {
			fixture.Equal(t, len(c.net.appended), 2)
			for _, bytes := range c.net.appended {
				fixture.Equal(t, c.net.appended[m.id], bytes, "no entry came twice")
			}
		})
		c.expectAgreement()
	})
}

func TestAFollowerCatchesUpByFetching(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, shrinkTail)
		for range 3 {
			m := c.lagFollower(30)
			c.net.set(func() { c.net.fetches = 0 })
			c.net.isolate(m.id, false)
			c.waitUntil("it has caught up", func() bool {
				return m.Committed() == c.primary().Committed()
			})
			if c.net.fetches == 0 {
				t.Error("the log had everything")
			}
			c.write(1)
		}
		c.expectAgreement()
	})
}

// A peer's disk may return anything, and a connection may end. Neither harms the fetching node.
func TestFailedFetchIsRetried(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, shrinkTail)
		m := c.lagFollower(30)
		tries := 0
		c.net.set(func() {
			c.net.corrupt = func(entries []byte) ([]byte, error) {
				switch tries++; tries {
				case 1:
					return nil, errors.New("the connection was lost")
				case 2:
					entries[len(entries)/2] ^= 1
				case 3:
					return entries[:len(entries)-1], nil
				case 4:
					return append(entries, entries...), nil
				}
				return entries, nil
			}
		})
		c.net.isolate(m.id, false)
		c.expectAgreement()
		if tries < 5 {
			t.Errorf("%d tries", tries)
		}
	})
}

// A fetch whose connection breaks again and again goes on where it was, at any peer.
func TestAnInterruptedFetchResumes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, shrinkTail)
		m := c.lagFollower(30)
		pieces, seen := 0, map[string]bool{}
		c.net.set(func() {
			c.net.corrupt = func(entries []byte) ([]byte, error) {
				if pieces++; pieces%3 == 0 {
					return nil, errors.New("the connection was lost")
				}
				if seen[string(entries)] {
					t.Error("a piece was fetched twice")
				}
				seen[string(entries)] = true
				return entries, nil
			}
		})
		c.net.isolate(m.id, false)
		c.expectAgreement()
		if pieces < 4 {
			t.Errorf("%d pieces: the fetch was not interrupted", pieces)
		}
	})
}

// The primary sends a damaged piece and then fails, so another peer continues after wrong bytes.
// That peer's connection breaks now and then.
func TestAResumedFetchGetsRidOfWrongBytes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, shrinkTail)
		m, primary := c.lagFollower(30), c.primary().id
		pieces, damaged := 0, false
		c.net.set(func() {
			c.net.corrupt = func(entries []byte) (_ []byte, err error) {
				c.net.set(func() {
					switch {
					case c.net.fetchedFrom != primary:
						if pieces, damaged = pieces+1, false; pieces%3 == 0 {
							err = errors.New("the connection was lost")
						}
					case damaged:
						err = errors.New("the file cannot be read")
					default:
						entries[len(entries)-1], damaged = entries[len(entries)-1]^1, true
					}
				})
				return entries, err
			}
		})
		c.net.isolate(m.id, false)
		time.Sleep(time.Minute) // each attempt waits for another offer
		c.expectAgreement()
	})
}

// A node does not wait for ever for a peer that sends nothing, but it waits for a slow one. The log
// shows the progress.
func TestFetchIdleTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var log bytes.Buffer
		c := newCluster(t, 3, func(id uint64, cfg *consensus.Config) {
			shrinkTail(id, cfg)
			if id == 3 {
				cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
			}
		})
		if c.primary().id == 3 {
			t.Fatal("the third node leads")
		}
		m := c.nodes[2]
		c.net.isolate(m.id, true)
		for range 30 {
			c.write(2)
		}
		c.net.set(func() { c.net.hang, c.net.slow = 1, 500*time.Millisecond })
		c.net.isolate(m.id, false)
		c.expectAgreement()
		fixture.Contains(t, log.String(), "no progress for 10s",
			"fetching entries that this node lacks", "mb_per_second=",
			"this node has caught up from a peer")
	})
}

// A fetch that hangs does not keep a node from stopping.
func TestStopEndsAFetch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, shrinkTail)
		m := c.lagFollower(30)
		c.net.set(func() { c.net.hang, c.net.fetches = 1000, 0 })
		c.net.isolate(m.id, false)
		c.waitUntil("it fetches", func() bool {
			c.net.mu.Lock()
			defer c.net.mu.Unlock()
			return c.net.fetches > 0
		})
		from := time.Now()
		m.stop()
		if took := time.Since(from); took > time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

func TestAGapThatIsTooLargeStopsTheNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, func(id uint64, cfg *consensus.Config) {
			shrinkTail(id, cfg)
			cfg.FetchBytes = 20_000
		})
		m := c.lagFollower(40)
		c.net.isolate(m.id, false)
		m.mustFail("too far behind", "restart it")
		c.write(1)
	})
}

// If one peer sends too much, the node does not stop but fetches from another one. It stops only
// when both do: then the gap is really that large.
func TestOversizedFetchIsRetriedAtAnotherPeer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, func(id uint64, cfg *consensus.Config) {
			shrinkTail(id, cfg)
			cfg.FetchBytes = 1_000_000
		})
		m := c.lagFollower(30)
		tries := 0
		c.net.set(func() {
			c.net.corrupt = func(entries []byte) ([]byte, error) {
				if tries++; tries == 1 {
					return make([]byte, 1_000_001), nil
				}
				return entries, nil
			}
		})
		c.net.isolate(m.id, false)
		c.expectAgreement()
	})
}

func TestASignatureThatDoesNotVerifyStopsTheFollower(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var refuse atomic.Bool
		var victim atomic.Uint64
		c := newCluster(t, 3, func(id uint64, cfg *consensus.Config) {
			cfg.Verifier = refusingVerifier{cfg.Verifier, func() bool {
				return refuse.Load() && victim.Load() == id
			}}
		})
		m := c.follower()
		victim.Store(m.id)
		refuse.Store(true)
		last := c.write(1)
		m.mustFail(fmt.Sprintf("the signature at %d.", last.View), "does not verify",
			"the key is unknown")
		if got := m.Committed(); got.Seqno >= last.Seqno || m.TxStatus(last) == "Committed" {
			t.Errorf("it calls %v committed", got)
		}
		c.write(1)
	})
}

type refusingVerifier struct {
	consensus.Verifier
	refuse func() bool
}

func (r refusingVerifier) Verify(id ledger.TxID, root ledger.Digest, writes ledger.WriteSet) error {
	if r.refuse() {
		return errors.New("the key is unknown")
	}
	return r.Verifier.Verify(id, root, writes)
}

// A leader whose disk fails stops acknowledging, lets another one lead, and stops.
func TestADiskErrorOfALeaderMovesTheLeadership(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var broken atomic.Uint64
		c := newCluster(t, 3, func(id uint64, cfg *consensus.Config) {
			cfg.FS = failingFS{chunk.OS, func() bool { return broken.Load() == id }}
			// each signature transaction ends a chunk, so that new files are made all the time
			cfg.ChunkSize = 1
		})
		var x ackedTxs
		stop := c.load(&x)
		old := c.nodes[0]
		if c.primary() != old {
			t.Fatal("the first node does not lead")
		}
		time.Sleep(200 * time.Millisecond) // of load
		view := old.View()
		broken.Store(old.id)
		old.mustFail("write the ledger", "input/output error")
		p := c.primary()
		if p == nil || p.View() != view+1 {
			t.Errorf("nobody leads yet, or after more than one election")
		}
		stop()
		c.write(1)
		x.check(t, c.primary())
	})
}

// failingFS is a disk that fails from some moment on.
type failingFS struct {
	chunk.FS
	failed func() bool
}

type failingFile struct {
	chunk.File
	failed func() bool
}

var errDisk = errors.New("input/output error")

func (f failingFS) Create(name string) (chunk.File, error) {
	file, err := f.FS.Create(name)
	return failingFile{file, f.failed}, err
}

func (f failingFile) WriteAt(b []byte, at int64) (int, error) {
	if f.failed() {
		return 0, errDisk
	}
	return f.File.WriteAt(b, at)
}

func (f failingFile) Sync() error {
	if f.failed() {
		return errDisk
	}
	return f.File.Sync()
}

// forgeries returns messages from p to m that p would never send.
func forgeries(p, m *member) map[string]*consensus.Message {
	d, _ := p.Descriptor()
	view, next := p.View(), d.Index+1
	header := func(kind raftpb.MessageType) *consensus.Message {
		return &consensus.Message{Type: kind.Enum(), From: &p.id, To: &m.id, Term: &view}
	}
	entry := func(data []byte) *consensus.Message {
		app := header(raftpb.MsgApp)
		app.Index, app.LogTerm, app.Commit = &d.Index, &d.Term, &d.Index
		app.Entries = []*raftpb.Entry{{Index: &next, Term: &view, Data: data}}
		return app
	}
	old, _, err := p.ReadRange(d.Last.Seqno, d.Last.Seqno, 1)
	if err != nil {
		panic(err)
	}
	list := map[string]*consensus.Message{
		"garbage": entry([]byte("garbage")),
		"a segment of garbage": entry(append([]byte{
			0xC5, 1, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0,
		}, random(100)...)),
		"a segment that was there": entry(append([]byte{
			0xC5, 1, 0, 0, 1, 0, 0, 0, byte(d.Last.Seqno),
			byte(d.Last.Seqno >> 8), 0, 0, 0, 0, 0, 0,
		}, old...)),
		"a proposal":                    header(raftpb.MsgProp),
		"a message that only raft has":  header(raftpb.MsgHup),
		"a message of no known type":    header(99),
		"a commit of what is not there": header(raftpb.MsgHeartbeat),
		"a snapshot of nothing":         header(raftpb.MsgSnap),
		"somebody else's":               header(raftpb.MsgHeartbeat),
	}
	far, other := uint64(1<<40), uint64(99)
	list["a commit of what is not there"].Commit = &far
	list["somebody else's"].To = &other
	return list
}

// A message that no honest peer sends is refused with an error that the caller can count, and has
// no effect.
func TestAForgedMessageIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		p, m := c.primary(), c.follower()
		c.waitUntil("both have the same", func() bool {
			return m.Committed() == p.Last() && p.Committed() == p.Last()
		})
		for name, forge := range forgeries(p, m) {
			if err := m.Receive(forge); !errors.As(err, new(*consensus.Forged)) {
				t.Errorf("%s: %v", name, err)
			}
		}
		c.write(1)
		c.expectAgreement()
		fixture.Equal(t, c.net.forged, 0, "honest messages were called forged")
	})
}

func TestReadRangeGivesOnlyWhatIsCommitted(t *testing.T) {
	gate := make(chan struct{})
	open := make(chan struct{})
	close(open)
	s := &switchableSigner{signer: newSigner(t)}
	s.gate.Store(&open)
	n := start(t, func(c *consensus.Config) { c.Signer, c.TailBytes, c.ChunkSize = s, 1000, 2000 })
	for i := range 20 {
		n.wait(t, n.put(t, "m", fmt.Sprint(i), strings.Repeat("v", 100)))
	}
	to := n.Committed().Seqno
	var all []byte
	pieces := 0
	for next := ledger.Seqno(1); next <= to; pieces++ {
		b, after, err := n.ReadRange(next, to+100, 700)
		if err != nil || after <= next {
			t.Fatalf("from %d: %d, %v", next, after, err)
		}
		all, next = append(all, b...), after
	}
	var want []byte
	for s := ledger.Seqno(1); s <= to; s++ {
		raw := fixture.Must(n.ReadEntry(s))(t)
		want = append(want, raw...)
		alone, _, err := n.ReadRange(s, s, 1<<20) // not the rest of its segment
		fixture.Check(t, err)
		fixture.Equal(t, string(alone), string(raw), s)
	}
	if string(all) != string(want) || pieces < 10 {
		t.Errorf("%d bytes in %d pieces, want %d", len(all), pieces, len(want))
	}
	s.gate.Store(&gate)
	n.put(t, "m", "pending", "v")
	if _, _, err := n.ReadRange(to+1, to+1, 1000); !errors.Is(err, consensus.ErrUncommitted) {
		t.Errorf("what is pending is shown: %v", err)
	}
	if _, _, err := n.ReadRange(0, 1, 1000); err == nil {
		t.Error("there is no entry 0")
	}
	close(gate)
}

// switchableSigner signs when the current gate is open.
type switchableSigner struct {
	*signer
	gate atomic.Pointer[chan struct{}]
}

func (s *switchableSigner) SignNode(root ledger.Digest,
	id ledger.TxID) (consensus.NodeSignature, error) {
	<-*s.gate.Load()
	return s.signer.SignNode(root, id)
}

// The primary's own files are missing or damaged. A follower gets the entries that it lacks from
// the others.
func TestThePrimarysFilesAreLost(t *testing.T) {
	for name, lose := range map[string]func(path string) error{
		"removed": os.Remove,
		"damaged": func(path string) error {
			b, err := os.ReadFile(path)
			for i := 100; i < len(b); i += 500 {
				b[i] ^= 1
			}
			return errors.Join(err, os.WriteFile(path, b, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newCluster(t, 3, func(_ uint64, cfg *consensus.Config) {
					cfg.TailBytes, cfg.SigRate = 1, -1
				})
				m := c.lagFollower(100)
				files, err := filepath.Glob(filepath.Join(c.primary().dir, "*.committed"))
				if err != nil || len(files) < 2 {
					t.Fatalf("%v %v", files, err)
				}
				for _, path := range files {
					fixture.Check(t, lose(path))
				}
				c.net.isolate(m.id, false)
				c.waitUntil("it has caught up", func() bool {
					return m.Committed() == c.primary().Committed()
				})
			})
		})
	}
}
