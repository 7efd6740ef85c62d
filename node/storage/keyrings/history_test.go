package keyrings

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/tests/fixture"
	"concordat/tests/fixture/soak"
	"concordat/tests/sim/simfs"
)

// history drives a world at random, and knows what each value must open to.
type history struct {
	*world
	values []*value
	// lostErasures has the values whose erasure is in a backup's keyring, but not in its ledger.
	lostErasures map[*value]bool
	backupLog    []*entry
	backupFiles  []sealedFile
	backupOf     int // the service
	seen         map[string]int
}

func TestSeededHistories(t *testing.T) {
	seen := map[string]int{}
	for seed := range soak.Choose(25, 2000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := &history{world: newWorld(t, seed), lostErasures: map[*value]bool{}, seen: seen}
			h.vote(tables.ErasureRule{GraceSeconds: testGrace})
			h.replicate(h.nodes[1])
			for step := 0; step < 500 && !t.Failed(); step++ {
				h.step(h.random.IntN(len(h.nodes)))
				if len(h.values) > 0 {
					h.check(h.nodes[step%len(h.nodes)], h.values[h.random.IntN(len(h.values))])
				}
			}
			h.healAndCheck()
			h.checkNoKeyIsLeft()
		})
	}
	for _, event := range []string{"live", erased, unavailable, "lost entry", "lost erasure"} {
		fixture.Equal(t, seen[event] > 0, true, "no history had this:", event)
	}
}

func (h *history) step(i int) {
	n, subject := h.nodes[i], fmt.Sprint("subject", h.random.IntN(30))
	_, _, hasKeys := h.leader().CurrentFile()
	switch roll := h.random.IntN(100); {
	case roll < 20 && hasKeys:
		h.values = append(h.values, h.seal(subject))
	case roll < 28 && hasKeys:
		h.erase(subject)
	case roll < 34 && hasKeys:
		h.backUp()
	case roll < 70:
		h.now = h.now.Add(time.Second)
		n.round()
	case roll < 88:
		h.replicate(n)
	default:
		h.injectFault(i)
	}
}

func (h *history) injectFault(i int) {
	n := h.nodes[i]
	restart := func(disk *simfs.FS) {
		if h.restart(i, disk); i == h.primary {
			h.elect(h.random.IntN(len(h.nodes)))
		}
	}
	switch h.random.IntN(10) {
	case 0, 1:
		n.catchUp(h.random.IntN(len(h.log) + 1))
		h.elect(i)
	case 2:
		n.isCutOff = !n.isCutOff && i != h.primary
	case 3: // the power fails in the middle of a round
		n.disk.FailIn = h.random.IntN(10)
		n.round()
		restart(n.disk.AfterTornWrites(h.random))
	case 4:
		restart(n.disk.AfterKill())
	case 5: // a new machine, once the others have their files
		h.healAndCheck()
		restart(simfs.New())
	case 6:
		h.healAndCheck()
		n.disk.CorruptByte(h.random)
	case 7: // the host puts the oldest file back
		if len(h.backupFiles) > 0 {
			restart(diskWith(h.backupFiles[0]))
		}
	case 8:
		var disks []*simfs.FS
		for _, n := range h.nodes {
			disks = append(disks, n.disk.AfterPowerLoss(h.random))
		}
		h.recover(h.log[:h.committed+h.random.IntN(len(h.log)-h.committed+1)], disks...)
	case 9:
		h.recoverFromBackup()
	}
}

// backUp sometimes copies only the keyring, or only the ledger.
func (h *history) backUp() {
	isNew, roll := h.backupLog == nil || h.backupOf != h.service, h.random.IntN(5)
	if isNew || roll == 0 {
		h.backupLog, h.backupOf = slices.Clone(h.log[:h.committed]), h.service
	}
	if isNew || roll != 0 {
		h.backupFiles = append(h.backupFiles, h.currentFile())
	}
}

func (h *history) recoverFromBackup() {
	if h.backupLog == nil || h.backupOf != h.service {
		return
	}
	newest := h.backupFiles[len(h.backupFiles)-1]
	for _, v := range h.values {
		e := h.findErasure(v, len(h.log))
		if e != nil && int(e.id.Seqno) > len(h.backupLog) &&
			e.generation <= newest.name.Generation {
			h.lostErasures[v] = true
			h.seen["lost erasure"]++
		}
	}
	h.recover(h.backupLog, diskWith(h.backupFiles[0]), diskWith(newest))
	h.healAndCheck()
}

func (h *history) isInLog(v *value, length int) bool {
	return int(v.entry.id.Seqno) <= length && h.log[v.entry.id.Seqno-1] == v.entry
}

func (h *history) findErasure(v *value, length int) *entry {
	if h.isInLog(v, length) {
		for _, e := range h.log[v.entry.id.Seqno:length] {
			if e.erased == v.subject {
				return e
			}
		}
	}
	return nil
}

// check returns false if the node has no keys now.
func (h *history) check(n *testNode, v *value) bool {
	got := n.open(v)
	switch {
	case got == unavailable:
		h.seen[unavailable]++
	case !h.isInLog(v, n.applied()):
	case h.lostErasures[v] || h.findErasure(v, n.applied()) != nil:
		h.seen[erased]++
		fixture.Equal(h, got, erased, "the value of", v.entry.id)
	case h.findErasure(v, h.committed) == nil: // otherwise the node may know it from a file
		h.seen["live"]++
		fixture.Equal(h, got, v.subject, "the value of", v.entry.id)
	}
	return got != unavailable
}

func (h *history) healAndCheck() {
	for _, n := range h.nodes {
		n.isCutOff = false
	}
	h.now = h.now.Add(time.Minute) // the files are due for a scrub
	h.settle()
	for _, n := range h.nodes {
		fixture.Check(h, n.lastErr)
		for _, v := range h.values {
			fixture.Equal(h, h.check(n, v), true, "a node has its keys")
		}
	}
}

// checkNoKeyIsLeft erases half of the subjects. No disk then has a key that they ever had, also in
// an entry that an election or a recovery has dropped.
func (h *history) checkNoKeyIsLeft() {
	subjects := map[string]bool{}
	for i := range 15 {
		subjects[fmt.Sprint("subject", i)] = true
		h.erase(fmt.Sprint("subject", i))
	}
	h.healAndCheck()
	rings := h.storedRings()
	for _, v := range h.values {
		if !subjects[v.subject] {
			continue
		}
		if !h.isInLog(v, len(h.log)) {
			h.seen["lost entry"]++
		}
		for _, ring := range rings {
			_, isLeft := ring.Seed(v.leaf())
			fixture.Equal(h, isLeft, false, "the key of", v.entry.id)
		}
	}
}
