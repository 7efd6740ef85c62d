package boot

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/transfer/catchup"
	"concordat/tests/fixture"
	"concordat/tests/sim"
)

// simCluster has several machines after a power cut. Each has a copy of the ledger, and its vote on
// the disk.
type simCluster struct {
	t      *testing.T
	mu     sync.Mutex
	random *rand.Rand
	hosts  []*host
	names  map[string]*host
	cut    map[[2]*host]bool // connections that fail, in one direction
	on     []string          // the nodes that went on, each once
}

type host struct {
	address  string
	end      ledger.TxID // the end of its ledger
	list     []string
	nodes    int // the number of nodes in its ledger
	minority bool
	late     bool
	sealed   bool
	disk     string // its vote
	veto     Veto   // on its disk, too
	services lineage.Lineage
	left     lineage.Leftovers
	shown    *Answer
	waiting  string
	log      bytes.Buffer
	stop     context.CancelFunc
	ended    chan struct{}
	gaveWay  string
}

// newSimCluster makes a machine for each length of a ledger: a:1, b:1 and so on.
func newSimCluster(t *testing.T, seed uint64, lengths ...ledger.Seqno) *simCluster {
	s := &simCluster{
		t: t, random: rand.New(rand.NewPCG(seed, 7)), names: map[string]*host{},
		cut: map[[2]*host]bool{},
	}
	var list []string
	for i, length := range lengths {
		h := &host{
			address: string(rune('a'+i)) + ":1", end: ledger.TxID{View: 4, Seqno: length},
			nodes: len(lengths), services: first,
		}
		s.hosts, s.names[h.address], list = append(s.hosts, h), h, append(list, h.address)
	}
	for _, h := range s.hosts {
		h.list = list
	}
	return s
}

// chance returns a random number below n.
func (s *simCluster) chance(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(n)
}

func (s *simCluster) delay() { time.Sleep(time.Duration(s.chance(20)) * time.Millisecond) }

// up starts a node, which reads its vote from the disk.
func (s *simCluster) up(h *host) {
	ctx, cancel := context.WithCancel(s.t.Context())
	h.stop, h.ended, h.gaveWay = cancel, make(chan struct{}), ""
	rules := &Unattended{
		Address: h.address, Addresses: h.list, RetryDelay: 10 * time.Millisecond,
		Timeout: 2 * time.Second, Minority: h.minority,
	}
	c := Candidacy{
		Node: h.address, Successor: "of " + h.address, Services: h.services, Last: h.end,
		Leftovers: h.left, Trusted: h.nodes, Sealed: h.sealed, Pledge: Pledge{h.disk, h.veto},
	}
	if h.late {
		c.Published = slices.DeleteFunc(slices.Clone(h.list),
			func(address string) bool { return address == h.address })
	}
	locked := func(f func()) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if ctx.Err() == nil {
			f()
		}
	}
	v := rules.NewVoter(c)
	v.Probe = func(ctx context.Context, address string) (Answer, error) {
		return s.poll(ctx, h, s.names[address])
	}
	v.Store = func(p Pledge) error {
		locked(func() { h.disk, h.veto = p.Vote, p.Veto })
		s.delay() // it may be stopped before another node sees the vote
		return ctx.Err()
	}
	v.Publish = func(a Answer) { locked(func() { h.shown, h.waiting = &a, a.WaitingFor }) }
	v.IsOver, v.Log = func() bool { return false }, slog.New(slog.NewTextHandler(&h.log, nil))
	go func() {
		defer close(h.ended)
		err := v.Elect(ctx)
		if err == nil {
			locked(func() {
				h.shown = new(*h.shown)
				if h.shown.Phase = Unsealing; !slices.Contains(s.on, h.address) {
					s.on = append(s.on, h.address)
				}
			})
			<-ctx.Done()
		}
		if other, ok := errors.AsType[*OutvotedError](err); ok {
			h.gaveWay = other.Address
		}
		s.mu.Lock()
		h.shown = nil
		s.mu.Unlock()
	}()
}

func (s *simCluster) down(h *host) {
	if h.stop != nil {
		h.stop()
		<-h.ended
		h.stop = nil
	}
}

func (s *simCluster) poll(ctx context.Context, from, to *host) (Answer, error) {
	s.delay()
	s.mu.Lock()
	shown, cut := to.shown, s.cut[[2]*host{from, to}]
	s.mu.Unlock()
	if cut {
		<-ctx.Done()
		return Answer{}, ctx.Err()
	}
	s.delay()
	if shown == nil {
		return Answer{}, errors.New("connection refused")
	}
	return *shown, nil
}

// after lets time pass, and returns the nodes that went on until then.
func (s *simCluster) after(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.on)
}

func (s *simCluster) end() {
	for _, h := range s.hosts {
		s.down(h)
	}
}

// The first machine has the shortest ledger. When the second one starts, the better of the two goes
// on. The third one gives way, although its ledger is the longest.
func TestTheFirstMachineWaitsForAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimCluster(t, 1, 10, 12, 13)
		defer s.end()
		s.up(s.hosts[0])
		if on := s.after(5 * time.Minute); len(on) > 0 {
			t.Errorf("without a majority %v goes on", on)
		}
		if h := s.hosts[0]; h.waiting != reasonNoQuorum+"; it misses b:1, c:1" ||
			strings.Count(h.log.String(), reasonNoQuorum) != 1 {
			t.Errorf("it shows %q and logs:\n%s", h.waiting, &h.log)
		}
		s.up(s.hosts[1])
		if on := s.after(time.Minute); !slices.Equal(on, []string{"b:1"}) ||
			s.hosts[0].gaveWay != "b:1" {
			t.Errorf("%v goes on, and a:1 gives way to %q", on, s.hosts[0].gaveWay)
		}
		s.up(s.hosts[2])
		if on := s.after(time.Minute); !slices.Equal(on, []string{"b:1"}) ||
			s.hosts[2].gaveWay != "b:1" {
			t.Errorf("%v go on, and c:1 gives way to %q", on, s.hosts[2].gaveWay)
		}
	})
}

func TestWhatIsAMajority(t *testing.T) {
	type ends = []ledger.Seqno
	for name, c := range map[string]struct {
		lengths []ledger.Seqno
		change  func(s *simCluster)
		want    string
	}{
		"one node":      {ends{10}, nil, "a:1"},
		"two nodes":     {ends{10, 11}, nil, "b:1"},
		"one of two":    {ends{10, 11}, func(s *simCluster) { s.hosts = s.hosts[:1] }, ""},
		"equal ledgers": {ends{10, 10, 9}, nil, "a:1"},
		"equal ledgers, and one can unseal": {ends{10, 10, 9},
			func(s *simCluster) { s.hosts[1].sealed, s.hosts[2].sealed = true, true }, "b:1"},
		"all of five": {ends{10, 14, 13, 12, 11}, nil, "b:1"},
		"two of five": {ends{10, 14, 13, 12, 11}, func(s *simCluster) { s.hosts = s.hosts[:2] },
			""},
		"itself listed twice": {ends{10, 11},
			func(s *simCluster) {
				s.hosts = s.hosts[:1]
				s.hosts[0].list = []string{"a:1", "a:1",
					"b:1"}
			}, ""},
		"itself under another name": {ends{10, 11}, func(s *simCluster) {
			s.names["A:1"] = s.hosts[0]
			s.hosts = s.hosts[:1]
			s.hosts[0].list = []string{"a:1", "A:1"}
		}, ""},
		"only itself, of three in the ledger": {ends{10, 11, 12}, func(s *simCluster) {
			s.hosts = s.hosts[:1]
			s.hosts[0].list = []string{"a:1"}
		}, ""},
		"the other one knows of more": {ends{10, 11}, func(s *simCluster) {
			s.hosts[0].nodes = 4
		}, ""},
		"only itself, as its operator says": {ends{10, 11, 12}, func(s *simCluster) {
			s.hosts = s.hosts[:1]
			s.hosts[0].minority = true
		}, "a:1"},
		"two of five, as their operators say": {ends{10, 14, 13, 12, 11}, func(s *simCluster) {
			s.hosts = s.hosts[:2]
			s.hosts[0].minority, s.hosts[1].minority = true, true
		}, "b:1"},
		"one came when all was lost": {ends{10, 12, 11}, func(s *simCluster) {
			s.hosts[1].late = true
		},
			"c:1"},
		"the only one, and one that came": {ends{10, 11}, func(s *simCluster) {
			s.hosts[0].nodes, s.hosts[1].nodes, s.hosts[1].late = 1, 1, true
		}, "a:1"},
		"two came, and the third does not answer": {ends{10, 11, 12}, func(s *simCluster) {
			s.hosts = s.hosts[:2]
			s.hosts[0].late, s.hosts[1].late = true, true
		}, ""},
		"a vote for one that does not come": {ends{10, 11, 12},
			func(s *simCluster) { s.hosts = s.hosts[:2]; s.hosts[0].disk = "c:1" }, ""},
		"a vote for one that comes": {ends{10, 11, 12},
			func(s *simCluster) { s.hosts = s.hosts[:2]; s.hosts[1].disk = "a:1" }, "a:1"},
		"votes that came apart, and one more": {ends{10, 11, 12}, func(s *simCluster) {
			s.hosts[0].disk, s.hosts[1].disk = "a:1", "b:1"
		}, "b:1"},
		"votes that came apart, and none more": {ends{10, 11, 12}, func(s *simCluster) {
			s.hosts[0].disk, s.hosts[1].disk, s.hosts[2].disk = "a:1", "b:1", "c:1"
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSimCluster(t, 1, c.lengths...)
				defer s.end()
				if c.change != nil {
					c.change(s)
				}
				for _, h := range s.hosts {
					s.up(h)
				}
				on := strings.Join(s.after(time.Minute), " ")
				fixture.Equal(t, on, c.want, "goes on")
				if h := s.hosts[0]; c.want == "" && h.waiting == "" {
					t.Error("nobody is told that members have to decide")
				}
			})
		})
	}
}

// injectFaults starts and restarts machines and cuts connections, n times. Then it ends all faults,
// and returns the nodes that have gone on a minute later.
func (s *simCluster) injectFaults(n int) []string {
	for range n {
		h, o := s.hosts[s.chance(len(s.hosts))], s.hosts[s.chance(len(s.hosts))]
		switch s.chance(4) {
		case 0:
			s.down(h)
		case 1:
			s.mu.Lock()
			s.cut[[2]*host{h, o}] = !s.cut[[2]*host{h, o}]
			s.mu.Unlock()
		default:
			s.down(h)
			s.up(h)
		}
		time.Sleep(time.Duration(s.chance(1500)) * time.Millisecond)
	}
	s.mu.Lock()
	clear(s.cut)
	s.mu.Unlock()
	s.end()
	for _, h := range s.hosts {
		s.up(h)
	}
	return s.after(time.Minute)
}

// Machines start, restart and lose connections at any moment, before and after votes. At most one
// goes on, and it has everything that was committed. After all faults there is one, unless the
// votes are split.
func TestNoTwoGoOn(t *testing.T) {
	decided := 0
	for seed := range uint64(400) {
		synctest.Test(t, func(t *testing.T) {
			lengths := make([]ledger.Seqno, 1+seed%5)
			for i := range lengths {
				lengths[i] = 10 + (seed*7+uint64(i)*5)%4
			}
			s := newSimCluster(t, seed, lengths...)
			defer s.end()
			on := s.injectFaults(60)
			votes := map[string]int{}
			most := 0
			for _, h := range s.hosts {
				votes[h.disk]++
				most = max(most, votes[h.disk])
			}
			if want := most > len(lengths)/2; len(on) > 1 || len(on) == 1 != want {
				t.Errorf("seed %d: %v go on, with votes %v", seed, on, votes)
			}
			slices.Sort(lengths)
			if committed := lengths[(len(lengths)-1)/2]; len(on) == 1 {
				decided++
				if has := s.names[on[0]].end.Seqno; has < committed {
					t.Errorf("seed %d: %s goes on with %d entries, and %d were committed", seed,
						on[0], has, committed)
				}
			}
		})
	}
	if decided < 350 {
		t.Errorf("only %d of 400 come to a decision", decided)
	}
}

func TestAPledgeOutlivesTheProcess(t *testing.T) {
	dir := t.TempDir()
	read := func(service string, want Pledge) {
		t.Helper()
		fixture.Returns(ReadPledge(dir, service))(t, want)
	}
	read("first", Pledge{})
	fixture.Write(t, filepath.Join(dir, catchup.PledgeName), // as every release has stored it
		`{"service":"first","vote":"c:1","veto":{"address":"a:1","opened":true}}`)
	read("first", Pledge{"c:1", Veto{"a:1", true}})
	for _, p := range []Pledge{{Veto: Veto{"a:1", false}}, {Vote: "b:1"}} {
		fixture.Check(t, p.Write(dir, "second"))
		read("second", p)
	}
	read("first", Pledge{})
	path := filepath.Join(dir, "self-healing-vote.json") // operators know it by this name
	fixture.SlicesEqual(t, fixture.Find(t, dir, "*"), []string{path})
	for _, text := range []string{
		"", "{", `{"vote":"b:1"}`, `{"service":"second","veto":{"opened":true}}`,
		`{"service":"second","vote":"` + strings.Repeat("b", 1<<20) + `:1"}`,
	} {
		fixture.Write(t, path, text)
		fixture.Fails(t, fixture.Err(ReadPledge(dir, "second")), "let members open the service")
	}
	fixture.Fails(t, Pledge{Vote: "b:1"}.Write(filepath.Join(dir, "absent"), "first"),
		fixture.AnyError, "a vote that cannot be written counts")
}

// TestLateNodes: a node is late if its ledger names only other nodes of the list.
func TestLateNodes(t *testing.T) {
	rules := &Unattended{Address: "c:1", Addresses: []string{"a:1", "b:1", "c:1"}}
	for _, c := range []struct {
		named []string
		want  bool
	}{
		{[]string{"a:1", "b:1", "c:1"}, false},
		{[]string{"a:1", "d:1"}, true},
		{[]string{"c:1"}, false},
		{[]string{"d:1", "e:1"}, false}, // all nodes have new addresses
		{nil, false},
	} {
		fixture.Equal(t, rules.isLate(c.named), c.want, c.named)
	}
}

// All machines lose power in the middle of other faults. Those that are left decide without members
// which one goes on. It must have every transaction that a client was told is committed.
func TestWhatWasToldOutlivesABlackout(t *testing.T) {
	blackouts, decided, behind, late := 0, 0, 0, 0
	for seed := uint64(1); seed <= 60; seed++ {
		left, ok, err := sim.LosePower(seed)
		fixture.Check(t, err, "seed", seed)
		if !ok {
			continue
		}
		blackouts++
		synctest.Test(t, func(t *testing.T) {
			s := newSimCluster(t, seed, make([]ledger.Seqno, len(left.Copies))...)
			defer s.end()
			has := map[string]bool{}
			s.hosts = s.hosts[:0]
			for i, c := range left.Copies {
				h := s.names[string(rune('a'+i))+":1"]
				h.late = c.Late
				if h.end, has[h.address] = c.End, c.Has; !c.Lost {
					s.hosts = append(s.hosts, h)
				}
				if !c.Has {
					behind++
				}
				if c.Late {
					late++
				}
			}
			on := s.injectFaults(20)
			if len(on) > 1 {
				t.Errorf("seed %d: %v go on", seed, on)
			}
			for _, address := range on {
				decided++
				if !has[address] {
					t.Errorf("seed %d: %s goes on without %v, which was told to be committed: %+v",
						seed, address, left.Committed, left.Copies)
				}
			}
		})
	}
	t.Logf("%d blackouts, %d decided, %d copies behind, %d late", blackouts, decided, behind, late)
	if blackouts < 40 || decided < 30 || behind < 20 {
		t.Errorf("%d blackouts, %d decisions and %d copies that were behind prove little",
			blackouts, decided, behind)
	}
}
