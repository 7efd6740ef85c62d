// Package monitoring parses the alerts and the dashboard with Prometheus' own parser, and looks for
// their series in the manual. A test of node/tools/shared/reference proves that the manual lists
// what a node shows.
package monitoring

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
)

var promql = parser.NewParser(parser.Options{})

func read(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// documentedSeries returns the names of all series in the manual, those of histograms as they are
// stored.
func documentedSeries(t *testing.T) map[string]bool {
	names := map[string]bool{"process_resident_memory_bytes": true}
	row := regexp.MustCompile("(?m)^\\| `(concordat_[a-z_]+)")
	for _, m := range row.FindAllSubmatch(read(t, "REFERENCE.md"), -1) {
		name := string(m[1])
		if strings.HasSuffix(name, "_duration_seconds") {
			name += "_bucket"
		}
		names[name] = true
	}
	if len(names) < 30 {
		t.Fatalf("the manual lists only %d series", len(names))
	}
	return names
}

// unknownSeries parses an expression, and returns the series in it that no node has.
func unknownSeries(t *testing.T, what, expression string,
	names map[string]bool) (unknown []string) {
	t.Helper()
	tree, err := promql.ParseExpr(expression)
	if err != nil {
		t.Errorf("%s: %v", what, err)
		return nil
	}
	parser.Inspect(tree, func(n parser.Node, _ []parser.Node) error {
		if s, ok := n.(*parser.VectorSelector); ok && !names[s.Name] {
			unknown = append(unknown, s.Name)
		}
		return nil
	})
	return unknown
}

func TestAlerts(t *testing.T) {
	groups, errs := rulefmt.Parse(read(t, "monitoring/alerts.yaml"), false, model.UTF8Validation,
		promql, slog.New(slog.DiscardHandler))
	for _, err := range errs {
		t.Error(err)
	}
	names, n := documentedSeries(t), 0
	for _, g := range groups.Groups {
		for _, r := range g.Rules {
			n++
			if unknown := unknownSeries(t, r.Alert, r.Expr, names); unknown != nil {
				t.Errorf("%s: no node has %v", r.Alert, unknown)
			}
		}
	}
	if n == 0 {
		t.Error("there are no alerts")
	}
}

func TestDashboard(t *testing.T) {
	var d struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(read(t, "monitoring/dashboard.json"), &d); err != nil {
		t.Fatal(err)
	}
	names := documentedSeries(t)
	for _, p := range d.Panels {
		if len(p.Targets) == 0 {
			t.Errorf("%s shows nothing", p.Title)
		}
		for _, target := range p.Targets {
			expression := strings.ReplaceAll(target.Expr, "$__rate_interval", "5m")
			if unknown := unknownSeries(t, p.Title, expression, names); unknown != nil {
				t.Errorf("%s: no node has %v", p.Title, unknown)
			}
		}
	}
	if len(d.Panels) == 0 {
		t.Error("there are no panels")
	}
}

func TestUnknownSeriesAreFound(t *testing.T) {
	unknown := unknownSeries(t, "test", "rate(concordat_nonsense_total[5m]) > concordat_nodes",
		documentedSeries(t))
	if len(unknown) != 1 || unknown[0] != "concordat_nonsense_total" {
		t.Errorf("found %v", unknown)
	}
}
