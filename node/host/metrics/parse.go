package metrics

import (
	"bytes"
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Values are what a monitor read from a node.
type Values map[string]*dto.MetricFamily

// Parse reads a response in Prometheus' text format.
func Parse(text []byte) (Values, error) {
	p := expfmt.NewTextParser(model.UTF8Validation)
	return p.TextToMetricFamilies(bytes.NewReader(text))
}

// Sum adds up a counter or gauge over all its labels, or over those with a value for one label.
func (v Values) Sum(name string, label ...string) (sum float64) {
	for _, m := range v[name].GetMetric() {
		if len(label) == 2 && !slices.ContainsFunc(m.Label, func(l *dto.LabelPair) bool {
			return l.GetName() == label[0] && l.GetValue() == label[1]
		}) {
			continue
		}
		sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
	}
	return sum
}
