package governance_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	bundles "concordat/js-apps/bundle"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// manyOpen is the number of proposals that a hostile or careless member leaves open.
const manyOpen = 10_000

// leaveOpen writes open proposals as a ledger has them, each with a ballot.
func (w *world) leaveOpen(t *testing.T, count int) {
	t.Helper()
	by := w.id("alice")
	fixture.Check(t, w.commit(func(tx *kv.Tx) error {
		for i := range count {
			h := sha256.Sum256(fmt.Appendf(nil, "proposal %d of %d", i, count))
			id := hex.EncodeToString(h[:])
			tables.Proposals.Put(tx, id, []byte(`{"actions":[{"name":"trigger_ledger_chunk"}]}`))
			info := tables.ProposalInfo{
				Ballots: map[string]string{by: no}, ProposerID: by, State: tables.Open,
			}
			fixture.Check(t, tables.ProposalsInfo.Put(tx, id, info))
		}
		return nil
	}))
}

func (w *world) states(t *testing.T) map[tables.ProposalState]int {
	t.Helper()
	found := map[tables.ProposalState]int{}
	tx := w.store.Begin()
	defer tx.Release()
	fixture.Check(t, tables.ProposalsInfo.Each(tx, func(_ string, info tables.ProposalInfo) bool {
		found[info.State]++
		return true
	}))
	return found
}

// Members can still do everything, at the same cost as without other proposals. The cost is
// measured by allocations, which do not depend on the load of the machine.
func TestTenThousandOpenProposals(t *testing.T) {
	w := newRecoveringWorld(t)
	cost := map[string]uint64{} // bytes
	step := func(what string, f func() error) {
		t.Helper()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		start := time.Now()
		fixture.Check(t, f(), what)
		took := time.Since(start)
		runtime.ReadMemStats(&after)
		cost[what] = after.TotalAlloc - before.TotalAlloc
		t.Logf("%-40s %6.1f ms, %6d KiB", what, float64(took.Microseconds())/1000, cost[what]>>10)
	}
	cycle := func(what string) {
		t.Helper()
		var id string
		step(what+": create", func() error {
			p, err := w.proposeNext("alice", `{"actions":[{"name":"trigger_ledger_chunk"}]}`)
			if err == nil {
				id = p.ID
			}
			return err
		})
		step(what+": vote", func() error { _, err := w.vote("alice", id, yes); return err })
		step(what+": decide, and purge", func() error {
			_, err := w.vote("bob", id, yes)
			return err
		})
		step(what+": create and withdraw", func() error {
			p, err := w.proposeNext("alice", `{"actions":[{"name":"trigger_ledger_chunk"}]}`)
			if err == nil {
				_, err = w.withdraw("alice", p.ID)
			}
			return err
		})
	}
	cycle("none open")
	w.leaveOpen(t, manyOpen)
	cycle("10,000 open")
	cycle("10,000 open")
	for _, what := range []string{"create", "vote", "decide, and purge", "create and withdraw"} {
		if none, many := cost["none open: "+what], cost["10,000 open: "+what]; many > none+1<<20 {
			t.Errorf("%s allocates %d KiB, and %d KiB while 10,000 are open", what,
				none>>10, many>>10)
		}
	}
	step("decide, and drop 10,000", func() error {
		return w.decide(t,
			`{"actions":[{"name":"add_node_code","args":{"code_id":`+quote("0")+`}}]}`)
	})
	if got := w.states(t); got[tables.Dropped] != manyOpen {
		t.Errorf("after the change of policy: %v", got)
	}
	cycle("10,000 dropped")
	if got := w.states(t); got[tables.Dropped]+got[tables.Open] != 0 {
		t.Errorf("after the purge: %v", got)
	}
}

// What the tools let pass, the constitution can parse and carry out in the memory that it has.
func TestLargestApplicationIsVotedIn(t *testing.T) {
	const modules = 64
	b := &bundles.Bundle{Metadata: []byte(`{"endpoints":{"/f":{"get":{"js_module":"m0.js","js_function":"f","authn_policies":[],"mode":"readonly","forwarding_required":"never","openapi":{}}}}}`)}
	for i := range modules {
		text := "export function f() {}\n"
		text += strings.Repeat("// a line that compiles in no time\n",
			bundles.MaxTotalBytes/modules/30)
		b.Modules = append(b.Modules, bundles.Module{
			Name: fmt.Sprintf("m%d.js", i), Module: text[:bundles.MaxTotalBytes/modules],
		})
	}
	text := fixture.Must(b.Proposal(bundles.Options{}))(t)
	w := aliceAlone(t)
	w.voteAndExpect("alice", fixture.Must(w.proposeNext("alice", string(text)))(t).ID,
		tables.Accepted)
}

// newCrowdedWorld is a service whose members have names, and others beside them that have cast a
// ballot on an open proposal already.
func newCrowdedWorld(t testing.TB, others int, ballot func(i int) string,
	names ...string) (w *world, proposal string) {
	t.Helper()
	w = newWorld(t)
	fixture.Check(t, w.genesis(1, names, nil))
	active := tables.MemberInfo{Status: tables.MemberActive}
	fixture.Check(t, w.commit(func(tx *kv.Tx) error {
		for _, name := range names {
			fixture.Check(t, tables.Members.Put(tx, w.id(name), active))
		}
		return nil
	}))
	p := fixture.Must(w.propose(names[0], w.clock, `{"actions":[]}`))(t)
	fixture.Check(t, w.commit(func(tx *kv.Tx) error {
		for i := range others {
			id := fmt.Sprintf("%064x", i)
			fixture.Check(t, tables.Members.Put(tx, id, active))
			p.Info.Ballots[id] = ballot(i)
		}
		return tables.ProposalsInfo.Put(tx, p.ID, p.Info)
	}))
	return w, p.ID
}

// All but two have voted, and these two bring the majority.
func TestThousandMembersDecide(t *testing.T) {
	half := func(i int) string {
		if i < 499 {
			return yes
		}
		return no
	}
	w, id := newCrowdedWorld(t, 998, half, "alice", "bob")
	w.voteAndExpect("alice", id, tables.Open) // 500 of 1000
	p := w.voteAndExpect("bob", id, tables.Accepted)
	fixture.Equal(t, len(p.Info.FinalVotes), 1000, "votes are on record")
}

// BenchmarkLastBallot: those of before are on record, and the node has run them.
func BenchmarkLastBallot(b *testing.B) {
	for _, others := range []int{0, 30, 999} {
		b.Run(fmt.Sprint(others+1), func(b *testing.B) {
			w, id := newCrowdedWorld(b, others, func(int) string { return no }, "alice")
			last := func() {
				tx := w.store.Begin()
				defer tx.Release()
				payload := []byte(`{"ballot":"` + no + `"}`)
				req, err := w.signAndAuthenticate(tx, "alice", cose.TypeBallot, w.clock, id,
					payload)
				if err == nil {
					_, err = w.engine.Vote(b.Context(), tx, req, id, &w.flags)
				}
				fixture.Check(b, err)
			}
			last()
			for b.Loop() {
				last()
			}
		})
	}
}
