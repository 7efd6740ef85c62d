package monitoring

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	engine "github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
)

// scrapes is what a node answered for one series, once a minute from the start.
type scrapes struct {
	job            string
	minutes, value int
}

// database has the scrapes of each series. A key NAME/LABEL/VALUE/... gives it more labels.
type database map[string][]scrapes

func TestOutagesRaiseAnAlert(t *testing.T) {
	const now = 120 // minutes
	answers, ended := scrapes{"ledger", now, 1}, scrapes{"ledger", 60, 1}
	for name, c := range map[string]struct {
		nodes []scrapes
		want  []string
	}{
		"all answer":          {[]scrapes{answers, answers, answers}, nil},
		"one has ended":       {[]scrapes{answers, answers, ended}, nil},
		"none answers":        {[]scrapes{ended, ended, ended}, []string{"ConcordatAllNodesDown ledger"}},
		"another job answers": {[]scrapes{ended, {"other", now, 1}}, []string{"ConcordatAllNodesDown ledger"}},
		"one waits":           {[]scrapes{ended, ended, {"ledger", now, 0}}, []string{"ConcordatNoPrimary ledger"}},
	} {
		series := database{"concordat_consensus_has_primary": c.nodes}
		if got := activeAlerts(t, series, time.Unix(now*60, 0)); !slices.Equal(got, c.want) {
			t.Errorf("%s: the alerts are %q, want %q", name, got, c.want)
		}
	}
}

// activeAlerts evaluates all rules with Prometheus' engine, and returns those that hold, each with
// its job.
func activeAlerts(t *testing.T, series database, at time.Time) (active []string) {
	t.Helper()
	for _, rule := range readRules(t) {
		found, err := series.query(t.Context(), rule.Expr, at)
		if err != nil {
			t.Fatal(err)
		}
		for _, sample := range found {
			active = append(active, rule.Alert+" "+sample.Metric.Get("job"))
		}
	}
	return active
}

func readRules(t *testing.T) []rulefmt.Rule {
	t.Helper()
	groups, errs := rulefmt.Parse(read(t, "monitoring/alerts.yaml"), false, model.UTF8Validation,
		promql, slog.New(slog.DiscardHandler))
	if errs != nil {
		t.Fatal(errs)
	}
	return groups.Groups[0].Rules
}

func (d database) query(ctx context.Context, text string, at time.Time) (engine.Vector, error) {
	e := engine.NewEngine(engine.EngineOpts{MaxSamples: 1e6, Timeout: time.Minute, Parser: promql})
	query, err := e.NewInstantQuery(ctx, store(d), nil, text, at)
	if err != nil {
		return nil, err
	}
	return query.Exec(ctx).Vector()
}

// store returns a database as the engine reads it.
func store(series database) storage.Queryable {
	return &storage.MockQueryable{MockQuerier: &storage.MockQuerier{
		SelectMockFunction: func(_ bool, _ *storage.SelectHints,
			matchers ...*labels.Matcher) storage.SeriesSet {
			var set seriesSet
			for key, list := range series {
				for i, n := range list {
					if s := n.series(key, i); labels.Selector(matchers).Matches(s.Metric) {
						set.rest = append(set.rest, engine.NewStorageSeries(s))
					}
				}
			}
			set.SeriesSet = storage.EmptySeriesSet()
			return &set
		},
	}}
}

func (n scrapes) series(key string, instance int) engine.Series {
	pairs := append(strings.Split("__name__/"+key, "/"),
		"instance", string(rune('a'+instance)), "job", n.job)
	s := engine.Series{Metric: labels.FromStrings(pairs...)}
	for minute := range int64(n.minutes + 1) {
		s.Floats = append(s.Floats, engine.FPoint{T: minute * 60_000, F: float64(n.value)})
	}
	return s
}

type seriesSet struct {
	storage.SeriesSet // for errors and warnings
	at                storage.Series
	rest              []storage.Series
}

func (s *seriesSet) At() storage.Series { return s.at }

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.at, s.rest = s.rest[0], s.rest[1:]
	return true
}
