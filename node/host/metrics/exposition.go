// exposition.go writes series in the text formats that Prometheus reads, when a monitor asks. It
// wraps Prometheus' library, which nothing else of a node uses.

package metrics

import (
	"bytes"
	"errors"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"
)

// Series is everything with one name.
type Series struct {
	Name, Help string
	Labels     []string
	Samples    []Sample
}

// Sample is one value, or one distribution of durations.
type Sample struct {
	Labels    []string // values, in the order of Series.Labels
	Value     float64
	Durations *Distribution
}

// jsonFormat is the format that clients get unless they prefer one of the others.
const jsonFormat = "application/json"

var formats = []expfmt.Format{
	jsonFormat, expfmt.FmtOpenMetrics_1_0_0, expfmt.FmtOpenMetrics_0_0_1, expfmt.FmtText,
}

// NegotiateFormat returns the text format that an Accept header prefers to JSON, "" if there is
// none. A client that takes both equally gets JSON, as in CCF, even if it names the text first.
func NegotiateFormat(accept string) string {
	rest, jsonQuality := []string{}, 0.0
	for clause := range strings.SplitSeq(accept, ",") {
		switch kind, q := parseAcceptClause(clause); kind {
		case jsonFormat, "application/*", "*/*":
			jsonQuality = max(jsonQuality, q)
		default:
			rest = append(rest, clause)
		}
	}
	rest = slices.DeleteFunc(rest, func(clause string) bool {
		_, q := parseAcceptClause(clause)
		return q <= jsonQuality
	})
	h := http.Header{"Accept": {strings.Join(append(rest, jsonFormat+";q=0.0001"), ",")}}
	f := expfmt.NegotiateAccept(h, formats...)
	if strings.HasPrefix(string(f), jsonFormat) {
		return ""
	}
	return string(f)
}

// parseAcceptClause returns the type in a clause of an Accept header, and how much the client wants
// it: 0 for a clause that is malformed.
func parseAcceptClause(clause string) (kind string, q float64) {
	kind, parameters, err := mime.ParseMediaType(clause)
	if err != nil {
		return "", 0
	}
	text, ok := parameters["q"]
	if !ok {
		return kind, 1
	}
	q, err = strconv.ParseFloat(text, 64)
	if err != nil {
		return "", 0
	}
	return kind, q
}

// Encode returns the text of all series in a format of NegotiateFormat, with those of Go and the
// process.
func Encode(format string, all []Series) ([]byte, error) {
	registry := prometheus.NewRegistry()
	// Without /proc, as in an enclave, there are no series of the process.
	for _, c := range []prometheus.Collector{
		seriesCollector(all), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	} {
		if err := registry.Register(c); err != nil {
			return nil, err
		}
	}
	families, err := registry.Gather()
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	e := expfmt.NewEncoder(&text, expfmt.Format(format))
	for _, f := range families {
		err = errors.Join(err, e.Encode(f))
	}
	if end, ok := e.(expfmt.Closer); ok {
		err = errors.Join(err, end.Close())
	}
	return text.Bytes(), err
}

// seriesCollector passes series to the library.
type seriesCollector []Series

// Describe implements prometheus.Collector. It says nothing: the names may change with each call.
func (seriesCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c seriesCollector) Collect(to chan<- prometheus.Metric) {
	for _, s := range c {
		desc := prometheus.NewDesc(s.Name, s.Help, s.Labels, nil)
		for _, one := range s.Samples {
			m, err := one.toPrometheus(desc, s.Name)
			if err != nil {
				m = prometheus.NewInvalidMetric(desc, err)
			}
			to <- m
		}
	}
}

// toPrometheus turns a sample into the library's form. Names of counters end with _total.
func (s *Sample) toPrometheus(desc *prometheus.Desc, name string) (prometheus.Metric, error) {
	if t := s.Durations; t != nil {
		return prometheus.NewConstHistogram(desc, t.Count, t.Sum, t.Within, s.Labels...)
	}
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return prometheus.NewConstMetric(desc, kind, s.Value, s.Labels...)
}
