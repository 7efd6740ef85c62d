package core

import (
	cryptorand "crypto/rand"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"concordat/consensus/wellness"
	"concordat/tests/fixture"
)

// These tests put a group into each situation that the order of leaders decides about. If a
// connected quorum can work, a leader must commit soon, and then stay.

const (
	// ticksPerTimeout is near the least that a sound processor has, which keeps these tests short.
	ticksPerTimeout = 16
	ticksPerNotice  = 3
	electionTicks   = ticksPerTimeout * 3 / 4 // as a node sets it
)

// trait is a set of the things that are the matter with one node.
type trait int

const (
	onStandby trait = 1 << iota
	opposedByOthers
	withStrictLimit
	withStalledPart
	// crashed is the last value, since the other traits of such a node have no effect.
	crashed
)

// situation begins while node 1 leads.
type situation struct {
	traits []trait // of node 1, 2, …
	cuts   [][2]uint64
	part   wellness.Part // which stalls
	// haveMet is false if the nodes have exchanged no notice before the links are cut.
	haveMet bool
}

func (s situation) String() string {
	var text strings.Builder
	for i, traits := range s.traits {
		fmt.Fprintf(&text, "node %d:", i+1)
		for bit, name := range []string{"standby", "opposed", "strict", s.part.String(), "crashed"} {
			if traits&(1<<bit) != 0 {
				text.WriteString(" " + name)
			}
		}
		text.WriteString("; ")
	}
	return fmt.Sprintf("%scut: %v; have met: %v", &text, s.cuts, s.haveMet)
}

func (s situation) works(id uint64) bool { return s.traits[id-1]&(withStalledPart|crashed) == 0 }

// canWork reports whether a working node reaches a quorum of working ones that may vote for it.
func (s situation) canWork(mayVote func(voter, candidate uint64) bool) bool {
	size := uint64(len(s.traits))
	for id := uint64(1); id <= size; id++ {
		var reached uint64
		for other := uint64(1); other <= size; other++ {
			if s.works(id) && s.works(other) && !s.isCut(id, other) && mayVote(other, id) {
				reached++
			}
		}
		if reached > size/2 {
			return true
		}
	}
	return false
}

func (s situation) isCut(a, b uint64) bool {
	for _, cut := range s.cuts {
		if cut == [2]uint64{a, b} || cut == [2]uint64{b, a} {
			return true
		}
	}
	return false
}

// withdrawalTicks is how long an election may fail because nodes withdraw from an opposed one that
// has entries which they lack. Among three nodes, or with one opposed, that must cost no time.
func (s situation) withdrawalTicks() int {
	opposed := 0
	for _, traits := range s.traits {
		if traits&opposedByOthers != 0 {
			opposed++
		}
	}
	if len(s.traits) == 3 || opposed < 2 || len(s.cuts) == 0 {
		return 0
	}
	return 2 * lastResortAfterElectionTimeouts * electionTicks
}

// linksIn returns those links of a group whose bits are set.
func linksIn(size uint64, bits int) (links [][2]uint64) {
	for a := uint64(1); a <= size; a++ {
		for b := a + 1; b <= size; b++ {
			if bits&1 != 0 {
				links = append(links, [2]uint64{a, b})
			}
			bits >>= 1
		}
	}
	return links
}

// trial is a network in a situation.
type trial struct {
	*network
	situation
	ticks int
	// highestTerm and the views of network.leaders tell how many elections had no winner.
	highestTerm uint64
}

func beginTrial(t *testing.T, s situation) *trial {
	size := uint64(len(s.traits))
	r := &trial{situation: s}
	r.network = nodesAfterFirstWrite(t, size, func(c *Config) { c.ElectionTick = electionTicks })
	var opposed []uint64
	for i, traits := range s.traits {
		if traits&opposedByOthers != 0 {
			opposed = append(opposed, uint64(i+1))
		}
	}
	for id, m := range r.nodes {
		limits := make([]uint64, size) // each node has a limit of its own to be strict about
		for i := range limits {
			if uint64(i+1) != id || s.traits[i]&withStrictLimit == 0 {
				limits[i] = 1
			}
		}
		m.core.SetLimits(limits)
		m.core.trackPeers()
	}
	if s.haveMet {
		r.exchangeNotices()
	}
	for id, m := range r.nodes {
		traits := s.traits[id-1]
		m.core.SetStandby(traits&onStandby != 0)
		m.core.SetOpposed(opposed)
		if traits&withStalledPart != 0 {
			var ages wellness.Ages
			ages[s.part] = time.Hour
			m.core.ObserveAges(ages)
			m.held["disk"], m.held["sign"] = s.part == wellness.Disk, s.part == wellness.Signing
		}
		for other := range r.nodes {
			if traits == crashed || s.isCut(id, other) {
				r.cutOff([]uint64{id}, []uint64{other})
			}
		}
	}
	return r
}

// step is one tick, with all messages that follow. It leaves out the checks of network.settle.
func (r *trial) step() {
	ids := r.ids()
	for _, id := range ids {
		r.nodes[id].now += StallTimeout / ticksPerTimeout
		r.nodes[id].core.Tick(r.nodes[id].now)
	}
	for isBusy := true; isBusy; {
		isBusy = false
		for _, id := range ids {
			m := r.nodes[id]
			for m.takeEffects(); m.work(); {
			}
			r.highestTerm = max(r.highestTerm, m.core.rawNode.BasicStatus().GetTerm())
			if m.core.IsLeader() {
				r.leaders[m.core.leadTerm] = id
			}
			sent := m.sent
			m.sent = nil
			for _, message := range sent {
				if !r.cut[[2]uint64{id, message.GetTo()}] {
					r.deliverCopy(r.nodes[message.GetTo()], message)
					isBusy = true
				}
			}
		}
	}
	if r.ticks++; r.ticks%ticksPerNotice == 0 {
		r.exchangeNotices()
	}
}

func (r *trial) splitVotes() int { return int(r.highestTerm-firstView) + 1 - len(r.leaders) }

// commits writes at the leader if there is one, and reports whether it works and commits that in a
// step.
func (r *trial) commits() bool {
	id := r.leader()
	if id == 0 || !r.nodes[id].core.AllCommitted() {
		r.step()
		return false
	}
	m := r.nodes[id]
	_, err := m.submit("m", "k", "v", Request{}) // a leader that hands over refuses it
	written := m.core.Last()
	r.step()
	return err == nil && r.works(id) && m.core.TxStatus(written) == StatusCommitted
}

func (r *trial) raftAllowsVote(voter, candidate uint64) bool {
	log := r.nodes[candidate].core.log
	return !r.nodes[voter].core.hasLongerLog(
		&Message{LogTerm: new(log.lastTerm()), Index: new(log.lastIndex())})
}

// run returns what went wrong, or "".
func (r *trial) run() string {
	for !r.commits() {
		if r.ticks > 3*ticksPerTimeout+r.splitVotes()*2*electionTicks+r.withdrawalTicks() {
			// Among five, the only node that reaches a quorum may lack an entry of the old leader.
			if len(r.nodes) > 3 && !r.canWork(r.raftAllowsVote) {
				return ""
			}
			return "no leader has committed"
		}
	}
	// The rest is longer than any timer of the rules: a failed transfer, or failing elections.
	settling := 10*ticksPerTimeout + r.withdrawalTicks()
	resting := 7*ticksPerTimeout + r.withdrawalTicks()
	for restedSince, term := r.ticks, r.highestTerm; r.ticks < restedSince+resting; r.step() {
		if r.highestTerm == term {
			continue
		}
		if restedSince, term = r.ticks, r.highestTerm; len(r.leaders) > 2*len(r.nodes) ||
			r.ticks > settling+min(r.splitVotes(), 5)*2*electionTicks {
			return "leadership still moves"
		}
	}
	if !r.commits() {
		return "the last leader does not commit"
	}
	r.check()
	return ""
}

// trySituations skips those in which no quorum can work. It reports only the first failures.
func trySituations(t *testing.T, situations []situation) {
	// Raft draws its election timeouts from the global source.
	defer func(before io.Reader) { cryptorand.Reader = before }(cryptorand.Reader)
	cryptorand.Reader = rand.NewChaCha8([32]byte{})
	tried, failed := 0, 0
	for _, s := range situations {
		if !s.canWork(func(_, _ uint64) bool { return true }) {
			continue
		}
		tried++
		r := beginTrial(t, s)
		if fault := r.run(); fault != "" {
			if failed++; failed <= 10 {
				t.Errorf("%v: %s after %d ticks; leaders by view: %v", s, fault, r.ticks, r.leaders)
			}
		}
	}
	t.Logf("%d of %d situations failed", failed, tried)
	fixture.Equal(t, tried > 0, true)
}

var stallingParts = []wellness.Part{wellness.Disk, wellness.Flush, wellness.Signing}

// situationsOfThree has every combination of traits and cuts, but for those that only swap the two
// followers. The stalled part, and whether the nodes have met, follow from the variant.
func situationsOfThree(variant int) (all []situation) {
	for first := range crashed + 1 {
		for second := range crashed + 1 {
			for third := range second + 1 {
				for links := range 1 << 3 {
					turn := len(all) + len(all)/8 + variant
					all = append(all, situation{
						traits: []trait{first, second, third}, cuts: linksIn(3, links),
						part: stallingParts[turn%3], haveMet: turn%2 == 0,
					})
				}
			}
		}
	}
	return all
}

func situationsOfFive(seed uint64, count int) (all []situation) {
	random := rand.New(rand.NewPCG(seed, 5))
	for range count {
		s := situation{
			cuts: linksIn(5, random.Int()&random.Int()),
			part: stallingParts[random.IntN(3)], haveMet: random.IntN(2) == 0,
		}
		for range 5 {
			traits := trait(random.Int()&random.Int()) % crashed
			if random.IntN(8) == 0 {
				traits = crashed
			}
			s.traits = append(s.traits, traits)
		}
		all = append(all, s)
	}
	return all
}

// The leader's first choice turns out to be stalled, and a better node is about to withdraw.
func TestAFailedTransferIsFollowedByOneToABetterNode(t *testing.T) {
	r := beginTrial(t, situation{
		traits: []trait{
			onStandby | opposedByOthers, opposedByOthers | withStalledPart, 0, opposedByOthers, 0,
		},
		cuts: [][2]uint64{{1, 5}, {2, 5}, {4, 5}}, part: wellness.Disk, haveMet: true,
	})
	for r.ticks < 2*ticksPerTimeout {
		r.commits()
	}
	fixture.Equal(t, r.leader(), 3)
	fixture.Equal(t, r.commits(), true)
}

// The stage slow has all situations.
func TestLeadershipComesToRestInSomeSituations(t *testing.T) {
	var some []situation
	for i, s := range situationsOfThree(0) {
		if i%101 == 0 {
			some = append(some, s)
		}
	}
	trySituations(t, append(some, situationsOfFive(0, 20)...))
}
