package peers

import (
	"fmt"
	"io"
	"slices"

	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
	"concordat/tests/bench/plot"
)

// Report has the measurements of a run.
type Report struct {
	Options      Options
	Calibrations []hardware.Calibration
	order        []Peer
	series       []*rowSeries
}

// rowSeries is one line of the report's table: the same measurement in all rounds.
type rowSeries struct {
	Row
	rows []Row
}

func (r *Report) addRow(row Row) {
	for _, c := range r.series {
		if c.System == row.System && c.Operation == row.Operation && c.Shape == row.Shape {
			c.rows = append(c.rows, row)
			return
		}
	}
	r.series = append(r.series, &rowSeries{Row: row, rows: []Row{row}})
}

// rounds returns one figure of each round.
func (c *rowSeries) rounds(get func(Row) float64) (list []float64) {
	for _, row := range c.rows {
		list = append(list, get(row))
	}
	return list
}

func (c *rowSeries) median(get func(Row) float64) float64 { return hardware.Median(c.rounds(get)) }

func clientCPU(r Row) float64   { return r.ClientCPU }
func refusals(r Row) float64    { return float64(r.Refused) }
func otherCores(r Row) float64  { return r.Other }
func perSecond(r Row) float64   { return r.PerSecond }
func serverCPU(r Row) float64   { return r.ServerCPU }
func p50Latency(r Row) float64  { return r.P50 }
func p99Latency(r Row) float64  { return r.P99 }
func figureValue(r Row) float64 { return r.Figure }

// Print writes the tables in Markdown.
func (r *Report) Print(w io.Writer) {
	page.Head(w, "system", "operation", "connections", "a second", "servers, µs CPU",
		"client, µs CPU", "p50 ms", "p99 ms", "refused")
	var figures []*rowSeries
	var others, sign, fsync []float64
	for _, c := range r.series {
		if c.Unit != "" {
			figures = append(figures, c)
			continue
		}
		others = append(others, c.rounds(otherCores)...)
		page.Row(w, c.System, c.Operation, c.Shape, page.Spread(c.rounds(perSecond)),
			c.median(serverCPU), c.median(clientCPU), c.median(p50Latency)/1000,
			c.median(p99Latency)/1000, int(c.median(refusals)))
	}
	if len(figures) > 0 {
		page.Head(w, "system", "figure", "measured", "unit")
	}
	for _, c := range figures {
		page.Row(w, c.System, c.Operation, page.Spread(c.rounds(figureValue)), c.Unit)
	}
	for _, c := range r.Calibrations {
		sign, fsync = append(sign, c.Sign), append(fsync, c.Fsync)
	}
	fmt.Fprintf(w, "\nA P-384 signature took %.0f µs, and an fsync %.0f µs. Other work used %.2f cores.\n",
		hardware.Median(sign), hardware.Median(fsync), hardware.Median(others))
}

// Bars returns the rates, with a group for each system.
func (r *Report) Bars() (bars []plot.Bar) {
	for _, c := range r.series {
		bars = append(bars, plot.Bar{
			Name:  fmt.Sprintf("%s: %s, %s", c.System, c.Operation, c.Shape),
			Value: c.median(perSecond),
			Group: slices.IndexFunc(r.order, func(p Peer) bool { return p.Name == c.System }),
		})
	}
	return bars
}

// RateRatio compares the rates of two measurements of the report, which are named as in a Ratio.
func (r *Report) RateRatio(over, under [3]string) string {
	return formatRatio(r.findSeries(over), r.findSeries(under), perSecond)
}

// Ratio compares two measurements.
type Ratio struct {
	Name  string
	Over  [3]string // system, operation, connections
	Under [3]string
}

// Ratios writes medians of ratios: of rates, the servers' CPU time, and the times of responses. It
// compares only measurements of the same round.
func (r *Report) Ratios(w io.Writer, list []Ratio) {
	page.Head(w, "one ÷ the other", "a second", "servers' CPU", "p50", "p99")
	for _, x := range list {
		a, b := r.findSeries(x.Over), r.findSeries(x.Under)
		if a == nil || b == nil {
			continue
		}
		page.Row(w, x.Name, formatRatio(a, b, perSecond), formatRatio(a, b, serverCPU),
			formatRatio(a, b, p50Latency), formatRatio(a, b, p99Latency))
	}
}

func (r *Report) findSeries(name [3]string) *rowSeries {
	for _, c := range r.series {
		if [3]string{c.System, c.Operation, c.Shape} == name {
			return c
		}
	}
	return nil
}

func formatRatio(a, b *rowSeries, get func(Row) float64) string {
	var list []float64
	for _, x := range a.rows {
		for _, y := range b.rows {
			if x.Round == y.Round {
				list = append(list, get(x)/get(y))
			}
		}
	}
	return page.Spread(list)
}
