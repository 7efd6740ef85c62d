package election

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/fixture"
)

func at(address string, view ledger.View, seqno ledger.Seqno) Candidate {
	return Candidate{Address: address, Created: ledger.TxID{View: view, Seqno: seqno}}
}

// Three nodes reopen the service at about the same time, before they heard of each other. In any
// order of their steps, one goes on.
func TestOneServiceComesOfIt(t *testing.T) {
	for round := range 300 {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(round), 1))
			var mu sync.Mutex
			shown := map[string]Candidate{} // what each running node shows
			show := func(c Candidate) { mu.Lock(); shown[c.Address] = c; mu.Unlock() }
			nodes := []Candidate{at("a:1", 4, 10), at("b:1", 4, 12), at("c:1", 4, 11)}
			for _, n := range nodes {
				show(n)
			}
			var all sync.WaitGroup
			for i, self := range nodes {
				before, network := random.IntN(30),
					rand.New(rand.NewPCG(uint64(round), uint64(10+i)))
				v := &Vote{Self: self, Retry: 5 * time.Millisecond, Limit: time.Second}
				var asking sync.Mutex
				for _, o := range nodes {
					if o != self {
						v.Others = append(v.Others, o.Address)
					}
				}
				v.Ask = func(_ context.Context, address string) (Candidate, error) {
					asking.Lock()
					there, back := network.IntN(10), network.IntN(10)
					asking.Unlock()
					time.Sleep(time.Duration(there) * time.Millisecond)
					mu.Lock()
					c, runs := shown[address]
					mu.Unlock()
					time.Sleep(time.Duration(back) * time.Millisecond)
					if !runs {
						return c, errors.New("connection refused")
					}
					return c, nil
				}
				all.Go(func() {
					time.Sleep(time.Duration(before) * time.Millisecond)
					self.Open = true
					show(self)
					switch chosen, err := v.Sole(t.Context()); {
					case err != nil:
						t.Error(err)
					case chosen.Address == self.Address:
						time.Sleep(20 * time.Millisecond) // it reads the private ledger
						self.Serves = true
						show(self)
					default:
						mu.Lock()
						delete(shown, self.Address)
						mu.Unlock()
					}
				})
			}
			all.Wait()
			if len(shown) != 1 {
				t.Errorf("round %d: %d services: %v", round, len(shown), shown)
			}
		})
	}
}

func TestAnswersOfOthers(t *testing.T) {
	const recovering = `{"service_status":"Recovering","current_service_create_txid":"4.12"`
	created := ledger.TxID{View: 4, Seqno: 12}
	for text, want := range map[string]Candidate{
		recovering + `,"self_healing":{"service":"s","address":"b:1","nodes":3}}`: {
			Address: "b:1", Service: "s", Created: created, Nodes: 3,
		},
		recovering + `,"self_healing":{"service":"s","address":"a:1","nodes":3,"vote":"b:1"}}`: {
			Address: "a:1", Service: "s", Created: created, Nodes: 3, Choice: "b:1",
		},
		`{"service_status":"Open","current_service_create_txid":"4.12"}`:                     {Address: "a:1", Created: created, Open: true, Serves: true},
		`{"service_status":"WaitingForRecoveryShares","current_service_create_txid":"4.12"}`: {Address: "a:1", Created: created, Open: true},
	} {
		fixture.Gives(parse("a:1", []byte(text)))(t, want, text)
	}
	for _, text := range []string{``, `{}`, `{"service_status":"Recovering"}`,
		`{"service_status":"Opening","current_service_create_txid":"2.1"}`, `[1]`,
		recovering + `}`, // it has no ballot
		recovering + `,"self_healing":{"service":"s","address":"b:1\nERROR"}}`,
		recovering + `,"self_healing":{"service":"s","address":"b:1","vote":"` + strings.Repeat("b",
			400) + `:1"}}`,
	} {
		if c, err := parse("a:1", []byte(text)); err == nil {
			t.Errorf("%q: %v", text, c)
		}
	}
}
