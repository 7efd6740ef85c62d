package follow

import "concordat/node/metrics"

// DescribeSeries returns the names, labels and help texts of a follower's series.
func DescribeSeries() []metrics.Series { return new(Status).metricSeries() }
