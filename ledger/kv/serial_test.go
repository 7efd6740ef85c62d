package kv_test

import (
	"flag"
	"fmt"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/store"
	"concordat/tests/fixture"
)

// The seed fixes what each worker does, but not how the workers meet.
var (
	serialSteps = flag.Int("kv.serial", 30_000, "steps of each worker of TestSerial")
	serialSeed  = flag.Uint64("kv.serial.seed", 1, "seed of TestSerial")
)

const (
	serialWorkers = 5
	serialTables  = 3
	serialKeys    = 10
	// serialStates is the number of newest states that are kept. Far fewer are applied while a
	// transaction begins.
	serialStates = 4000
	signatures   = "signatures"
)

// stateImage is a whole state, without signatures. It never changes.
type stateImage map[string]imageTable

type imageTable struct {
	version ledger.Seqno // as snapshots have it
	rows    map[string]imageRow
}

type imageRow struct {
	value   string
	version ledger.Seqno
}

// serialChecker is a store beside every state that it went through, by transaction id. Workers run
// transactions of all lengths. In between, the worker with the consensus lock commits, signs, or
// loses an election. Each transaction must see the state that it began on. A sequenced transaction
// must have read the same values that the state before it has.
type serialChecker struct {
	t      *testing.T
	store  *kv.Store
	images sync.Map // ledger.TxID -> image
	stamps sync.Map // stamp -> hash of the rows that it stands for

	mu       sync.Mutex // the consensus lock; guards what follows
	view     ledger.View
	tail     []appliedTx         // from the last commit on
	recent   []ledger.TxID       // the keys of images, oldest first
	unsigned []ledger.TxID       // signatures that have only a seqno yet
	signed   []ledger.TxID       // signatures that have their content
	lost     map[string]struct{} // values that an election rolled back

	sequenced, conflicts, elections, fills, pasts atomic.Int64
}

// tableStamp is the key under which callers keep what they made of a whole table.
type tableStamp struct {
	name string
	at   ledger.TxID // the view of the snapshot, and Map.Modified
}

var stampSeed = maphash.MakeSeed()

// appliedTx is a transaction, with the values that it wrote first.
type appliedTx struct {
	id    ledger.TxID
	fresh []string
}

func TestSerial(t *testing.T) {
	bases := map[string]func() (kv.Base, error){
		"plain": func() (kv.Base, error) { return kv.NewMemBase(), nil },
		"spill": func() (kv.Base, error) {
			return store.Open(store.Options{Dir: t.TempDir(), MemTableBytes: 64 << 10})
		},
	}
	for name, open := range bases {
		t.Run(name, func(t *testing.T) {
			base := fixture.Must(open())(t)
			s := &serialChecker{
				t: t, view: 2, tail: make([]appliedTx, 1), lost: map[string]struct{}{},
			}
			s.store = kv.New(base, kv.Options{CacheBytes: 1, OnFatal: func(err error) {
				t.Error(err)
			}})
			s.store.OnEveryCommit(s.committed)
			s.images.Store(ledger.TxID{}, stateImage{})
			s.store.Start()
			s.run()
			if err := s.store.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

func (s *serialChecker) run() {
	steps := *serialSteps
	if testing.Short() {
		steps /= 5
	}
	s.sign() // as a service begins
	s.fill()
	var workers sync.WaitGroup
	for i := range serialWorkers {
		w := &worker{s: s, name: i, rng: rand.New(rand.NewPCG(*serialSeed, uint64(i)))}
		workers.Go(func() { w.work(steps) })
	}
	workers.Wait()
	s.end()
	s.t.Logf("seed %d: %d sequenced, %d conflicts, %d elections, %d signatures, %d states of the past", *serialSeed,
		s.sequenced.Load(), s.conflicts.Load(), s.elections.Load(), s.fills.Load(), s.pasts.Load())
	for _, n := range []*atomic.Int64{
		&s.sequenced, &s.conflicts, &s.elections, &s.fills, &s.pasts,
	} {
		if n.Load() == 0 && !s.t.Failed() {
			s.t.Error("one of these never happened: the test proves little")
		}
	}
}

// end checks the base alone: it has everything, and nothing is left elsewhere.
func (s *serialChecker) end() {
	for len(s.unsigned) > 0 {
		s.fill()
	}
	s.store.Commit(s.store.Head().Seqno)
	if err := s.store.Flush(); err != nil {
		s.t.Error(err)
	}
	if st := s.store.Stats(); st.OverlayBytes != 0 || st.ActiveTransactions != 0 ||
		st.Flushed != st.Head {
		s.t.Errorf("left over: %+v", st)
	}
	g := s.begin(s.store.Begin())
	g.readSnapshot()
	g.tx.Release()
}

func (s *serialChecker) image(id ledger.TxID) stateImage {
	v, _ := s.images.Load(id)
	i, _ := v.(stateImage)
	return i
}

// apply makes a transaction the head. Its image is known before any transaction can begin on it.
func (s *serialChecker) apply(a appliedTx, i stateImage, ws ledger.WriteSet) {
	s.images.Store(a.id, i)
	s.tail = append(s.tail, a)
	if s.recent = append(s.recent, a.id); len(s.recent) > serialStates {
		s.images.Delete(s.recent[0])
		s.recent = s.recent[1:]
	}
	s.store.Apply(a.id, ws)
}

func (s *serialChecker) next() ledger.TxID {
	return ledger.TxID{View: s.view, Seqno: s.store.Head().Seqno + 1}
}

// sequence does the work of the consensus core for a transaction that has run.
func (s *serialChecker) sequence(g *checkedTx) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store.Conflicts(g.tx) {
		s.conflicts.Add(1)
		return
	}
	before := s.image(s.store.Head())
	g.checkSerializable(before)
	id := s.next()
	s.apply(appliedTx{id, g.fresh}, before.with(g.own, id.Seqno), g.tx.WriteSet())
	s.sequenced.Add(1)
}

// consensusStep does one of the other things that need the consensus lock. It may begin a
// transaction on an older state.
func (s *serialChecker) consensusStep(rng *rand.Rand) *checkedTx {
	s.mu.Lock()
	defer s.mu.Unlock()
	committed, limit := s.tail[0].id.Seqno, s.store.Head().Seqno
	if len(s.unsigned) > 0 {
		limit = s.unsigned[0].Seqno - 1
	}
	switch n := rng.IntN(20); {
	case n == 0:
		s.elect(committed + rng.Uint64N(uint64(len(s.tail))))
	case n < 4:
		s.sign()
	case n < 8 && len(s.unsigned) > 0:
		s.fill()
	case n == 8:
		s.pasts.Add(1)
		return s.begin(s.store.BeginAt(s.tail[rng.Uint64N(limit-committed+1)].id))
	default:
		to := committed + rng.Uint64N(limit-committed+1)
		s.store.Commit(to)
		s.tail = s.tail[to-committed:]
	}
	return nil
}

// flushAll commits what it can, and flushes at once.
func (s *serialChecker) flushAll() {
	s.mu.Lock()
	to := s.store.Head().Seqno
	if len(s.unsigned) > 0 {
		to = s.unsigned[0].Seqno - 1
	}
	s.store.Commit(to)
	s.tail = s.tail[to-s.tail[0].id.Seqno:]
	s.mu.Unlock()
	if err := s.store.Flush(); err != nil {
		s.t.Error(err)
	}
}

// elect starts a view on the state at a seqno.
func (s *serialChecker) elect(to ledger.Seqno) {
	s.view++
	keep := to - s.tail[0].id.Seqno + 1
	for _, a := range s.tail[keep:] {
		for _, value := range a.fresh {
			s.lost[value] = struct{}{}
		}
	}
	s.tail = s.tail[:keep]
	s.unsigned, s.signed = upTo(s.unsigned, to), upTo(s.signed, to)
	s.store.Rollback(to)
	s.elections.Add(1)
}

func upTo(list []ledger.TxID, to ledger.Seqno) []ledger.TxID {
	for len(list) > 0 && list[len(list)-1].Seqno > to {
		list = list[:len(list)-1]
	}
	return list
}

// sign reserves the seqno of a signature.
func (s *serialChecker) sign() {
	id := s.next()
	s.unsigned = append(s.unsigned, id)
	s.apply(appliedTx{id: id}, s.image(s.store.Head()), nil)
}

func (s *serialChecker) fill() {
	id := s.unsigned[0]
	s.unsigned, s.signed = s.unsigned[1:], append(s.signed, id)
	s.store.Fill(id, ledger.WriteSet{{
		Name: signatures, Writes: []ledger.Write{{Key: []byte("k"), Value: []byte(id.String())}},
	}})
	s.fills.Add(1)
}

// signature returns the newest valid signature, "" if there is none.
func (s *serialChecker) signature() string {
	if len(s.signed) == 0 {
		return ""
	}
	return s.signed[len(s.signed)-1].String()
}

// committed is called for every commit.
func (s *serialChecker) committed(id ledger.TxID, ws ledger.WriteSet) {
	for _, w := range ws {
		for _, x := range w.Writes {
			if _, gone := s.lost[string(x.Value)]; gone {
				s.t.Errorf("%v commits %s, which an election took back", id, x.Value)
			}
		}
	}
}

// with returns the image after a transaction.
func (i stateImage) with(own map[string]map[string]*string, at ledger.Seqno) stateImage {
	next := maps.Clone(i)
	for name, writes := range own {
		table := imageTable{i[name].version, maps.Clone(i[name].rows)}
		if table.rows == nil {
			table.rows = map[string]imageRow{}
		}
		for key, value := range writes {
			_, had := table.rows[key]
			if delete(table.rows, key); value != nil {
				table.rows[key] = imageRow{*value, at}
			}
			if had || value != nil {
				table.version = at
			}
		}
		next[name] = table
	}
	return next
}

// worker has several transactions open at a time, so that they see everything that the others do.
type worker struct {
	s      *serialChecker
	name   int
	values int
	rng    *rand.Rand
	open   []*checkedTx
}

func (w *worker) work(steps int) {
	for range steps {
		if w.s.t.Failed() {
			break
		}
		switch n := w.rng.IntN(30); {
		case n == 0:
			w.add(w.s.consensusStep(w.rng))
		case n < 7 && len(w.open) < 6:
			w.add(w.s.begin(w.s.store.Begin()))
		case n < 12 && len(w.open) > 0:
			w.finish(w.rng.IntN(len(w.open)))
		case len(w.open) > 0:
			w.step(w.open[w.rng.IntN(len(w.open))])
		}
	}
	for len(w.open) > 0 {
		w.finish(0)
	}
}

func (w *worker) add(g *checkedTx) {
	if g != nil {
		w.open = append(w.open, g)
	}
}

func (w *worker) finish(i int) {
	g := w.open[i]
	w.open = append(w.open[:i], w.open[i+1:]...)
	if w.rng.IntN(5) > 0 {
		w.s.sequence(g)
	}
	g.tx.Release()
}

// step does one thing in a transaction, and compares.
func (w *worker) step(g *checkedTx) {
	name, key := fmt.Sprint("table", w.rng.IntN(serialTables)),
		serialKey(w.rng.IntN(serialKeys))
	switch n := w.rng.IntN(30); {
	case n >= 26:
		g.readRange(name, w.anyRange(), func() {
			if w.rng.IntN(16) == 0 {
				w.s.flushAll()
			}
		})
	case n < 8:
		g.get(name, key)
	case n < 10:
		g.version(name, key)
	case n < 13:
		w.values++
		value := fmt.Sprint(w.name, "-", w.values)
		g.fresh = append(g.fresh, value)
		g.put(name, key, value)
	case n < 16 && g.last != "":
		g.put(name, key, g.last)
	case n < 18:
		g.tx.Map(name).Delete([]byte(key))
		g.set(name, key, nil)
	case n == 18:
		g.same("size of "+name, g.whole(name).Size(), len(g.visible(name)))
	case n == 19:
		g.each(name)
	case n == 20 && w.rng.IntN(4) == 0:
		g.clear(name)
	case n == 21:
		g.readSnapshot()
	case n < 24:
		g.modified(name)
	default:
		g.signature()
	}
}

// serialKey returns keys with two prefixes.
func serialKey(i int) string { return fmt.Sprint("key", i%2, i/2) }

func (w *worker) anyRange() kv.Range {
	r := kv.Range{Limit: w.rng.IntN(4), Reverse: w.rng.IntN(2) == 0}
	if w.rng.IntN(2) == 0 {
		r.Prefix = fmt.Append(nil, "key", w.rng.IntN(2))
	}
	if w.rng.IntN(2) == 0 {
		r.After = []byte(serialKey(w.rng.IntN(serialKeys)))
	}
	return r
}

// checkedTx is a transaction, with the image that it must see.
type checkedTx struct {
	s     *serialChecker
	tx    *kv.Tx
	at    stateImage
	own   map[string]map[string]*string // nil is a remove
	read  map[[2]string]bool            // table and key, "" for all
	fresh []string
	last  string  // the last value that it read
	sig   *string // the result of the first read of the signatures
}

// begin returns nil if the state of the transaction is already forgotten.
func (s *serialChecker) begin(tx *kv.Tx) *checkedTx {
	at := s.image(tx.SnapshotID())
	if at == nil {
		tx.Release()
		return nil
	}
	return &checkedTx{
		s: s, tx: tx, at: at, own: map[string]map[string]*string{}, read: map[[2]string]bool{},
	}
}

func (g *checkedTx) same(what string, got, want any) {
	if !reflect.DeepEqual(got, want) {
		g.s.t.Errorf("seed %d: %s in a transaction at %v (the head is %v): got %v, want %v",
			*serialSeed, what, g.tx.SnapshotID(), g.s.store.Head(), got, want)
	}
}

func (g *checkedTx) set(name, key string, value *string) {
	if g.own[name] == nil {
		g.own[name] = map[string]*string{}
	}
	g.own[name][key] = value
}

func (g *checkedTx) put(name, key, value string) {
	g.tx.Map(name).Put([]byte(key), []byte(value))
	g.set(name, key, &value)
}

// whole opens a map and marks all of it as read.
func (g *checkedTx) whole(name string) *kv.Map {
	g.read[[2]string{name}] = true
	return g.tx.Map(name)
}

// visible returns the table with own writes.
func (g *checkedTx) visible(name string) map[string]string {
	all := map[string]string{}
	for key, row := range g.at[name].rows {
		all[key] = row.value
	}
	for key, value := range g.own[name] {
		if delete(all, key); value != nil {
			all[key] = *value
		}
	}
	return all
}

func (g *checkedTx) get(name, key string) {
	if _, mine := g.own[name][key]; !mine {
		g.read[[2]string{name, key}] = true
	}
	v, ok := g.tx.Map(name).Get([]byte(key))
	want, has := g.visible(name)[key]
	g.same(name+" "+key, fmt.Sprint(string(v), ok), fmt.Sprint(want, has))
	g.last = string(v)
}

func (g *checkedTx) version(name, key string) {
	g.read[[2]string{name, key}] = true
	v, ok := g.tx.Map(name).Version([]byte(key))
	row, has := g.at[name].rows[key]
	g.same("version of "+name+" "+key, fmt.Sprint(v, ok), fmt.Sprint(row.version, has))
}

func (g *checkedTx) each(name string) {
	got := map[string]string{}
	g.whole(name).ForEach(func(k, v []byte) bool {
		got[string(k)] += string(v) // a second visit of a key shows
		return true
	})
	g.same("all of "+name, got, g.visible(name))
}

// readRange reads a range. That is a read of every key that it passes, present or not.
// meanwhile is called after each entry.
func (g *checkedTx) readRange(name string, r kv.Range, meanwhile func()) {
	var keys, got, want []string
	g.tx.Map(name).Range(r, func(k, v []byte) bool {
		got = append(got, string(k), string(v))
		meanwhile()
		return true
	})
	for i := range serialKeys {
		keys = append(keys, serialKey(i))
	}
	visible := g.visible(name)
	for _, key := range kv.SelectKeys(keys, r) {
		g.read[[2]string{name, key}] = true
		if value, ok := visible[key]; ok {
			if want = append(want, key, value); len(want) == 2*r.Limit {
				break
			}
		}
	}
	g.same("a range of "+name, got, want)
}

func (g *checkedTx) clear(name string) {
	g.whole(name).Clear()
	for key := range g.visible(name) {
		g.set(name, key, nil)
	}
	for key := range g.own[name] {
		g.set(name, key, nil)
	}
}

// modified compares a table with all others that had the same stamp.
func (g *checkedTx) modified(name string) {
	at, known := g.whole(name).Modified()
	if !known {
		return
	}
	hash := maphash.String(stampSeed, fmt.Sprint(g.at[name].rows))
	before, _ := g.s.stamps.LoadOrStore(tableStamp{
		name, ledger.TxID{View: g.tx.SnapshotID().View, Seqno: at},
	}, hash)
	g.same(fmt.Sprintf("what %s is, changed at %d,", name, at), hash, before)
}

// readSnapshot reads the state as a snapshot does.
func (g *checkedTx) readSnapshot() {
	got := stateImage{}
	for _, m := range g.tx.Maps() {
		if m.Name == signatures {
			continue
		}
		rows := map[string]imageRow{}
		g.tx.Map(m.Name).ForEachVersion(func(r kv.Row) bool {
			rows[string(r.Key)] = imageRow{string(r.Value), r.Version}
			return true
		})
		got[m.Name] = imageTable{m.Version, rows}
	}
	g.same("the whole state", got, g.at)
}

// signature reads the table that changes without a new seqno. What a transaction finds there
// depends on when it began, and must stay the same.
func (g *checkedTx) signature() {
	v, _ := g.tx.Map(signatures).Get([]byte("k"))
	got := string(v)
	if g.sig == nil {
		g.sig = &got
	}
	g.same("the signature", got, *g.sig)
}

// checkSerializable compares what the transaction has read with the state on which it is sequenced.
func (g *checkedTx) checkSerializable(now stateImage) {
	for r := range g.read {
		if r[1] == "" {
			g.same("all that was read of "+r[0]+", when it is sequenced,", g.at[r[0]], now[r[0]])
		} else {
			g.same("what was read of "+r[0]+" "+r[1]+", when it is sequenced,",
				g.at[r[0]].rows[r[1]], now[r[0]].rows[r[1]])
		}
	}
	if g.sig != nil {
		g.same("the signature, when it is sequenced,", *g.sig, g.s.signature())
		g.same("signatures before it without content", len(g.s.unsigned), 0)
	}
}
