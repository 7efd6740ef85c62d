//go:build integration

package main

import (
	"flag"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

var redraw = flag.Bool("redraw", false, "draw the README's plot anew from RESULTS.md")

func TestTheReadmesPlotHasThePagesFigures(t *testing.T) {
	if *redraw {
		fixture.Check(t, writeOverview("RESULTS.md"))
	}
	want := fixture.Must(drawOverview(string(fixture.File(t, "RESULTS.md"))))(t)
	fixture.Equal(t, string(fixture.File(t, overviewFile)), want, "run this test with -redraw")
}

func TestTheReadmesPlotConvertsRoundTrips(t *testing.T) {
	const text = `<!-- three-nodes -->
| system | operation | connections | a second | p50 ms |
|---|---|---|---|---|
| Concordat with JavaScript | write, committed | 1024 | 9 | 9 |
| Concordat with JavaScript | write, committed | 64 | 7,000 (1–8,000) | 9 |
| Concordat with JavaScript | write, committed | 1 | 9 | 2.5 |
| etcd | put | 64 | 6,000 | 9 |
<!-- end -->
<!-- sites -->
| committed writes | Concordat | etcd |
|---|---|---|
| light client at the primary: round trips | 1 | 1.5 |
| light client at a backup: round trips | 2 | 3 |
| small writes on 512 connections ÷ one each round trip | 0.5 | 0.25 |
<!-- end -->
`
	rest := fixture.Must(drawOverview(text))(t)
	for _, value := range strings.Fields("7000 6000 3200 1600 2.5 80 120 160 240") {
		fixture.Contains(t, rest, ">"+value+"<")
		_, rest, _ = strings.Cut(rest, ">"+value+"<")
	}
	_, err := drawOverview(strings.Replace(text, "| etcd | put", "| etcd | get", 1))
	fixture.Fails(t, err, "there is no such figure")
}
