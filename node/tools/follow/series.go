package follow

import (
	"concordat/node/host/metrics"
	"concordat/node/host/outputs"
)

// DescribeSeries returns the names, labels and help texts of a follower's series.
func DescribeSeries() []metrics.Series {
	return append(new(Status).metricSeries(), droppedLinesSeries(nil))
}

func droppedLinesSeries(log *outputs.Log) metrics.Series {
	return metrics.Series{
		Name:    "concordat_follower_log_dropped_lines_total",
		Help:    "Lines of the log that its reader or its disk did not take.",
		Samples: []metrics.Sample{{Value: float64(log.Dropped().Others)}},
	}
}
