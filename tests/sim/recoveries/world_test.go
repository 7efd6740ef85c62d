package recoveries

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"concordat/governance/recoverytx"
	"concordat/ledger"
	"concordat/node/cluster/recovery/lineage"
)

var addresses = []string{"a:1", "b:1", "c:1"}

const (
	disasters = 5 // in one seed
	attempts  = 8 // to recover from one
)

// world is the state of one seed.
type world struct {
	random  *rand.Rand
	without decisionInput // kept from the product, to show that the model notices
	serial  int

	committed *tx // of the service that was opened last
	open      bool
	disks     map[string]*disk
	backups   map[string][]disk
	snapshots []*tx
	members   []*member

	tells    bool
	story    []string
	failures []string
	reached  map[string]int
}

// decisionInput is something that the product decides by.
type decisionInput string

const (
	nothing       decisionInput = ""
	vetoes        decisionInput = "what other nodes show of their services"
	vetoOnDisk    decisionInput = "the veto on the disk"
	ownTraces     decisionInput = "a later service in the node's own files"
	ownEnd        decisionInput = "the end of the ledger in files that are set aside"
	planServices  decisionInput = "the services of the copies in a plan"
	seenServices  decisionInput = "the guard's memory of open successors"
	votedServices decisionInput = "the guard's memory of the member's help"
)

func newWorld(seed uint64, without decisionInput) *world {
	w := &world{
		random: rand.New(rand.NewPCG(seed, 1)), without: without, open: true,
		disks: map[string]*disk{}, backups: map[string][]disk{}, reached: map[string]int{},
	}
	first := &service{key: "S0", kind: founded, lineage: lineage.Lineage{{Key: "S0"}}, began: 1}
	w.committed = &tx{id: ledger.TxID{View: 2, Seqno: 1}, service: first, nodes: addresses}
	for _, address := range addresses {
		w.disks[address] = &disk{end: w.committed}
	}
	for i := range 3 {
		w.members = append(w.members, newMember(i, pick(w, followers), w.committed))
	}
	return w
}

func (w *world) run() {
	for range disasters {
		for range 1 + w.random.IntN(6) {
			w.stepService()
		}
		w.cutPower()
		for i := 0; i < attempts && !w.open && len(w.failures) == 0; i++ {
			w.damageDisk()
			if w.oneIn(3) {
				w.recoverByMembers()
			} else {
				w.recoverUnattended()
			}
		}
		if !w.open || len(w.failures) > 0 {
			return
		}
	}
}

func (w *world) tracef(format string, args ...any) {
	if w.tells {
		w.story = append(w.story, fmt.Sprintf(format, args...))
	}
}

func (w *world) fail(format string, args ...any) {
	w.failures = append(w.failures, fmt.Sprintf(format, args...))
}

func (w *world) oneIn(n int) bool { return w.random.IntN(n) == 0 }

func pick[T any](w *world, list []T) T { return list[w.random.IntN(len(list))] }

func shuffled[T any](w *world, list []T) []T {
	list = slices.Clone(list)
	w.random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

// next returns a new transaction of the same service and view.
func (w *world) next(t *tx) *tx {
	w.serial++
	id := ledger.TxID{View: t.id.View, Seqno: t.id.Seqno + 1}
	return &tx{before: t, id: id, service: t.service, nodes: t.nodes, serial: w.serial}
}

// uncommittedTx returns a new transaction that its service will not commit.
func (w *world) uncommittedTx(t *tx) *tx {
	t = w.next(t)
	t.tail = true
	return t
}

// randomPrefix returns some beginning of a ledger that is still of the same service.
func (w *world) randomPrefix(t *tx) *tx {
	return t.at(t.service.began + w.random.Uint64N(t.id.Seqno-t.service.began+1))
}

// begin returns the first transaction of a new service after a ledger.
func (w *world) begin(after *tx, k openingKind, node string) *tx {
	t, old := w.next(after), after.service
	t.id, t.nodes = recoverytx.FirstTxIDAfter(after.id), []string{node}
	t.service = &service{key: fmt.Sprint("S", t.serial), kind: k, began: t.id.Seqno, first: old.first}
	t.service.lineage = old.lineage.With(lineage.Service{
		Generation: uint64(len(old.lineage)), Key: t.service.key,
	})
	if k == fromSnapshot {
		t.service.first = t.id.Seqno
	}
	return t
}

// openService makes a new service the one that serves.
func (w *world) openService(first *tx) {
	w.tracef("%s opens %s on %s, after %s", first.service.key, first.service.kind, first.nodes,
		first.before)
	w.reached["opens "+string(first.service.kind)]++
	w.committed, w.open = first, true
	w.disks[first.nodes[0]].write(first)
}

// stepService is one step of an open service.
func (w *world) stepService() {
	address := pick(w, addresses)
	switch d := w.disks[address]; {
	case w.oneIn(2):
		w.commit()
	case !slices.Contains(w.committed.nodes, address):
		w.startOutsider(address)
	case w.oneIn(2):
		w.backups[address] = append(w.backups[address], *d)
	default:
		w.snapshots = append(w.snapshots, w.committed)
	}
	for _, m := range w.members {
		w.pollService(m)
	}
}

// commit writes a transaction to a majority. A primary that was voted out may have signed another.
func (w *world) commit() {
	t, nodes := w.next(w.committed), shuffled(w, w.committed.nodes)
	if len(nodes) == 3 && !w.oneIn(3) {
		if w.oneIn(3) {
			w.disks[nodes[2]].end = w.uncommittedTx(w.uncommittedTx(w.committed))
			t.id.View += 1 + w.random.Uint64N(3)
		}
		nodes = nodes[:2]
	}
	for _, address := range nodes {
		w.disks[address].write(t)
	}
	w.committed = t
	w.tracef("%s is committed on %s", t, nodes)
}

// startOutsider starts a machine that is no node of the open service.
func (w *world) startOutsider(address string) {
	switch d := w.disks[address]; w.random.IntN(6) {
	case 0:
		w.tracef("%s asks to join, and fetches the ledger in advance", address)
		if d.end != nil {
			d.trace = w.committed.service
		}
	case 1:
		d.write(w.randomPrefix(w.committed))
		w.tracef("%s has caught up to %s", address, d.end)
	case 2:
		if d.end != nil {
			w.elect(map[string]role{address: elects, w.committed.nodes[0]: serves}, w.oneIn(2))
		}
	default:
		t := w.next(w.committed)
		t.nodes = append(slices.Clip(t.nodes), address)
		for _, node := range t.nodes {
			w.disks[node].write(t)
		}
		w.committed, d.forgot = t, nil
		w.tracef("%s joins with %s", address, t)
	}
}

// cutPower ends the service. The primary may have signed more than is committed, and the files of a
// recovery may still have their marks.
func (w *world) cutPower() {
	w.tracef("power fails")
	w.open = false
	t := w.committed
	switch d := w.disks[pick(w, t.nodes)]; {
	case w.oneIn(3) && d.end == t:
		d.end = w.uncommittedTx(t)
	case w.oneIn(4) && len(t.nodes) == 1 && t.service.kind != fromSnapshot:
		d.trace = t.service
		d.write(t.at(t.service.began - 1))
		w.tracef("the files of %s still have their marks", t.service.key)
	}
}

// damageDisk sometimes takes a machine's disk, or puts an older one back.
func (w *world) damageDisk() {
	address := pick(w, addresses)
	switch d := w.disks[address]; {
	case w.oneIn(16):
		d.replace(disk{})
		w.tracef("%s loses its disk", address)
	case w.oneIn(5) && len(w.backups[address]) > 0:
		d.replace(pick(w, w.backups[address]))
		w.tracef("%s gets back a disk with %s", address, d.end)
	}
}
