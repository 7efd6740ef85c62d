//go:build integration

package main

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/bench/page"
	"concordat/tests/fixture"
)

func TestFailuresLoseNoMeasuredSection(t *testing.T) {
	const slow = "| row | ratio |\n|---|---|\n| hot key | 99 |\n"
	render := func(apps, lists, floods string) string {
		return "# Title\n<!-- apps -->\n" + apps + "<!-- end -->\nprose\n<!-- lists -->\n" + lists +
			"<!-- end -->\n<!-- floods -->\n" + floods + "<!-- end -->\nmore prose\n"
	}
	file := filepath.Join(t.TempDir(), "page.md")
	fixture.Check(t, os.WriteFile(file, []byte(render("old\n", "old\n", "")), 0o644))
	measure := func(s section) (string, error) {
		if s.name != "lists" {
			return slow, nil
		}
		fixture.Contains(t, string(fixture.File(t, file)), slow)
		return "half a table", errors.New("the disk is full")
	}
	list := fixture.Must(selectSections("apps,lists,floods"))(t)
	err := pageRun{file, measure, sectionRun{}.checkLimits}.run(list)
	fixture.Fails(t, err, "hot key: 99 is above the limit")
	fixture.Fails(t, err, "history, ratio: there is no such figure")
	fixture.Fails(t, err, "lists was not measured: the disk is full")
	fixture.Equal(t, string(fixture.File(t, file)), render(slow, "old\n", slow))
}

// statedMiss matches a row of the page's table of missed limits: the section, and the limit's row.
var statedMiss = regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| ([^|]*) \\|")

func findStatedMisses(text string) (misses []string) {
	_, rest, _ := strings.Cut(text, "\n## Missed limits\n")
	table, _, _ := strings.Cut(rest, "\n## ")
	for _, m := range statedMiss.FindAllStringSubmatch(table, -1) {
		misses = append(misses, m[1]+": "+m[2])
	}
	return misses
}

// The page names each limit that one of its figures misses, and no other.
func TestThePageHasEverySectionAndStatesItsMisses(t *testing.T) {
	text := string(fixture.File(t, "RESULTS.md"))
	var misses []string
	fixture.Equal(t, strings.Count(text, "<!-- end -->"), len(sections))
	for _, s := range sections {
		_, tables, _, err := page.Cut(text, s.name)
		fixture.Check(t, err)
		if !strings.Contains(tables, "|---|") {
			t.Errorf("the section %s has no table: run make figures SECTIONS=%[1]s", s.name)
		}
		for _, l := range limitsOf(s.name, tables) {
			if err := l.Check(tables); errors.Is(err, page.ErrNoFigure) {
				t.Errorf("%s: %v", s.name, err)
			} else if err != nil {
				misses = append(misses, s.name+": "+cmp.Or(l.Row, "any row"))
				t.Log(err)
			}
		}
	}
	fixture.SlicesEqual(t, findStatedMisses(text), slices.Compact(misses))
	for name := range limits {
		fixture.Must(selectSections(name))(t)
	}
}

func TestTheLimitsOfAProcessorHoldOnlyThere(t *testing.T) {
	check := func(ratio, processor string) error {
		tables := "| row | ratio |\n|---|---|\n| ResNet-18 | " + ratio + " |\n\n(" + processor + ")"
		return sectionRun{only: "ResNet"}.checkLimits("models", tables)
	}
	fixture.Fails(t, check("2.50", xeon2GHz), "above the limit of 2.45")
	fixture.NoError(t, check("2.00", xeon2GHz)) // its name begins with the other's
	fixture.Fails(t, check("2.00", xeonAMX), "above the limit of 1.85")
	fixture.Fails(t, check("1.83", "AMD EPYC"), "above the limit of 1.5")
}

func TestPartialRunsDoNotWriteThePage(t *testing.T) {
	for _, r := range []sectionRun{{small: true}, {only: "page"}} {
		fixture.Fails(t, r.runSections("all", "RESULTS.md"), "only whole sections")
	}
	fixture.Fails(t, sectionRun{}.runSections("apps,app", ""), `no section is named "app"`)
}

func TestMissingOutputOfATestFails(t *testing.T) {
	o := testOutput{text: "BenchmarkA/bc-2 \t 9\t 7 tx/s\nBenchmarkA/b-2 \t 3\t 5 ns/op\t 1.5 tx/s\n"}
	fixture.Equal(t, o.metric("A/b", "tx/s"), 1.5)
	fixture.Check(t, o.err)
	o.metric("A/bc", "ns/op")
	fixture.Fails(t, o.err, "printed nothing like")
}
