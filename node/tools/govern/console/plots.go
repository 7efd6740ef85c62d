package console

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/ledger/base/silence"
	"concordat/node/client"
	"concordat/node/host/metrics"
	"concordat/node/tools/govern/roster"
)

const (
	sampleInterval = 5 * time.Second
	// historyTimeout is how long the plots wait for a node that is silent.
	historyTimeout = 3 * time.Second
	// maxPoints of a plot. Its table has as many rows.
	maxPoints = 120
	// minStep is the interval of the nodes' own samples, in seconds.
	minStep = int64(metrics.HistoryInterval / time.Second)
)

// plotSet has what the nodes counted in the last day, on one axis of time.
type plotSet struct {
	// Recorded: the nodes keep the numbers. Those of other versions do not; then this process has
	// them since it began, from one node.
	Recorded bool `json:"recorded"`
	// At has the time at which each point begins, in seconds since 1970. It lasts Step seconds, and
	// shows the highest value in them.
	At    []int64      `json:"at"`
	Step  int64        `json:"step"`
	Nodes []nodeSeries `json:"nodes"`
}

// nodeSeries is one node in all plots.
type nodeSeries struct {
	Name string `json:"name"`
	// Values has a list for each field of a sample; nil where the node told nothing.
	Values [fieldCount][]*float64 `json:"values"`
}

func (c *Console) fetchPlots(ctx context.Context) (*plotSet, error) {
	list, err := c.Service.Machines(ctx)
	if err != nil {
		return nil, err
	}
	var fetches sync.WaitGroup
	for _, n := range list {
		if n.Status == "Trusted" {
			fetches.Go(func() { c.fetchHistory(ctx, &n) })
		}
	}
	fetches.Wait()
	owners := roster.FetchOwners(ctx, c.Service)
	var names []string
	var all [][]metricSample
	for _, n := range list {
		if known := c.samples.nodeSamples(n.ID); len(known) > 0 {
			node := newNodeStatus(n, owners)
			names, all = append(names, strings.TrimSpace(node.Name+" "+node.Address)), append(all, known)
		}
	}
	if len(all) > 0 {
		return buildPlots(true, names, all), nil
	}
	return buildPlots(false, []string{"the node that answers"}, [][]metricSample{
		c.samples.nodeSamples(""),
	}), nil
}

// fetchHistory fetches from a node what it counted since the last time. A node that does not answer
// has a gap.
func (c *Console) fetchHistory(ctx context.Context, n *client.NodeInfo) {
	ctx, timer := silence.WithTimeout(ctx, historyTimeout)
	defer timer.Stop()
	since := int64(0)
	if known := c.samples.nodeSamples(n.ID); len(known) > 0 {
		since = known[len(known)-1].at - 1 // with the last one, from which rates are counted
	}
	for _, name := range slices.Sorted(maps.Keys(n.Interfaces)) {
		var h metricsHistory
		one := c.Service.At("https://" + n.Interfaces[name].Address)
		err := one.GetJSON(ctx, fmt.Sprint("/node/metrics/history?since=", since), &h)
		if err == nil && h.isWellFormed() {
			c.samples.appendSamples(n.ID, time.Now().Unix(), h.toSamples())
			return
		}
	}
}

// metricsHistory is the response of a node: lists that have an element for each moment.
type metricsHistory struct {
	At        []int64              `json:"at"`
	Committed []float64            `json:"committed_seqno"`
	Waiting   []float64            `json:"uncommitted_transactions"`
	Sessions  []float64            `json:"sessions"`
	Requests  map[string][]float64 `json:"requests"`
	Middle    []float64            `json:"request_seconds_50"`
	Slow      []float64            `json:"request_seconds_99"`
	Memory    []float64            `json:"memory_bytes"`
}

// isWellFormed reports whether all lists are equally long.
func (h *metricsHistory) isWellFormed() bool {
	lists := append(slices.Collect(maps.Values(h.Requests)),
		h.Committed, h.Waiting, h.Sessions, h.Middle, h.Slow, h.Memory, h.Requests["5xx"])
	return !slices.ContainsFunc(lists, func(l []float64) bool { return len(l) != len(h.At) })
}

// toSamples leaves out the first moment: it only tells where the next one's rates begin.
func (h *metricsHistory) toSamples() (list []metricSample) {
	for i := 1; i < len(h.At); i++ {
		seconds := float64(max(h.At[i]-h.At[i-1], 1))
		s := metricSample{at: h.At[i]}
		if h.Committed[i-1] > 0 { // else the node had not read its ledger yet
			s.values[fieldCommitted] = max(0, h.Committed[i]-h.Committed[i-1]) / seconds
		}
		for _, class := range h.Requests {
			s.values[fieldRequests] += class[i] / seconds
		}
		s.values[fieldFailures] = h.Requests["5xx"][i] / seconds
		s.values[fieldUncommitted], s.values[fieldSessions] = h.Waiting[i], h.Sessions[i]
		s.values[fieldLatencyP50], s.values[fieldLatencyP99], s.values[fieldMemory] = h.Middle[i],
			h.Slow[i], h.Memory[i]
		list = append(list, s)
	}
	return list
}

// buildPlots puts the samples of all nodes on one axis.
func buildPlots(recorded bool, names []string, all [][]metricSample) *plotSet {
	p := &plotSet{Recorded: recorded, At: []int64{}, Step: minStep, Nodes: []nodeSeries{}}
	var times []int64
	for _, list := range all {
		if len(list) > 0 {
			times = append(times, list[0].at, list[len(list)-1].at)
		}
	}
	if len(times) == 0 {
		return p
	}
	first, last := slices.Min(times), slices.Max(times)
	p.Step = max(p.Step, (last-first)/(maxPoints-1)+1)
	first -= first % p.Step // so that points stay where they are when time goes on
	for at := first; at <= last; at += p.Step {
		p.At = append(p.At, at)
	}
	for i, list := range all {
		c := nodeSeries{Name: names[i]}
		for field := range c.Values {
			c.Values[field] = make([]*float64, len(p.At))
		}
		for _, s := range list {
			c.keepMax((s.at-first)/p.Step, &s)
		}
		p.Nodes = append(p.Nodes, c)
	}
	return p
}

// keepMax makes a point at least as high as a sample.
func (c *nodeSeries) keepMax(point int64, s *metricSample) {
	for field, value := range s.values {
		if was := c.Values[field][point]; was == nil || *was < value {
			c.Values[field][point] = &value
		}
	}
}

// Watch samples a node until the context ends, for services whose nodes keep no history.
func (c *Console) Watch(ctx context.Context) {
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	var before metrics.Values
	for last := time.Now(); ; {
		now := c.fetchMetrics(ctx)
		if before != nil && now != nil {
			c.samples.appendSamples("", time.Now().Unix(), []metricSample{
				sampleBetween(before, now, time.Since(last)),
			})
		}
		before, last = now, time.Now()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// fetchMetrics returns nil if the node does not answer, or is one of CCF.
func (c *Console) fetchMetrics(ctx context.Context) metrics.Values {
	text, err := c.fetchBody(ctx, "/node/metrics", http.Header{"Accept": {"text/plain"}})
	if err != nil {
		return nil
	}
	v, err := metrics.Parse(text)
	if err != nil {
		return nil
	}
	return v
}

// sampleBetween returns what a node counted from one reading to the next.
func sampleBetween(before, now metrics.Values, took time.Duration) metricSample {
	// a node that started again counts from 0
	rate := func(series string, label ...string) float64 {
		return max(0, now.Sum(series, label...)-before.Sum(series, label...)) / took.Seconds()
	}
	s := metricSample{at: time.Now().Unix()}
	s.values[fieldCommitted] = rate("concordat_ledger_committed_seqno")
	s.values[fieldRequests] = rate("concordat_http_requests_total")
	s.values[fieldFailures] = rate("concordat_http_requests_total", "code", "5xx")
	s.values[fieldSessions] = now.Sum("concordat_http_sessions")
	s.values[fieldMemory] = now.Sum("process_resident_memory_bytes")
	return s
}
