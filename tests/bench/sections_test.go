//go:build integration

package main

import (
	"errors"
	"os"
	"path/filepath"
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
	fixture.Fails(t, err, "org_cert, ratio: there is no such figure")
	fixture.Fails(t, err, "lists was not measured: the disk is full")
	fixture.Equal(t, string(fixture.File(t, file)), render(slow, "old\n", slow))
}

func TestThePageHasEverySectionWithinItsLimits(t *testing.T) {
	text := string(fixture.File(t, "RESULTS.md"))
	fixture.Equal(t, strings.Count(text, "<!-- end -->"), len(sections))
	for _, s := range sections {
		_, tables, _, err := page.Cut(text, s.name)
		fixture.Check(t, err)
		if !strings.Contains(tables, "|---|") {
			t.Errorf("the section %s has no table: run make figures SECTIONS=%[1]s", s.name)
		}
		for _, l := range limitsOf(s.name, tables) {
			if err := l.Check(tables); err != nil {
				t.Errorf("%s: %v", s.name, err)
			}
		}
	}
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
