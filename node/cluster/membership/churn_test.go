package membership

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// simSeat is a machine that starts its node again when it has died.
type simSeat struct {
	node string        // the name of the newest process there
	up   bool          // it runs
	mute time.Duration // since it died
}

// churnSim is a service of five seats, where nodes die at random.
type churnSim struct {
	*ruleFixture
	places []simSeat
	names  int
	now    time.Time
	k      *Replacer
}

func newChurnSim(t *testing.T) *churnSim {
	w := newRuleFixture(t)
	clear(w.rows)
	clear(w.ids)
	w.rule = tables.ReplacementRule{
		SilentSeconds: 6, Uses: 12, SettleSeconds: 5, CertificateDays: 9,
	}
	v := &churnSim{ruleFixture: w, places: make([]simSeat, 5), now: time.Unix(9, 0)}
	for i := range v.places {
		v.start(i, tables.NodeTrusted)
	}
	w.settle()
	v.k = w.newReplacer()
	v.k.Observe, v.k.Now, v.k.Log = v.observe, func() time.Time { return v.now },
		fixture.Quiet
	v.k.Probe = func(context.Context, string, string) error { return nil }
	return v
}

// start runs a new process at a seat.
func (v *churnSim) start(i int, status tables.NodeStatus) {
	v.names++
	p := &v.places[i]
	p.node, p.up, p.mute = fmt.Sprint("node ", v.names), true, 0
	v.node(p.node, status)
	v.rows[p.node].NodeToNodeInterface = fmt.Appendf(nil, `{"bind_address":"place%d:7"}`, i)
}

// observe is what the primary sees: each trusted node is silent since it died.
func (v *churnSim) observe() Observation {
	s := v.sight
	s.Silent = map[string]time.Duration{}
	running := map[string]bool{}
	for _, p := range v.places {
		running[v.ids[p.node]] = p.up
	}
	for id, host := range v.trusted() {
		if running[id] {
			s.Silent[id] = 0
			continue
		}
		var i int
		fixture.Must(fmt.Sscanf(host, "place%d", &i))(v.t)
		s.Silent[id] = v.places[i].mute
	}
	s.Ready = func(id string) bool { return running[id] }
	return s
}

// trusted returns the hosts of the trusted nodes.
func (v *churnSim) trusted() map[string]string {
	tx := v.store.Begin()
	defer tx.Release()
	hosts := map[string]string{}
	tables.Nodes.EachReadable(tx, func(id string, n tables.NodeInfo) {
		if n.Status == tables.NodeTrusted {
			hosts[id], _ = n.Seat()
		}
	})
	return hosts
}

// second lets a second pass. Nodes die, and their machines start others.
func (v *churnSim) second(rng *rand.Rand) {
	v.now = v.now.Add(time.Second)
	trusted := v.trusted()
	for i := range v.places {
		p := &v.places[i]
		old := v.ids[p.node]
		if _, votes := trusted[old]; !p.up || !votes {
			p.mute += time.Second // of the node that has the seat
		}
		if p.up && rng.IntN(60) == 0 {
			p.up = false
			continue
		}
		if p.up || rng.IntN(3) != 0 {
			continue
		}
		mute := p.mute
		v.start(i, tables.NodePending)
		p.mute = mute
		memory.Write(v.store, func(tx *kv.Tx) {
			if _, votes := trusted[old]; !votes {
				tables.Nodes.Delete(tx, old) // as when the next node asks to join there
			}
			fixture.Check(v.t, tables.Nodes.Put(tx, v.ids[p.node], *v.rows[p.node]))
		})
	}
}

// TestNodesDieAtRandom: whatever dies, each seat keeps one vote, one entry changes one pair of
// nodes, and the uses are never exceeded.
func TestNodesDieAtRandom(t *testing.T) {
	total := 0
	for seed := range uint64(3) {
		v, rng := newChurnSim(t), rand.New(rand.NewPCG(seed, 1))
		want := slices.Sorted(maps.Values(v.trusted()))
		for range 200 {
			v.second(rng)
			v.k.trackLastReplacement()
			before := v.store.Head().Seqno
			fixture.Check(t, v.k.replaceOne(t.Context()))
			if got := slices.Sorted(maps.Values(v.trusted())); !slices.Equal(got, want) ||
				v.store.Head().Seqno > before+1 {
				t.Fatalf("seed %d: %v vote after %d entries", seed, got,
					v.store.Head().Seqno-before)
			}
		}
		tx := v.store.Begin()
		last, _, err := tables.Replaced.Get(tx)
		tx.Release()
		if err != nil || last.Used > v.rule.Uses {
			t.Errorf("seed %d: %d uses, %v", seed, last.Used, err)
		}
		total += int(last.Used)
	}
	if total < 6 {
		t.Errorf("only %d nodes were replaced: nothing was tested", total)
	}
}
