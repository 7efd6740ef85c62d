// Command bench measures the service on this machine, and writes the tables of RESULTS.md.
//
//	go run ./tests/bench -sections all -page tests/bench/RESULTS.md
//	go run ./tests/bench -sections apps,builtins [-only "hot key,entry"] [-small]
//	go run ./tests/bench -sections sites [-only "large,flood"] [-program FILE]
//	go run ./tests/bench -gate origin/main [-only PREFIX]
//	go run ./tests/bench [-situations] [-only PREFIX] [-profile FILE]
//
// The last form has many more rows than the page, for those who tune the node. All take -rounds and
// -seconds. Prefer the make targets, with flags in BENCH_ARGS: they give the nodes the engine for
// JavaScript that make build gives them.
//
// Each server is a separate process, so that its CPU time can be measured alone. The load comes
// from this process, over loopback, for a limited time. The sections story, sites and sick have
// links between their servers, and need root.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"concordat/node/tools/cli"
	"concordat/tests/bench/benchapp"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/peers"
)

func main() {
	runIfChild()
	r := newSectionRun()
	names := flag.String("sections", "", "measure these sections of RESULTS.md, with commas between, or all")
	file := flag.String("page", "", "write the sections into this page, and their plots beside it")
	seconds := flag.Float64("seconds", 1, "length of each turn; sections have their own default")
	rounds := flag.Int("rounds", 5,
		"how often each takes its turn; sections have their own default; with -gate, 0 only builds")
	flag.StringVar(&r.only, "only", "", "measure only rows, services or systems whose name begins so")
	flag.BoolVar(&r.small, "small", false, "try sections in one round on little data, without limits")
	flag.StringVar(&r.program, "program", "bin/concordat", "the program that the sections story, sites and sick measure")
	profile := flag.String("profile", "",
		"write a CPU profile of the node to this file; of further nodes to files with their number after the name")
	against := flag.String("gate", "",
		"compare this working copy with a revision, and fail when a row costs more than its limit")
	situations := flag.Bool("situations", false, "measure this system in unusual circumstances")
	serve := flag.String("serve", "", "internal: be the echo server")
	child := flag.String("child", "", "internal: measure this section")
	flag.Parse()
	if *profile != "" {
		os.Setenv(benchapp.ProfileVariable, *profile)
	}
	if *file != "" {
		r.plots = filepath.Join(filepath.Dir(*file), "plots")
	}
	r.rounds, r.length = *rounds, time.Duration(*seconds*float64(time.Second))
	var err error
	switch {
	case *serve != "":
		err = serveEcho()
	case *against != "":
		err = runGate(*against, r.only, r.rounds, r.length)
	case r.rounds < 1 || r.length <= 0:
		err = errors.New("-rounds and -seconds must be positive")
	case *child != "":
		err = r.runChild(*child)
	case *names != "":
		err = r.runSections(*names, *file)
	case *situations:
		err = r.printSurvey(nil, specialScenarios(), specialRatios())
	default:
		echo := echoPeer(append(peers.Connections(1, 16, 64), pipelined)...)
		err = r.printSurvey([]peers.Peer{echo}, defaultScenarios(), defaultRatios())
	}
	exitWithError(err)
}

// runIfChild does not return in a process that was started as a node or a follower.
func runIfChild() {
	if len(os.Args) == 4 && os.Args[1] == "node" && os.Args[2] == "--config" { // as in a sandbox
		exitWithError(benchapp.Serve(os.Args[3]))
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

// runSections prints sections, and writes them into a page unless its name is empty.
func (r sectionRun) runSections(names, file string) error {
	if file != "" && (r.small || r.only != "") {
		return errors.New("the page takes only whole sections: leave out -small and -only")
	}
	list, err := selectSections(names)
	if err != nil {
		return err
	}
	err = pageRun{file, measureInChild, r.checkLimits}.run(list)
	if file == "" {
		return err
	}
	return errors.Join(err, writeOverview(file))
}

// runChild measures one section, with its own rounds and turns unless flags set them.
func (r sectionRun) runChild(name string) error {
	list, err := selectSections(name)
	if err != nil {
		return err
	}
	s, given := list[0], map[string]bool{}
	flag.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if !given["rounds"] {
		r.rounds = r.size(s.rounds, 1)
	}
	if !given["seconds"] {
		r.length = time.Duration(s.seconds * float64(time.Second))
	}
	if r.small {
		r.tableSizes, r.transactions = []int{1000}, 1000
	}
	return s.printStamped(r, os.Stdout)
}

// printSurvey measures other systems and the rows of the scenarios that -only selects.
func (r sectionRun) printSurvey(others []peers.Peer, scenarios []scenario,
	ratios []peers.Ratio) error {
	list := r.selectPeers(others)
	for _, p := range scenarios {
		p = p.filterRows(r.only)
		if len(p.rows) > 0 {
			list = append(list, p.asPeer())
		}
	}
	fmt.Println(hardware.Describe())
	report, err := r.runPeers(list, 0)
	if report != nil {
		report.Print(os.Stdout)
		report.Ratios(os.Stdout, ratios)
	}
	return err
}
