package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
)

// section measures the tables of one part of RESULTS.md.
type section struct {
	name    string
	measure func(sectionRun, io.Writer) error
	rounds  int     // 0 for a single run
	seconds float64 // of a turn
}

// growthSection takes an hour, and is measured only when it is named.
const growthSection = "growth"

// sections are in the order of a run. Those that keep the disk busy afterwards come last.
var sections = []section{
	{"story", sectionRun.printStory, 5, 2},
	{"commit", sectionRun.printCommit, 15, 2},
	{"one-node", systemsPrinter(1, "peers-1-node.svg"), 7, 1},
	{"three-nodes", systemsPrinter(groupSize, "peers-3-nodes.svg"), 7, 1},
	{"paths", sectionRun.printPaths, 3, 0.3},
	{"apps", sectionRun.printApps, 3, 0.2},
	{"builtins", sectionRun.printBuiltins, 3, 0.3},
	{"erasure", sectionRun.printErasure, 3, 0.1},
	{"keyring", sectionRun.printKeyring, 0, 0},
	{"confidential", sectionRun.printConfidential, 5, 1},
	{"proxy", sectionRun.printProxy, 7, 2},
	{"followers", sectionRun.printFollowers, 3, 3},
	{"options", sectionRun.printOptions, 0, 1.5},
	{"models", sectionRun.printModels, 15, 0.1},
	{"profile", sectionRun.printProfile, 0, 6},
	{"explorer", sectionRun.printExplorer, 0, 0},
	{"recovery", sectionRun.printRecovery, 3, 0.5},
	{"lists", sectionRun.printLists, 0, 0},
	{"floods", sectionRun.printFloods, 0, 15},
	{"sites", sectionRun.printSites, 3, 4},
	{"sick", sectionRun.printSickNodes, 0, 25},
	{"archive", sectionRun.printArchive, 0, 0},
	{"large", sectionRun.printLargeState, 0, 0},
	{growthSection, sectionRun.printGrowth, 5, 0.5},
}

// selectSections parses names with commas between them, or "all".
func selectSections(names string) (list []section, err error) {
	var known []string
	for _, s := range sections {
		known = append(known, s.name)
	}
	if names == "all" {
		return sections[:slices.Index(known, growthSection)], nil
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("no section is named %q: use %s", name, strings.Join(known, ", "))
		}
		list = append(list, sections[i])
	}
	return list, nil
}

// printStamped writes the tables, and below them where and how they were measured.
func (s section) printStamped(r sectionRun, w io.Writer) error {
	run, rounds := hardware.Describe(), ""
	if s.rounds > 0 {
		rounds = fmt.Sprintf(" %d rounds.", r.rounds)
	}
	err := s.measure(r, w)
	fmt.Fprintf(w, "\n<sub>`%s` at revision %s, %s UTC.%s\n%d cores (%s), %d GiB, %s.</sub>\n",
		s.name, run.Revision, run.Date, rounds, run.Cores, run.Model, run.Memory>>30, run.Go)
	return err
}

// measureInChild gives a section a process of its own, with the flags of this one. So it inherits
// no heap, and if it crashes or hangs, the others go on.
func measureInChild(s section) (tables string, err error) {
	timeout := 15 * time.Minute
	if s.name == growthSection {
		timeout = 5 * time.Hour
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, program, append([]string{"-child", s.name}, os.Args[1:]...)...)
	cmd.Stderr, cmd.WaitDelay = os.Stderr, time.Second
	nodeproc.SetKillWithParent(cmd)
	started := time.Now()
	out, err := cmd.Output()
	fmt.Printf("%s\nbench: %s took %.0f s\n", out, s.name, time.Since(started).Seconds())
	return string(out), errors.Join(err, ctx.Err())
}

// pageRun measures sections, one after another.
type pageRun struct {
	file    string // the page to write; "" for none
	measure func(section) (tables string, err error)
	check   func(section, tables string) error
}

// run writes each section as soon as it is measured, also if it misses a limit. One that cannot be
// measured keeps its old tables, which name their revision.
func (p pageRun) run(list []section) error {
	var failed []error
	for _, s := range list {
		tables, err := p.measure(s)
		if err != nil {
			failed = append(failed, fmt.Errorf("%s was not measured: %w", s.name, err))
			continue
		}
		failed = append(failed, p.store(s.name, tables), p.check(s.name, tables))
	}
	return errors.Join(failed...)
}

func (p pageRun) store(section, tables string) error {
	if p.file == "" {
		return nil
	}
	text, err := os.ReadFile(p.file)
	if err != nil {
		return err
	}
	before, _, after, err := page.Cut(string(text), section)
	if err != nil {
		return err
	}
	return os.WriteFile(p.file, []byte(before+tables+after), 0o644)
}

// checkLimits says which figures of a section miss their limits.
func (r sectionRun) checkLimits(section, tables string) error {
	if r.small {
		return nil
	}
	var missed []error
	for _, l := range limitsOf(section, tables) {
		err := l.Check(tables)
		if err != nil && (r.only == "" || !errors.Is(err, page.ErrNoFigure)) {
			missed = append(missed, fmt.Errorf("%s misses tests/bench/limits.go: %w", section, err))
		}
	}
	return errors.Join(missed...)
}
