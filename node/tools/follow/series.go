package follow

import (
	"concordat/node/host/metrics"
	"concordat/node/host/outputs"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/memdir"
)

// DescribeSeries returns the names, labels and help texts of a follower's series.
func DescribeSeries() []metrics.Series {
	return append(metricSeries(new(memdir.Status)), droppedLinesSeries(nil))
}

func droppedLinesSeries(log *outputs.Log) metrics.Series {
	return metrics.Series{
		Name:    "concordat_follower_log_dropped_lines_total",
		Help:    "Lines of the log that its reader or its disk did not take.",
		Samples: []metrics.Sample{{Value: float64(log.Dropped().Others)}},
	}
}

// metricSeries returns the status for Prometheus.
func metricSeries(s *memdir.Status) []metrics.Series {
	gauge := func(name, help string, value uint64) metrics.Series {
		return metrics.Series{
			Name: "concordat_follower_" + name, Help: help,
			Samples: []metrics.Sample{{Value: float64(value)}},
		}
	}
	alerts := metrics.Series{
		Name: "concordat_follower_alerts", Help: "Alerts that hold.", Labels: []string{"kind"},
	}
	for _, kind := range alert.Kinds() {
		sample := metrics.Sample{Labels: []string{string(kind)}}
		for _, a := range s.AllAlerts() {
			if a.Kind == kind {
				sample.Value++
			}
		}
		alerts.Samples = append(alerts.Samples, sample)
	}
	return []metrics.Series{
		alerts,
		gauge("verified_seqno", "Newest signature that the follower verified.", s.VerifiedSeqno),
		gauge("remembered_seqno", "Signature in the follower's memory.", s.RememberedSeqno),
		gauge("lag_transactions", "Committed transactions that are not verified yet.", s.Lag),
	}
}
