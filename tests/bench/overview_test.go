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
| Concordat with JavaScript | write, committed | 64 | 9 | 9 |
| Concordat with JavaScript | write, committed | 1 | 9 | 2.5 |
<!-- end -->
<!-- story -->
| invoices a second | Concordat | etcd |
|---|---|---|
| on loopback | 7,000 (1–8,000) | 6,000 |
| between sites | 3,200 | 1,600 |
<!-- end -->
<!-- sites -->
| committed writes | Concordat | etcd |
|---|---|---|
| light client at the primary: round trips | 1 | 1.5 |
| light client at a backup node: round trips | 2 | 3 |
<!-- end -->
`
	rest := fixture.Must(drawOverview(text))(t)
	for _, value := range strings.Fields("7000 6000 3200 1600 2.5 80 120 160 240") {
		fixture.Contains(t, rest, ">"+value+"<")
		_, rest, _ = strings.Cut(rest, ">"+value+"<")
	}
	_, err := drawOverview(strings.Replace(text, "| between sites", "| elsewhere", 1))
	fixture.Fails(t, err, "there is no such figure")
}
