package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"concordat/tests/bench/page"
	"concordat/tests/bench/plot"
)

// overviewFile is the README's plot, relative to the page. Three sections have its figures, so it
// is drawn from the page, and not from a run.
const overviewFile = "plots/sites-and-loopback.svg"

func writeOverview(pageFile string) error {
	text, err := os.ReadFile(pageFile)
	if err != nil {
		return err
	}
	svg, err := drawOverview(string(text))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(filepath.Dir(pageFile), overviewFile), []byte(svg), 0o644)
}

// pageFigures reads figures from the page, and collects the errors.
type pageFigures struct {
	text string
	err  error
}

func (p *pageFigures) read(section, row, column string) float64 {
	_, tables, _, errCut := page.Cut(p.text, section)
	v, err := page.Figure(tables, row, column)
	p.err = errors.Join(p.err, errCut, err)
	return v
}

// drawOverview shows the story's rate and a lone client's wait beside those of etcd, on loopback
// and between sites.
func drawOverview(text string) (string, error) {
	const scripted = scriptedName + " | " + opCommitted
	p := &pageFigures{text: text}
	siteLatency := func(row, system string) float64 {
		return p.read("sites", row, system) * float64(siteLink.RoundTrip.Milliseconds())
	}
	ours := func(name string, v float64) plot.Bar {
		return plot.Bar{Name: name + ": " + concordatName, Value: v}
	}
	etcd := func(name string, v float64) plot.Bar {
		return plot.Bar{Name: name + ": etcd", Value: v, Group: 1}
	}
	rates := plot.Panel{Title: fmt.Sprintf("Invoices that three banks finance a second, on %d connections", storyConnections)}
	for _, row := range []string{storyLoopbackRow, storySitesRow} {
		rates.Bars = append(rates.Bars,
			ours(row, p.read("story", row, concordatName)), etcd(row, p.read("story", row, "etcd")))
	}
	latencies := plot.Panel{Title: "Milliseconds until a single client's write is committed", Bars: []plot.Bar{
		ours("loopback", p.read("three-nodes", scripted+" | 1 |", "p50 ms")),
		ours("between sites, at the primary", siteLatency(lightAtPrimaryRow, concordatName)),
		etcd("between sites, at the primary", siteLatency(lightAtPrimaryRow, "etcd")),
		ours("between sites, at a backup node", siteLatency(lightAtBackupRow, concordatName)),
		etcd("between sites, at a backup node", siteLatency(lightAtBackupRow, "etcd")),
	}}
	caption := fmt.Sprintf("Concordat runs an app in JavaScript. Emulated links of %g Mbit/s and a round trip of %d ms join the sites.",
		siteLink.Mbit, siteLink.RoundTrip.Milliseconds())
	return plot.Draw(caption, rates, latencies), p.err
}
