package console

import "sync"

// The indexes of a sample's values. Rates are for each second since the sample before.
const (
	fieldCommitted   = iota // transactions, rate
	fieldUncommitted        // transactions that are not committed yet
	fieldRequests           // rate
	fieldFailures           // responses with a status of 500 or more, rate
	fieldLatencyP50         // time in seconds that half of the requests took at most
	fieldLatencyP99         // the same for all but one in a hundred
	fieldSessions
	fieldMemory // bytes
	fieldCount
)

// metricSample is what a node counted at one moment.
type metricSample struct {
	at     int64 // seconds since 1970
	values [fieldCount]float64
}

// retentionSeconds is how long samples are retained, in seconds.
const retentionSeconds = 24 * 60 * 60

// sampleStore has the newest samples of several nodes, in order. The zero value is ready. It is
// safe for concurrent use.
type sampleStore struct {
	mu     sync.Mutex
	byNode map[string][]metricSample
}

// appendSamples adds the samples that are later than those that the node has. It drops what is more
// than a day from now, so that a wrong clock does not stretch the plots of all nodes.
func (st *sampleStore) appendSamples(node string, now int64, more []metricSample) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.byNode == nil {
		st.byNode = map[string][]metricSample{}
	}
	list := st.byNode[node]
	for _, s := range more {
		if s.at > now-retentionSeconds && s.at < now+retentionSeconds &&
			(len(list) == 0 || s.at > list[len(list)-1].at) {
			list = append(list, s)
		}
	}
	for len(list) > 0 && list[0].at <= now-retentionSeconds {
		list = list[1:]
	}
	st.byNode[node] = list
}

// nodeSamples returns the samples of a node. The caller must not change them.
func (st *sampleStore) nodeSamples(node string) []metricSample {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.byNode[node]
}
