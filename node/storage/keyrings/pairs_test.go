package keyrings

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/keyring"
	"concordat/tests/fixture"
	"concordat/tests/fixture/soak"
	"concordat/tests/sim/simfs"
)

// moment is the length of a history's ledger at some time, and its keyring then.
type moment struct {
	length int
	file   sealedFile
}

// live returns the moments of a history with elections and power cuts.
func (h *history) live() (moments []moment) {
	h.vote(tables.ErasureRule{GraceSeconds: testGrace})
	h.settle()
	for step := range 7 {
		for range h.random.IntN(8) {
			if subject := fmt.Sprint(h.random.IntN(5)); h.random.IntN(5) < 2 {
				h.erase(subject)
			} else {
				h.values = append(h.values, h.seal(subject))
			}
		}
		if h.random.IntN(4) > 0 { // or else the fault drops those entries
			h.settle()
		}
		if step%3 == 1 {
			var disks []*simfs.FS
			for _, n := range h.nodes {
				disks = append(disks, n.disk.AfterPowerLoss(h.random))
			}
			h.recover(h.log[:h.committed], disks...)
		} else {
			h.elect(h.random.IntN(len(h.nodes)))
		}
		h.settle()
		moments = append(moments, moment{len(h.log), h.currentFile()})
	}
	return moments
}

func TestEachLedgerRecoversWithEachKeyring(t *testing.T) {
	honoured := 0
	for seed := range soak.Choose(5, 300) {
		h := &history{world: newWorld(t, seed)}
		moments := h.live()
		for _, ledger := range moments {
			for _, ring := range moments {
				honoured += h.checkPair(ledger, ring)
			}
		}
	}
	fixture.Equal(t, honoured > 0, true, "no keyring had an erasure that its ledger lacked")
}

// checkPair returns how many subjects only the keyring has erased.
func (h *history) checkPair(ledger, ring moment) int {
	w, disks := *h.world, []*simfs.FS{diskWith(ring.file), diskWith(ledger.file)}
	w.recover(h.log[:ledger.length], disks[:1+h.random.IntN(2)]...)
	w.settle()
	var honoured []*entry
	for _, v := range h.values {
		e := h.findErasure(v, max(ledger.length, ring.length))
		switch {
		case !h.isInLog(v, ledger.length):
		case e == nil:
			w.expect(v, v.subject)
		default:
			w.expect(v, erased)
			if int(e.id.Seqno) > ledger.length && !slices.Contains(honoured, e) {
				honoured = append(honoured, e)
			}
		}
	}
	fixture.Equal(h, int(w.status().ErasedByRecoveries), len(honoured))
	return len(honoured)
}

// A branch is a recovery of an earlier ledger that members have abandoned. Its file alone erases
// no subject of a later ledger, and with that ledger's own file no key is missing.
func TestNoBranchErasesASubjectWithoutAVote(t *testing.T) {
	waited := 0
	for seed := range soak.Choose(3, 100) {
		h := &history{world: newWorld(t, seed)}
		moments := h.live()
		for i, start := range moments {
			w := *h.world
			w.recover(h.log[:start.length], diskWith(start.file))
			w.settle()
			branch := w.currentFile()
			for _, ledger := range moments[i:] {
				w.recover(h.log[:ledger.length], diskWith(branch))
				if w.outwait(); errors.Is(w.leader().lastErr, errDropped) {
					waited++
					w.leader().putFile(ledger.file)
					w.outwait()
				}
				for _, v := range h.values {
					if want := v.subject; h.isInLog(v, ledger.length) {
						if h.findErasure(v, ledger.length) != nil {
							want = erased
						}
						w.expect(v, want)
					}
				}
			}
		}
	}
	fixture.Equal(t, waited > 0, true, "no branch had dropped a key")
}

// Another recovery has begun before Bob came and Cy was erased, and has gone on for a while.
func TestAnotherBranchErasesOnlyWhatItHasErased(t *testing.T) {
	for _, powerCuts := range []int{0, 1} { // of the real service
		w := newEnabledWorld(t)
		restart := func(log []*entry, files ...sealedFile) {
			w.recover(log, diskWith(files...))
			w.outwait()
		}
		first, ann, cy := w.currentFile(), w.seal("ann"), w.seal("cy")
		short, bob := w.log, w.seal("bob")
		w.erase("cy")
		for range powerCuts {
			restart(w.log, first)
		}
		long := w.log
		restart(short, first)
		w.erase("ann")
		for range 5 {
			restart(w.log, w.currentFile())
		}
		restart(long, first, w.currentFile())
		w.expect(ann, erased)
		w.expect(cy, erased)
		w.expect(bob, "bob")
	}
}

func TestAFileWithoutEraEndsIsJudgedByItsGeneration(t *testing.T) {
	for _, want := range []string{"ann", erased} {
		w := newEnabledWorld(t)
		first, before := w.currentFile(), w.log
		ann := w.seal("ann")
		ledger := w.log
		if want == erased {
			w.erase("ann")
			before = w.log
		}
		w.recover(before, diskWith(first))
		w.settle()
		key := w.leader().committed.secrets.fileKey
		file := fixture.Must(keyring.Open(w.currentFile().content, key))(t)
		file.EraEnds = nil
		w.recover(ledger, diskWith(first, sealedFile{file.Name, file.Seal(key)}))
		w.settle()
		w.expect(ann, want)
	}
}
