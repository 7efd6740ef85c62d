package boot

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/node/cluster/recovery/lineage"
	"concordat/tests/fixture"
)

// Three nodes reopen the service at about the same time, before they heard of each other. In any
// order of their steps, one goes on.
func TestExactlyOneServiceResults(t *testing.T) {
	addresses := []string{"a:1", "b:1", "c:1"}
	for round := range uint64(300) {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex // guards random and shown
			random, shown := rand.New(rand.NewPCG(round, 1)), map[string]Answer{}
			locked := func(f func()) { mu.Lock(); defer mu.Unlock(); f() }
			pause := func(most int) {
				var n int
				locked(func() { n = random.IntN(most) })
				time.Sleep(time.Duration(n) * time.Millisecond)
			}
			probe := func(_ context.Context, address string) (a Answer, err error) {
				pause(10)
				locked(func() { a = shown[address] })
				if pause(10); a.Phase == "" {
					err = errors.New("connection refused")
				}
				return a, err
			}
			var all sync.WaitGroup
			for i, address := range addresses {
				rules := &Unattended{
					Address: address, Addresses: addresses, RetryDelay: 5 * time.Millisecond,
					Timeout: time.Second,
				}
				v := rules.NewVoter(Candidacy{
					Node: address, Successor: "of " + address, Services: first,
					Last: ledger.TxID{View: 4, Seqno: []ledger.Seqno{10, 12, 11}[i]},
				})
				v.Probe, v.Log = probe, slog.New(slog.DiscardHandler)
				v.Store, v.Publish = func(Pledge) error { return nil }, func(Answer) {}
				show := func(a Answer) { locked(func() { shown[address] = a }) }
				own := v.self.Answer
				show(own)
				all.Go(func() {
					pause(30)
					own.Phase = Unsealing
					show(own)
					if v.Confirm(t.Context()) != nil {
						locked(func() { delete(shown, address) })
						return
					}
					time.Sleep(20 * time.Millisecond) // it reads the private ledger
					show(servesAs(first.With(lineage.Service{Generation: 1, Key: own.Service})))
				})
			}
			all.Wait()
			if len(shown) != 1 {
				t.Errorf("round %d: %d services: %v", round, len(shown), shown)
			}
		})
	}
}

// ballotOfA returns the answer of a:1, which recovers the first service with a shorter ledger.
func ballotOfA(p Pledge) Answer {
	rules := &Unattended{Address: "a:1", Addresses: []string{"a:1", "b:1"}}
	return rules.NewVoter(Candidacy{Node: "A", Successor: "other", Services: first, Pledge: p}).
		self.Answer
}

func TestAVoteThatIsNotStoredIsNotShown(t *testing.T) {
	v, full := asking(first, ballotOfA(Pledge{Vote: "b:1"}), nil), errors.New("the disk is full")
	v.Store = func(Pledge) error { return full }
	v.Publish = func(a Answer) { fixture.Equal(t, a.Ballot.Vote, "") }
	fixture.Equal(t, errors.Is(v.Elect(t.Context()), full), true)
}

func TestMembersEndTheElection(t *testing.T) {
	var stored Pledge
	v := asking(first, ballotOfA(Pledge{Vote: "b:1"}), &stored)
	v.IsOver = func() bool { return true }
	fixture.Equal(t, errors.Is(v.Elect(t.Context()), ErrOver), true)
	fixture.Equal(t, stored, Pledge{})
}

func TestAWorseRivalThatStaysPrevails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rival, began := ballotOfA(Pledge{}), time.Now()
		rival.Phase = Unsealing
		fixture.Fails(t, asking(first, rival, new(Pledge)).Confirm(t.Context()), "a:1 goes on")
		fixture.Equal(t, time.Since(began), time.Second)
	})
}

func TestANodeWithABallotIsNoSeatOfASuccessor(t *testing.T) {
	v, other := &View{Self: waiter()}, waits("a", here)
	fixture.Equal(t, v.wouldJoin(&other), true)
	other.Ballot.Address = "a:1"
	fixture.Equal(t, v.wouldJoin(&other), false)
}

func lineageAnswers() map[string]Answer {
	const recovering = `{"service_status":"Recovering",`
	of := func(generation uint64, key string) lineage.Lineage {
		return lineage.Lineage{{Generation: generation, Key: key}}
	}
	return map[string]Answer{
		recovering + `"recovery_count":3}`: recovers(of(2, "")),
		recovering + `"recovery_count":2,"lineage":{"services":[{"recovery_count":1,"key_id":"k"}]}}`: recovers(of(1, "k")),
		`{"service_status":"Open","recovery_count":1}`:                                                servesAs(of(1, "")),
		`{"service_status":"WaitingForRecoveryShares","recovery_count":1}`:                            opens(of(0, "")),
		`{"state":"Pending","lineage":{"named_key_id":"k"}}`:                                          joins("k", nil),
	}
}

func TestParseLineage(t *testing.T) {
	for text, want := range lineageAnswers() {
		fixture.DeepEqual(t, fixture.Must(parseLineage([]byte(text)))(t, text), want, text)
	}
	tooMany := `"lineage":{"services":[{}` + strings.Repeat(",{}", lineage.Max) + `]}}`
	for _, text := range []string{``, `{}`, `{"service_status":"Opening"}`, `[1]`, "{" + tooMany} {
		fixture.Fails(t, fixture.Err(parseLineage([]byte(text))), fixture.AnyError, text)
	}
	for rest, want := range map[string]string{
		`"ballot":{"address":"b:1\nERROR"}}`:                                      "no address",
		`"ballot":{"address":"b:1","veto":{"address":"b:1\nERROR"}}}`:             "no address",
		`"ballot":{"address":"b:1","vote":"` + strings.Repeat("b", 400) + `:1"}}`: "no address",
		tooMany: "too many services",
	} {
		text := `{"node_id":"B","phase":"waiting",` + rest
		fixture.Fails(t, fixture.Err(ParseAnswer([]byte(text))), want, text)
	}
}

// Whatever a node answers, the pledge that follows from it can be written and read again.
func FuzzPledge(f *testing.F) {
	for text := range lineageAnswers() {
		f.Add([]byte(text))
	}
	f.Add(fixture.Encode(f, ballotOfA(Pledge{"a:1", Veto{"c:1", true}})))
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, parse := range []func([]byte) (Answer, error){ParseAnswer, parseLineage} {
			a, err := parse(text)
			if err != nil {
				continue
			}
			e := asking(first, a, nil)
			v := &View{Self: e.self, Seen: []Seen{{Address: "a:1", Answer: a}}, Unattended: e.rules}
			if p := Decide(v).Pledge; !p.isValid() {
				t.Errorf("%+v", p)
			}
		}
	})
}
