package main

import (
	"errors"
	"fmt"
	"io"

	"concordat/tests/bench/page"
)

func (r sectionRun) printRecovery(w io.Writer) error {
	page.Head(w, "step", "measured", "unit")
	once := sectionRun{only: r.only, rounds: 1} // a later joiner might find a snapshot
	joinErr := once.printScenarios(w, joinScenario(r.size(500_000, 1000)))
	err := r.printScenarios(w, scenario{
		"", serviceOptions{nodes: groupSize}, nil, []benchRow{{
			name:   "primary killed, until the first commit",
			figure: measureFailover(waitHeader), unit: "election timeouts",
		}},
	})
	deaths := runGoTest("tests/e2e/replacement", "-run=TestEachPlaceDiesTwice")
	page.Row(w, "a dead node is replaced", page.Spread(deaths.numbers("# s after its death")), "s")
	return errors.Join(joinErr, err, deaths.err, r.printReplays(w), r.printAudits(w))
}

// joinScenario is a service with a ledger of so many transactions, and no snapshot.
func joinScenario(transactions int) scenario {
	return scenario{
		options: serviceOptions{nodes: 1, adjust: disableAutoSnapshots},
		prepare: func(s *benchService) error {
			return s.nodes[0].writeParallel(0, transactions, keySpace)
		},
		rows: []benchRow{{
			name:   "a node joins, and replays " + page.Count(transactions) + " transactions",
			figure: measureJoinTime, unit: "s",
		}},
	}
}

func (r sectionRun) printReplays(w io.Writer) error {
	const unit = "transactions a second"
	public := r.runGoBenchmark("node/cluster/recovery/public", "Public/private")
	private := r.runGoBenchmark("node/cluster/recovery/private", "Replay/keys/replay")
	page.Row(w, "recovery, public side", public.metric("Public/private/keys=200000", "tx/s"), unit)
	page.Row(w, "recovery, private side, 1,000 keys",
		private.metric("Replay/keys=1000/replay", "tx/s"), unit)
	page.Row(w, "recovery, private side, each key new",
		private.metric("Replay/keys=200000/replay", "tx/s"), unit)
	return errors.Join(public.err, private.err)
}

func (r sectionRun) printAudits(w io.Writer) error {
	o := r.runGoBenchmark("ledger/audit", "Verify$/signature/(public|private)")
	page.Head(w, "transactions a signature", "`ledger verify`, MB/s", "with private data, MB/s")
	for _, n := range []int{500, 5000} {
		name := fmt.Sprintf("Verify/%d_transactions_a_signature/", n)
		page.Row(w, n, o.metric(name+"public", "MB/s"), o.metric(name+"private", "MB/s"))
	}
	return o.err
}
