// Command engine compares the plain JavaScript engine with the rewritten one, on generated programs
// under generated limits. It is built both ways, and the plain build starts the other:
//
//	engine -against REWRITTEN -first 1 -count 3000
//
// Without -against it prints its own outcome for each seed; with -show, the programs too.
//
// With -hostile it runs hostile scripts on hostile bodies instead, as applications and as ballots,
// and fails at the first fault of the engine:
//
//	engine -hostile -count 1000000 -for 30m
package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"concordat/js-apps/runtime"
)

var (
	against = flag.String("against", "", "this program, built with the rewritten engine")
	first   = flag.Uint64("first", 1, "the first seed")
	count   = flag.Uint64("count", 1, "the number of programs")
	show    = flag.Bool("show", false, "print programs, and all that they log")
	metered = flag.Bool("metered", true, "give programs a budget, of which a masked region takes more")
	hostile = flag.Bool("hostile", false, "run hostile scripts and bodies, and compare nothing")
	period  = flag.Duration("for", time.Hour, "with -hostile, begin no further program after this time")
)

func main() {
	flag.Parse()
	run := printOutcomes
	if *against != "" {
		run = compareOutcomes
	} else if *hostile {
		run = survive
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "engine:", err)
		os.Exit(1)
	}
}

// outcome is all that a caller can observe of a program.
type outcome struct{ end, counts, log string }

func (o outcome) String() string {
	return fmt.Sprintf("%s: %s, log %.8x", o.end, o.counts, sha256.Sum256([]byte(o.log)))
}

func printOutcomes() error {
	fmt.Println(runtime.Form())
	var r runner
	for seed := *first; seed < *first+*count; seed++ {
		p := newProgram(seed)
		o, err := r.run(p)
		if err != nil {
			return fmt.Errorf("seed %d: %w", seed, err)
		}
		if *show {
			fmt.Printf("%+v\n%s\n%s\n", p.limits, p.source, o.log)
		}
		fmt.Println(o)
	}
	return nil
}

func compareOutcomes() error {
	ctx, stop := context.WithCancel(context.Background())
	other := exec.CommandContext(ctx, *against, fmt.Sprint("-first=", *first),
		fmt.Sprint("-count=", *count), fmt.Sprint("-metered=", *metered))
	other.Stderr = os.Stderr
	out, err := other.StdoutPipe()
	if err == nil {
		err = other.Start()
	}
	defer func() { stop(); _ = other.Wait() }() // its lines are the result
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(out)
	if !lines.Scan() || lines.Text() == string(runtime.PlainForm) ||
		runtime.Form() != runtime.PlainForm {
		return errors.New("-against wants a plain build that names a rewritten one")
	}
	var r runner
	ends := map[string]uint64{}
	for seed := *first; seed < *first+*count; seed++ {
		o, err := r.run(newProgram(seed))
		switch {
		case err != nil:
			return fmt.Errorf("seed %d: %w", seed, err)
		case !lines.Scan():
			return fmt.Errorf("seed %d: the rewritten engine ended", seed)
		case o.end == outOfTime || strings.HasPrefix(lines.Text(), outOfTime):
			o.end = outOfTime
		case lines.Text() != o.String():
			return fmt.Errorf("seed %d differs; run both with -show -first %[1]d\n"+
				"plain      %s\nrewritten  %s", seed, o, lines.Text())
		}
		ends[o.end]++
	}
	fmt.Printf("both engines agree on %d programs: %v\n", *count-ends[outOfTime], ends)
	return checkEnds(ends)
}

// checkEnds fails if the programs have not shown enough.
func checkEnds(ends map[string]uint64) error {
	for _, end := range []string{finished, outOfStack, outOfHeap, outOfSteps, outOfBudget} {
		if ends[end] == 0 && (*metered || end != outOfBudget) {
			return fmt.Errorf("no program ended with %q: take more", end)
		}
	}
	if ends[outOfTime] > *count/50 {
		return errors.New("too many programs ended early")
	}
	return nil
}
