package peers

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/tests/bench/machine"
	"concordat/tests/bench/plot"
)

// Report has the measurements of a run.
type Report struct {
	Run          machine.Run
	Options      Options
	Calibrations []machine.Calibration
	order        []Peer
	series       []*rowSeries
}

// rowSeries is one line of the report's table: the same measurement in all rounds.
type rowSeries struct {
	Row
	promise Promise
	rows    []Row
}

func (r *Report) addRow(row Row, p Promise) {
	for _, c := range r.series {
		if c.System == row.System && c.Operation == row.Operation && c.Shape == row.Shape {
			c.rows = append(c.rows, row)
			return
		}
	}
	r.series = append(r.series, &rowSeries{Row: row, promise: p, rows: []Row{row}})
}

// medianRange is a median with the least and the greatest.
type medianRange struct{ Middle, Least, Most float64 }

func (c *rowSeries) summarize(get func(Row) float64) medianRange {
	var list []float64
	for _, row := range c.rows {
		list = append(list, get(row))
	}
	slices.Sort(list)
	return medianRange{list[len(list)/2], list[0], list[len(list)-1]}
}

func (s medianRange) String() string {
	form := "%.0f (%.0f–%.0f)"
	switch {
	case s.Most < 5:
		form = "%.2f (%.2f–%.2f)"
	case s.Most < 10:
		form = "%.1f (%.1f–%.1f)"
	}
	return fmt.Sprintf(form, s.Middle, s.Least, s.Most)
}

func perSecond(r Row) float64   { return r.PerSecond }
func serverCPU(r Row) float64   { return r.ServerCPU }
func p50Latency(r Row) float64  { return r.P50 }
func p99Latency(r Row) float64  { return r.P99 }
func figureValue(r Row) float64 { return r.Figure }

// Print writes the tables in Markdown.
func (r *Report) Print(w io.Writer) {
	fmt.Fprintf(w, "\n%s, %d rounds, medians (least–most). %s.\n", r.Options.Title,
		r.Options.Rounds, r.Run)
	var sign, fsync []float64
	for _, c := range r.Calibrations {
		sign, fsync = append(sign, c.Sign), append(fsync, c.Fsync)
	}
	slices.Sort(sign)
	slices.Sort(fsync)
	fmt.Fprintf(w, "One P-384 signature took %.0f µs, one fsync %.0f µs.\n\n", sign[len(sign)/2],
		fsync[len(fsync)/2])
	head := "| system | operation | connections | per second | server CPU µs/op | client CPU µs/op | p50 ms | p99 ms | refused | other cores |\n|---|---|---|---|---|---|---|---|---|---|\n"
	for _, p := range r.order {
		for _, c := range r.series {
			if c.System != p.Name || c.Unit != "" {
				continue
			}
			refused := 0
			for _, row := range c.rows {
				refused += row.Refused
			}
			fmt.Fprintf(w, "%s| %s | %s | %s | %s | %s | %.0f | %.1f | %.1f | %d | %.1f |\n", head,
				c.System, c.Operation, c.Shape, c.summarize(perSecond), c.summarize(serverCPU),
				c.summarize(func(r Row) float64 { return r.ClientCPU }).Middle,
				c.summarize(p50Latency).Middle/1000, c.summarize(p99Latency).Middle/1000, refused,
				c.summarize(func(r Row) float64 { return r.Other }).Middle)
			head = ""
		}
	}
	r.printFigures(w)
	r.printPromises(w)
}

// printFigures writes what was measured beside load.
func (r *Report) printFigures(w io.Writer) {
	head := "\n| system | figure | unit | aim | measured |\n|---|---|---|---|---|\n"
	for _, c := range r.series {
		if c.Unit != "" {
			fmt.Fprintf(w, "%s| %s | %s | %s | %s | %s |\n", head, c.System, c.Operation, c.Unit,
				c.Aim, c.summarize(figureValue))
			head = ""
		}
	}
}

// printPromises writes the meaning of each response.
func (r *Report) printPromises(w io.Writer) {
	head := "\n| system | operation | it answers when | on disk | on a majority | client can verify |\n|---|---|---|---|---|---|\n"
	seen := map[string]bool{}
	for _, p := range r.order {
		for _, c := range r.series {
			if c.System != p.Name || c.promise.Means == "" || seen[c.System+c.Operation] {
				continue
			}
			seen[c.System+c.Operation] = true
			fmt.Fprintf(w, "%s| %s | %s | %s | %s | %s | %s |\n", head, c.System, c.Operation,
				c.promise.Means, c.promise.Disk, c.promise.Replicated, c.promise.Verifiable)
			head = ""
		}
	}
}

// Draw writes bars of rates and of costs to a folder.
func (r *Report) Draw(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, x := range []struct {
		file, title string
		of          func(Row) float64
	}{
		{"rate", "answers a second", perSecond}, {"cpu", "server CPU an answer, µs, all nodes", serverCPU},
	} {
		var bars []plot.Bar
		for group, p := range r.order {
			for _, c := range r.series {
				if c.System == p.Name && c.Unit == "" {
					bars = append(bars, plot.Bar{Name: fmt.Sprintf("%s: %s, %s", c.System,
						c.Operation, c.Shape), Value: c.summarize(x.of).Middle, Group: group})
				}
			}
		}
		file := filepath.Join(dir, fmt.Sprintf("%s-%s.svg",
			strings.ReplaceAll(r.Options.Title, " ", "-"), x.file))
		if err := os.WriteFile(file, []byte(plot.Bars(fmt.Sprintf("%s (%s)", x.title,
			r.Options.Title), bars)), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// Ratio compares two measurements.
type Ratio struct {
	Name      string
	Over      [3]string // system, operation, connections
	Under     [3]string
	Must, Aim string
}

// Ratios writes medians of ratios: of rates, the servers' CPU time, and the times of responses. It
// compares only measurements of the same round.
func (r *Report) Ratios(w io.Writer, list []Ratio) {
	head := "\n| one ÷ the other | must | aim | per second | server CPU an operation | p50 | p99 |\n|---|---|---|---|---|---|---|\n"
	for _, x := range list {
		a, b := r.findSeries(x.Over), r.findSeries(x.Under)
		if a == nil || b == nil {
			continue
		}
		fmt.Fprintf(w, "%s| %s | %s | %s | %s | %s | %s | %s |\n", head, x.Name, x.Must, x.Aim,
			formatRatio(a, b, perSecond), formatRatio(a, b, serverCPU),
			formatRatio(a, b, p50Latency),
			formatRatio(a, b, p99Latency))
		head = ""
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
	if len(list) == 0 {
		return "–"
	}
	slices.Sort(list)
	return fmt.Sprintf("%.2f (%.2f–%.2f)", list[len(list)/2], list[0], list[len(list)-1])
}
