// Command bench measures the service on this machine. Every benchmarked path is a row of a table:
// what is sent to which service, or another figure. Only -gate, -apps and -builtins fail because of
// a number: on shared cores only ratios within one run have a meaning.
//
//	go run ./tests/bench [-only PREFIX] [-profile FILE]
//	go run ./tests/bench -gate origin/main [-only PREFIX]
//	go run ./tests/bench -apps 109eb08 [-only "handlers,page,hot key,history"]
//	go run ./tests/bench -builtins [-only "entry,page,registration"]
//	go run ./tests/bench -situations [-only "three nodes"]
//	go run ./tests/bench -peers [-nodes 3] [-only SYSTEM]
//	go run ./tests/bench -etcd
//	go run ./tests/bench -growth 100000
//	go run ./tests/bench -join 1000000
//	go run ./tests/bench -lists 1000000
//	go run ./tests/bench -follow 20000 [-only one|ten]
//
// All take -rounds and -seconds. Prefer the make targets, with flags in BENCH_ARGS: they build the
// other systems, and give the nodes the engine for JavaScript that make build gives them.
//
// Each server is a separate process, so that its CPU time can be measured alone. The load comes
// from this process, over loopback, for a limited time.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"concordat/node/tools/cli"
	"concordat/tests/bench/app"
	"concordat/tests/bench/peers"
)

func main() {
	runIfChild()
	seconds := flag.Float64("seconds", 1, "length of each measurement")
	rounds := flag.Int("rounds", 5,
		"how often each takes its turn; 0 only prints what the file of -json has or, with -gate or -apps, only builds the other revision")
	only := flag.String("only", "",
		"measure only rows, services or systems whose name begins so; of systems and with -apps several, with commas between; with -growth, keys or transactions")
	out := flag.String("json", "", "also append lines of JSON to this file")
	plots := flag.String("plots", ".cache/bench", "folder for plots")
	profile := flag.String("profile", "",
		"write a CPU profile of the node to this file; of further nodes to files with their number after the name")
	against := flag.String("gate", "",
		"compare this working copy with a revision, and fail when a row costs more than its limit")
	goalsBase := flag.String("apps", "",
		"measure what applications do, partly beside this revision, and fail when a goal is missed")
	builtins := flag.Bool("builtins", false, "measure the built-in applications against their goals")
	etcd := flag.Bool("etcd", false, "measure only committed writes of three nodes, beside etcd's")
	situation := flag.Bool("situations", false, "measure this system in unusual circumstances")
	others := flag.Bool("peers", false, "measure other systems too")
	nodes := flag.Int("nodes", 1, "with -peers: nodes of each system")
	most := flag.Int("growth", 0,
		"measure what changes as a service grows, up to so many keys and transactions")
	joined := flag.Int("join", 0, "measure how a node joins a service with so many transactions")
	listed := flag.Int("lists", 0, "time lists at a node that joins a ledger of so many entries")
	followed := flag.Int("follow", 0, "measure followers of a node with so many writes a second")
	serve := flag.String("serve", "", "internal: be the echo server")
	flag.Parse()
	if *profile != "" {
		os.Setenv(app.ProfileVariable, *profile)
	}
	r := benchRun{
		Options: peers.Options{
			Rounds: *rounds, Length: time.Duration(*seconds * float64(time.Second)),
		},
		only: *only, out: *out, plots: *plots,
	}
	var err error
	switch {
	case *serve != "":
		err = serveEcho()
	case *against != "":
		err = runGate(*against, r.only, r.Rounds, r.Length)
	case *goalsBase != "":
		err = runGoals(*goalsBase, r.only, r.Rounds, r.Length)
	case *builtins:
		err = runBuiltinGoals(r.only, r.Rounds, r.Length)
	case *etcd:
		r.Nodes = groupSize
		err = r.measureAndPrint("beside etcd", committedWriters(), nil, systemRatios(r.Nodes))
	case *most > 0:
		err = runGrowthBench(*most, r.Rounds, r.Length, r.only)
	case *joined > 0:
		err = r.measureAndPrint("joining", nil, []scenario{joinScenario(*joined)}, nil)
	case *listed > 0:
		err = runListsBench(os.Stdout, *listed)
	case *followed > 0:
		err = runFollowBench(*followed, r.Rounds, r.Length, r.only)
	case *others:
		r.Nodes = *nodes
		err = r.compareSystems()
	case *situation:
		err = r.measureAndPrint("situations", nil, specialScenarios(), specialRatios())
	default:
		err = r.measureAndPrint("ordinary",
			append(recoveryPeers(), echoPeer(append(peers.Connections(1, 16, 64),
				pipelined)...)), defaultScenarios(), defaultRatios())
	}
	exitWithError(err)
}

// runIfChild does not return in a process that was started as a node or a follower.
func runIfChild() {
	if len(os.Args) == 4 && os.Args[1] == "node" && os.Args[2] == "--config" { // as in a sandbox
		exitWithError(app.Serve(os.Args[3]))
	}
	if len(os.Args) > 1 && os.Args[1] == "follow" {
		os.Exit(cli.Main(os.Args[1:], cli.Stdio{Out: os.Stdout, Err: os.Stderr}, os.Getenv))
	}
}

func exitWithError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// benchRun has the flags of a run in which systems take turns.
type benchRun struct {
	peers.Options
	only, out, plots string
}

// measureAndPrint measures other systems and the rows of the scenarios that -only selects, and
// prints the report.
func (r benchRun) measureAndPrint(title string, others []peers.Peer, scenarios []scenario,
	ratios []peers.Ratio) error {
	list := slices.DeleteFunc(others, func(p peers.Peer) bool {
		return !isSelected(p.Name, r.only)
	})
	for _, p := range scenarios {
		if p = p.filterRows(r.only); len(p.rows) > 0 {
			list = append(list, p.asPeer())
		}
	}
	r.Title = title
	report, err := r.measurePeers(list)
	if report == nil {
		return err
	}
	report.Print(os.Stdout)
	report.Ratios(os.Stdout, ratios)
	return errors.Join(err, report.Draw(r.plots))
}

func (r benchRun) compareSystems() error {
	title := fmt.Sprintf("%d nodes", r.Nodes)
	if r.Nodes == 1 {
		title = oneNode
	}
	return r.measureAndPrint(title, comparedSystems(), nil, systemRatios(r.Nodes))
}

func (r benchRun) measurePeers(list []peers.Peer) (*peers.Report, error) {
	if r.out == "" {
		r.out = os.DevNull
	}
	f, err := os.OpenFile(r.out, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if r.Rounds == 0 { // no new measurement: only the tables of the file
		return peers.Read(f, r.Options)
	}
	r.Out = f
	return peers.Run(list, r.Options)
}

// joinScenario is a service with a ledger of so many transactions.
func joinScenario(transactions int) scenario {
	return scenario{"long ledger", serviceOptions{nodes: 1}, func(s *benchService) error {
		return s.nodes[0].writeParallel(0, transactions, keySpace)
	}, []benchRow{
		{name: "until a new node is part of the network", figure: measureJoinTime, unit: "s"},
	}}
}
