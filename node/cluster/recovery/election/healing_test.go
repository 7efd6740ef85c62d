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
	"concordat/node/cluster/recovery/lineage"
	"concordat/tests/fixture"
)

func at(address string, view ledger.View, seqno ledger.Seqno) Candidate {
	return Candidate{Address: address, Created: ledger.TxID{View: view, Seqno: seqno}}
}

// Three nodes reopen the service at about the same time, before they heard of each other. In any
// order of their steps, one goes on.
func TestExactlyOneServiceResults(t *testing.T) {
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
				v := &Vote{Self: self, RetryDelay: 5 * time.Millisecond, Timeout: time.Second}
				v.Save, v.Publish = func(Record) error { return nil }, func(Ballot) {}
				var asking sync.Mutex
				for _, o := range nodes {
					if o.Address != self.Address {
						v.Others = append(v.Others, o.Address)
					}
				}
				v.Probe = func(_ context.Context, address string) (Candidate, error) {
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
					switch chosen, err := v.CheckSole(t.Context()); {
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

const (
	begun      = `"current_service_create_txid":"4.12"`
	recovering = `{"service_status":"Recovering",` + begun
	asB        = `,"self_healing":{"service":"s","address":"b:1","nodes":3`
)

func answers() map[string]Candidate {
	created := ledger.TxID{View: 4, Seqno: 12}
	known := func(generation uint64, key string) Known {
		return Known{Services: lineage.Lineage{{Generation: generation, Key: key}}}
	}
	return map[string]Candidate{
		recovering + asB + `}}`: {Address: "b:1", Service: "s", Created: created, Nodes: 3},
		recovering + asB + `,"vote":"b:1","reached":"4.20","veto":{"address":"c:1","opened":true}}}`: {
			Address: "b:1", Service: "s", Created: created, Nodes: 3, Choice: "b:1",
			Reached: ledger.TxID{View: 4, Seqno: 20}, Veto: Veto{"c:1", true},
		},
		// Nodes of earlier releases show only the number of recoveries.
		recovering + `,"recovery_count":2` + asB + `}}`: {
			Address: "b:1", Service: "s", Created: created, Nodes: 3, Known: known(1, "s"),
		},
		recovering + `,"recovery_count":3}`: {Address: "a:1", Created: created, Known: known(2, "")},
		recovering + `,"recovery_count":1,"lineage":{"services":[{"recovery_count":1,"key_id":"k"}]}}`: {
			Address: "a:1", Created: created, Known: known(1, "k"),
		},
		`{"service_status":"Open","recovery_count":1,` + begun + `}`: {
			Address: "a:1", Created: created, Open: true, Serves: true, Known: known(1, ""),
		},
		`{"service_status":"WaitingForRecoveryShares","recovery_count":1,` + begun + `}`: {
			Address: "a:1", Created: created, Open: true, Known: known(0, ""),
		},
		`{"state":"Pending","lineage":{"named_key_id":"k"}}`: {Address: "a:1", Known: Known{Named: "k"}},
	}
}

func TestParseResponses(t *testing.T) {
	for text, want := range answers() {
		fixture.DeepEqual(t, fixture.Must(parseCandidate("a:1", []byte(text)))(t, text), want, text)
	}
	for _, text := range []string{``, `{}`, `{"service_status":"Recovering"}`,
		`{"service_status":"Opening","current_service_create_txid":"2.1"}`, `[1]`,
		recovering + `,"self_healing":{"service":"s","address":"b:1\nERROR"}}`,
		recovering + asB + `,"veto":{"address":"b:1\nERROR"}}}`,
		recovering + asB + `,"reached":"far"}}`,
		recovering + asB + `,"vote":"` + strings.Repeat("b", 400) + `:1"}}`,
		`{"lineage":{"services":[{}` + strings.Repeat(",{}", lineage.Max) + `]}}`,
	} {
		if c, err := parseCandidate("a:1", []byte(text)); err == nil {
			t.Errorf("%q: %v", text, c)
		}
	}
}

// Whatever a node answers, the veto that follows from it can be written and read again.
func FuzzAnswer(f *testing.F) {
	for text := range answers() {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := parseCandidate("a:1", text)
		if err != nil {
			return
		}
		v := Vote{Self: Candidate{Address: "z:1", Service: "s", Known: Known{Services: second}}}
		if veto := v.computeVeto(map[string]Candidate{"a:1": c}); !veto.isValid() {
			t.Errorf("%+v", veto)
		}
	})
}
