// Command compat replays responses recorded from a running CCF against a node built here, and
// prints how many match. It fails when a number is below the one stored in the repository.
//
//	go run ./tests/compat [-update] [-only jsprobes|transcripts|table] [-keep]
//
// The recordings, and the programs that replay them, are not part of the repository. Without them
// the responses are compared with the table in tests/compat/table. It has their status, codes,
// names of headers and shapes, but no texts and values.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	sharedDir    = "../shared"
	recordedFile = "tests/compat/recorded.json"
	listFile     = "tests/compat/DIFFERENCES.md"
)

// matchCount counts the matches of one probe or one group.
type matchCount struct {
	Match int `json:"match"`
	Total int `json:"total"`
}

func (s matchCount) withMatch() matchCount { return matchCount{s.Match + 1, s.Total} }

// groupCounts are the results of one replay, by the name of probe or group.
type groupCounts map[string]matchCount

// responseDiff is one recorded response that did not match.
type responseDiff struct {
	ID   string
	Text string
}

// isOmittedContentLength reports a 204 without a content-length, as RFC 9110, 8.6 requires; CCF's
// have one. A response without any other difference counts as matched. Otherwise no 204 would
// match, and other differences in them would not show.
func isOmittedContentLength(where string, expected, got any) bool {
	return strings.HasSuffix(where, "content-length") &&
		strings.Trim(fmt.Sprint(expected), "[]") == "0" && (got == nil || got == "<absent>")
}

// isAnnouncedClose reports the header of an error after which the node closes the connection (RFC
// 9112, 9.6). CCF closes without it. The rest of such a response is still compared.
func isAnnouncedClose(where string, expected, got any) bool {
	return strings.HasSuffix(where, "connection") && (expected == nil || expected == "<absent>") &&
		strings.Trim(fmt.Sprint(got), "[]") == "close"
}

// replaySuite is one of the two recordings.
type replaySuite struct {
	name string
	run  func(work string) (groupCounts, []responseDiff, error)
}

func main() {
	update := flag.Bool("update", false, "write the numbers reached to "+recordedFile)
	only := flag.String("only", "", "jsprobes, transcripts or table")
	make := flag.Bool("tabulate", false,
		"make the table of expected answers from the recordings, and end")
	keep := flag.Bool("keep", false, "keep the workspace and print its path")
	flag.Parse()
	do := func() error { return runReplays(*update, *only, *keep) }
	if *make {
		do = regenerateTable
	}
	if err := do(); err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
}

func runReplays(update bool, only string, keep bool) error {
	replays := []replaySuite{{"jsprobes", replayJSProbes}, {"transcripts", replayTranscripts}}
	if _, err := os.Stat(filepath.Join(sharedDir, "tools", "jsprobes.py")); err != nil ||
		only == "table" {
		replays = []replaySuite{{"table", replayTable}}
	} else if err := ensurePythonModules(); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "concordat-compat-")
	if err != nil {
		return err
	}
	if keep {
		fmt.Println("workspace:", work)
	} else {
		defer os.RemoveAll(work)
	}
	listed, err := readDeliberateDifferences(listFile)
	if err != nil {
		return err
	}
	recorded, err := readRecorded()
	if err != nil {
		return err
	}
	failed := false
	for _, r := range replays {
		if only != "" && only != r.name {
			continue
		}
		got, diffs, err := r.run(work)
		if err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		printReport(r.name, got, diffs, listed)
		if update {
			recorded[r.name] = got
		} else if reportRegression(r.name, recorded[r.name], got) {
			failed = true
		}
	}
	if update {
		return writeRecorded(recorded)
	}
	if failed {
		return errors.New("fewer answers match than " + recordedFile + " records")
	}
	return nil
}

// printReport prints a line for each group, then the responses that differ and are not listed.
func printReport(name string, got groupCounts, diffs []responseDiff, listed map[string]string) {
	names := slices.Sorted(maps.Keys(got))
	var sum matchCount
	for _, n := range names {
		fmt.Printf("%-12s %-28s %4d/%d\n", name, n, got[n].Match, got[n].Total)
		sum.Match += got[n].Match
		sum.Total += got[n].Total
	}
	deliberate, open := 0, []responseDiff{}
	for _, d := range diffs {
		if _, ok := listed[d.ID]; ok {
			deliberate++
			continue
		}
		open = append(open, d)
	}
	fmt.Printf("%-12s total %d/%d; %d differences are deliberate (%s), %d are open\n", name,
		sum.Match, sum.Total, deliberate, listFile, len(open))
	for _, d := range open {
		fmt.Printf("  open: %s %s\n", d.ID, d.Text)
	}
}

// reportRegression reports, and prints, whether a number is below the stored one.
func reportRegression(name string, want, got groupCounts) bool {
	bad := false
	for n, w := range want {
		if got[n].Match < w.Match {
			fmt.Printf("%s: %s fell from %d to %d of %d\n", name, n, w.Match, got[n].Match, w.Total)
			bad = true
		}
	}
	return bad
}

func readRecorded() (map[string]groupCounts, error) {
	all := map[string]groupCounts{}
	b, err := os.ReadFile(recordedFile)
	if errors.Is(err, os.ErrNotExist) {
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	return all, json.Unmarshal(b, &all)
}

func writeRecorded(all map[string]groupCounts) error {
	b, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(recordedFile, append(b, '\n'), 0o644)
}

// ensurePythonModules finds or installs the modules that the replaying programs import.
func ensurePythonModules() error {
	needs := exec.Command("bash", "tests/run/needs", "quick")
	needs.Stdout, needs.Stderr = os.Stderr, os.Stderr
	return needs.Run()
}

// findPython returns the distribution's own interpreter if possible, which has its packages.
func findPython() string {
	if _, err := os.Stat("/usr/bin/python3"); err == nil {
		return "/usr/bin/python3"
	}
	return "python3"
}
