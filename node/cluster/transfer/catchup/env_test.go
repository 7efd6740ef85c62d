package catchup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// signer makes empty signatures, because a catch-up checks roots and no signatures.
type signer struct{}

func (signer) SignNode(ledger.Digest, ledger.TxID) (consensus.NodeSignature, error) {
	return consensus.NodeSignature{NodeID: "n0", CertPEM: "cert", DER: []byte{1}}, nil
}

func (signer) SignService(ledger.Digest, ledger.TxID) ([]byte, error) { return []byte{2}, nil }

// member is a node with the ledger. It has a real replica and real files.
type member struct {
	*consensus.Replica
	dir   string
	chain *secret.Chain

	mu      sync.Mutex
	asked   [][2]ledger.Seqno // the entries that others asked for, from first to last
	spoil   func(piece []byte) ([]byte, error)
	descend func(prefix.Descriptor) prefix.Descriptor
}

const self = 77 // raft id of the joiner

func newMember(t testing.TB, key byte, count int) *member {
	t.Helper()
	return newMemberWith(t, key, count, 4<<10, 5)
}

// newMemberWith makes a member with another size of chunks and another number of transactions for
// each signature.
func newMemberWith(t testing.TB, key byte, count int, chunkSize uint64, perSignature int) *member {
	t.Helper()
	s := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{key}, secret.Size)))(t)
	m := &member{dir: t.TempDir(), chain: &secret.Chain{}}
	fixture.Check(t, m.chain.Add(1, s, nil))
	store := kv.NewMemory()
	m.Replica = fixture.Must(consensus.Start(consensus.Config{
		ID: 1, Dir: m.dir, Store: store, Secrets: m.chain, Signer: signer{}, ChunkSize: chunkSize,
		Sync: consensus.SyncNone, SigRate: -1, SigTxCount: perSignature,
		OnFatal: func(err error) { t.Errorf("member: %v", err) },
	}))(t)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_ = m.Stop(ctx)
		_ = store.Close()
	})
	m.write(t, count)
	return m
}

// write adds transactions and waits until the files have the last one.
func (m *member) write(t testing.TB, count int) {
	t.Helper()
	var last ledger.TxID
	for i := range count {
		tx := m.Begin()
		tx.Map("public:m").Put(fmt.Appendf(nil, "key %d", i%1000),
			bytes.Repeat([]byte{byte(i)}, 50))
		tx.Map("private").Put(fmt.Appendf(nil, "key %d", i%1000), fmt.Appendf(nil, "secret %d", i))
		id, err := m.Submit(tx, consensus.SubmitOptions{})
		if errors.Is(err, consensus.ErrTooManyPending) {
			time.Sleep(time.Millisecond)
			continue
		}
		fixture.Check(t, err)
		last = id
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	fixture.Check(t, m.WaitCommitted(ctx, last))
	m.settle(t)
}

// Descriptor implements Source. It gives the joiner a vote.
func (m *member) Descriptor(context.Context) (prefix.Descriptor, error) {
	d, ok := m.Replica.Descriptor()
	if !ok {
		return d, errors.New("nothing is committed")
	}
	d.Group.Voters = append(d.Group.Voters, self)
	if m.descend != nil {
		d = m.descend(d)
	}
	b := d.Marshal()
	return prefix.ParseDescriptor(b)
}

// Entries implements Source.
func (m *member) Entries(_ context.Context, first, last ledger.Seqno, f func([]byte) error) error {
	m.mu.Lock()
	m.asked = append(m.asked, [2]ledger.Seqno{first, last})
	m.mu.Unlock()
	for first <= last {
		piece, next, err := m.ReadRange(first, last, 8<<10)
		if err != nil {
			return err
		}
		if m.spoil != nil {
			if piece, err = m.spoil(bytes.Clone(piece)); err != nil {
				return err
			}
		}
		if err := f(piece); err != nil {
			return err
		}
		first = next
	}
	return nil
}

// fetched returns how many entries were asked for so far.
func (m *member) fetched() (n ledger.Seqno) {
	for _, a := range m.asked {
		n += a[1] - a[0] + 1
	}
	return n
}

// joiner is a node that catches up.
type joiner struct {
	dir   string
	state *kv.Store
	log   *strings.Builder
	cfg   Config
}

func newJoiner(t testing.TB, m *member) *joiner {
	t.Helper()
	j := &joiner{
		dir: filepath.Join(t.TempDir(), "ledger"), state: memory.Store(t),
		log: &strings.Builder{},
	}
	j.cfg = Config{
		Dir: j.dir, NoSync: true, Self: self, Secrets: prefix.ChainSecrets{Chain: m.chain},
		State: checked{j.state, t, m}, Source: m, Now: time.Now,
		Log: slog.New(slog.NewTextHandler(j.log, nil)),
	}
	return j
}

// checked is a state that fails the test if an entry is applied that the member does not have. A
// later correction would not help, because the hooks have seen the wrong entry.
type checked struct {
	*kv.Store
	t testing.TB
	m *member
}

func (c checked) Apply(id ledger.TxID, ws ledger.WriteSet) {
	if _, bench := c.t.(*testing.B); !bench {
		c.compare(id, ws)
	}
	c.Store.Apply(id, ws)
}

func (c checked) compare(id ledger.TxID, ws ledger.WriteSet) {
	raw, _, err := c.m.ReadRange(id.Seqno, id.Seqno, 1)
	var e *ledger.Entry
	if err == nil {
		e, err = ledger.ParseEntry(raw)
	}
	fixture.Check(c.t, err)
	var public ledger.WriteSet
	for _, w := range ws {
		if ledger.IsPublic(w.Name) {
			public = append(public, w)
		}
	}
	fixture.DeepEqual(c.t, public, e.Public.Writes, id,
		"is applied, and is another one in the ledger")
}

// recovering makes the joiner join a service that is being recovered. It has no ledger secret for
// entries up to a seqno.
func (j *joiner) recovering(t testing.TB, m *member, to ledger.Seqno) *joiner {
	t.Helper()
	s, _ := m.chain.At(1)
	late := &secret.Chain{}
	fixture.Check(t, late.Add(to+1, s, nil))
	j.cfg.Secrets, j.cfg.PublicOnly, j.cfg.PublicTo = prefix.ChainSecrets{Chain: late}, true, to
	return j
}

// both runs a test for the two ways to join: with the secrets for the whole ledger, and while the
// service is being recovered.
func both(t *testing.T, name string, f func(t *testing.T,
	joins func(*testing.T, *member) *joiner)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		f(t, func(t *testing.T, m *member) *joiner { return newJoiner(t, m) })
	})
	t.Run(name+", recovering", func(t *testing.T) {
		f(t, func(t *testing.T, m *member) *joiner {
			return newJoiner(t, m).recovering(t, m, m.Committed().Seqno-20)
		})
	})
}

// run catches up and compares everything with the member.
func (j *joiner) run(t testing.TB, m *member) *Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	r, err := Run(ctx, j.cfg)
	if err != nil {
		t.Fatalf("%v\n%s", err, j.log)
	}
	d, _ := m.Replica.Descriptor()
	if r.Origin.Last != d.Last || r.Origin.Index != d.Index || r.Origin.Term != d.Term {
		t.Errorf("the node goes on at %v, raft index %d; the member is at %v, %d", r.Origin.Last,
			r.Origin.Index, d.Last, d.Index)
	}
	if j.state.Head() != d.Last || j.state.Committed() != d.Last.Seqno ||
		r.Files.Next() != d.Last.Seqno+1 {
		t.Errorf("state at %v, files go on with %d; want %v", j.state.Head(),
			r.Files.Next(), d.Last)
	}
	j.sameState(t, m)
	fixture.NoError(t, r.Files.Close())
	sameFiles(t, m.dir, j.dir)
	return r
}

func (j *joiner) sameState(t testing.TB, m *member) {
	t.Helper()
	mine, theirs := j.state.Begin(), m.Begin()
	defer mine.Release()
	defer theirs.Release()
	for _, name := range []string{"public:m", "private"} {
		if j.cfg.PublicOnly && name == "private" {
			continue
		}
		if a, b := mine.Map(name).Size(), theirs.Map(name).Size(); a != b || a == 0 {
			t.Errorf("%s has %d rows, the member's %d", name, a, b)
		}
		theirs.Map(name).ForEach(func(key, want []byte) bool {
			got, _ := mine.Map(name).Get(key)
			if !bytes.Equal(got, want) {
				t.Errorf("%s %s is %q, want %q", name, key, got, want)
			}
			return bytes.Equal(got, want)
		})
	}
}

// sameFiles checks that two directories have the same ledger files. In the open file, bytes after
// the last entry do not count.
func sameFiles(t testing.TB, a, b string) {
	t.Helper()
	read := func(dir string) map[string]string {
		out := map[string]string{}
		names := fixture.Must(os.ReadDir(dir))(t)
		for _, e := range names {
			if _, ok := chunk.ParseName(e.Name()); !ok {
				continue
			}
			text := fixture.File(t, dir, e.Name())
			out[strings.TrimSuffix(e.Name(), ".recovery")] = string(text)
		}
		return out
	}
	want, got := read(a), read(b)
	if len(want) < 3 {
		t.Fatalf("only %d files to compare", len(want))
	}
	for name, text := range want {
		fixture.Equal(t, got[name], text, name)
	}
	for name := range got {
		if _, ok := want[name]; !ok {
			t.Errorf("%s is not a file of the member", name)
		}
	}
}

// settle waits until all the member's files are complete, which is shortly after the commit.
func (m *member) settle(t testing.TB) {
	t.Helper()
	fixture.Eventually(t, "the member's files settle", func() bool {
		d, err := chunk.OpenDir(m.dir)
		if err != nil {
			return false
		}
		open := 0
		for _, i := range d.Chunks() {
			if ends(i.Path) {
				return false // it is about to be renamed
			}
			if !i.Committed {
				open++
			}
		}
		return open <= 1 && d.Last() == m.Committed().Seqno
	})
}

// ends reports whether a file is about to get its committed name, because its last entry ends the
// chunk. It is also true for a file that was renamed already.
func ends(path string) bool {
	if strings.HasSuffix(path, ".committed") {
		return false
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return true
	}
	offsets := entryOffsets(text)
	if len(offsets) == 0 {
		return false
	}
	h, err := ledger.ParseHeader(text[offsets[len(offsets)-1]:])
	return err != nil || h.Flags&ledger.FlagChunkAfter != 0
}

// copyFrom fills the joiner's directory with a member's ledger.
func (j *joiner) copyFrom(t testing.TB, m *member) {
	t.Helper()
	fixture.Check(t, os.CopyFS(j.dir, os.DirFS(m.dir)))
}

func (j *joiner) put(t testing.TB, name, content string) {
	t.Helper()
	fixture.Tree(t, j.dir, map[string]string{name: content})
}

// aside returns the files that were set aside, by name.
func (j *joiner) aside(t testing.TB) map[string]string {
	t.Helper()
	out := map[string]string{}
	fixture.Check(t, filepath.WalkDir(filepath.Join(j.dir, QuarantineDir),
		func(path string, e os.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return nil
			}
			if e.Type()&os.ModeSymlink != 0 {
				out[e.Name()] = "a link"
				return nil
			}
			b, err := os.ReadFile(path)
			rel, _ := filepath.Rel(filepath.Join(j.dir, QuarantineDir), path)
			_, rel, _ = strings.Cut(rel, string(filepath.Separator)) // the number
			out[rel] = string(b)
			return err
		}))
	return out
}
