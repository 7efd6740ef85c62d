package console

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"concordat/node/client"
	"concordat/node/metrics"
)

const (
	samplePause = 5 * time.Second
	// patience is how long the plots wait for a node.
	patience = 3 * time.Second
	// maxPoints of a plot. Its table has as many rows.
	maxPoints = 120
	// leastStep is the pause of the nodes' own samples, in seconds.
	leastStep = int64(metrics.Pause / time.Second)
)

// plots are what the nodes counted in the last day, on one axis of time.
type plots struct {
	// Recorded: the nodes keep the numbers. Those of other versions do not; then this process has
	// them since it began, from one node.
	Recorded bool `json:"recorded"`
	// At has the time at which each point begins, in seconds since 1970. It lasts Step seconds, and
	// shows the highest value in them.
	At    []int64 `json:"at"`
	Step  int64   `json:"step"`
	Nodes []curve `json:"nodes"`
}

// curve is one node in all plots.
type curve struct {
	Name string `json:"name"`
	// Values has a list for each field of a sample; nil where the node told nothing.
	Values [fields][]*float64 `json:"values"`
}

func (c *Console) plots(ctx context.Context) (*plots, error) {
	list, err := c.Service.Machines(ctx)
	if err != nil {
		return nil, err
	}
	var asked sync.WaitGroup
	for _, n := range list {
		if n.Status == "Trusted" {
			asked.Go(func() { c.learn(ctx, &n) })
		}
	}
	asked.Wait()
	var names []string
	var all [][]sample
	for _, n := range list {
		if known := c.days.of(n.ID); len(known) > 0 {
			names, all = append(names, machineOf(n).Address), append(all, known)
		}
	}
	if len(all) > 0 {
		return draw(true, names, all), nil
	}
	return draw(false, []string{"the node that answers"}, [][]sample{c.days.of("")}), nil
}

// learn asks a node for what it counted since the last time. A node that does not answer has a gap.
func (c *Console) learn(ctx context.Context, n *client.NodeInfo) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	since := int64(0)
	if known := c.days.of(n.ID); len(known) > 0 {
		since = known[len(known)-1].at - 1 // with the last one, from which rates are counted
	}
	for _, name := range slices.Sorted(maps.Keys(n.Interfaces)) {
		var h history
		one := c.Service.At("https://" + n.Interfaces[name].Address)
		err := one.GetJSON(ctx, fmt.Sprint("/node/metrics/history?since=", since), &h)
		if err == nil && h.whole() {
			c.days.add(n.ID, time.Now().Unix(), h.samples())
			return
		}
	}
}

// history is the answer of a node: lists that have an element for each moment.
type history struct {
	At        []int64              `json:"at"`
	Committed []float64            `json:"committed_seqno"`
	Waiting   []float64            `json:"uncommitted_transactions"`
	Sessions  []float64            `json:"sessions"`
	Requests  map[string][]float64 `json:"requests"`
	Middle    []float64            `json:"request_seconds_50"`
	Slow      []float64            `json:"request_seconds_99"`
	Memory    []float64            `json:"memory_bytes"`
}

// whole reports whether all lists are equally long.
func (h *history) whole() bool {
	lists := append(slices.Collect(maps.Values(h.Requests)),
		h.Committed, h.Waiting, h.Sessions, h.Middle, h.Slow, h.Memory, h.Requests["5xx"])
	return !slices.ContainsFunc(lists, func(l []float64) bool { return len(l) != len(h.At) })
}

// samples leaves out the first moment: it only tells where the next one's rates begin.
func (h *history) samples() (list []sample) {
	for i := 1; i < len(h.At); i++ {
		seconds := float64(max(h.At[i]-h.At[i-1], 1))
		s := sample{at: h.At[i]}
		if h.Committed[i-1] > 0 { // else the node had not read its ledger yet
			s.values[committed] = max(0, h.Committed[i]-h.Committed[i-1]) / seconds
		}
		for _, class := range h.Requests {
			s.values[requests] += class[i] / seconds
		}
		s.values[failures] = h.Requests["5xx"][i] / seconds
		s.values[waiting], s.values[sessions] = h.Waiting[i], h.Sessions[i]
		s.values[middle], s.values[slow], s.values[memory] = h.Middle[i], h.Slow[i], h.Memory[i]
		list = append(list, s)
	}
	return list
}

// draw puts the samples of all nodes on one axis.
func draw(recorded bool, names []string, all [][]sample) *plots {
	p := &plots{Recorded: recorded, At: []int64{}, Step: leastStep, Nodes: []curve{}}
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
		c := curve{Name: names[i]}
		for field := range c.Values {
			c.Values[field] = make([]*float64, len(p.At))
		}
		for _, s := range list {
			c.put((s.at-first)/p.Step, &s)
		}
		p.Nodes = append(p.Nodes, c)
	}
	return p
}

// put makes a point at least as high as a sample.
func (c *curve) put(point int64, s *sample) {
	for field, value := range s.values {
		if was := c.Values[field][point]; was == nil || *was < value {
			c.Values[field][point] = &value
		}
	}
}

// Watch samples a node until the context ends, for services whose nodes keep no history.
func (c *Console) Watch(ctx context.Context) {
	tick := time.NewTicker(samplePause)
	defer tick.Stop()
	var before metrics.Values
	for last := time.Now(); ; {
		now := c.read(ctx)
		if before != nil && now != nil {
			c.days.add("", time.Now().Unix(), []sample{between(before, now, time.Since(last))})
		}
		before, last = now, time.Now()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// read returns nil if the node does not answer, or is one of CCF.
func (c *Console) read(ctx context.Context) metrics.Values {
	text, err := c.get(ctx, "/node/metrics", http.Header{"Accept": {"text/plain"}})
	if err != nil {
		return nil
	}
	v, err := metrics.Read(text)
	if err != nil {
		return nil
	}
	return v
}

// between returns what a node counted from one answer to the next.
func between(before, now metrics.Values, took time.Duration) sample {
	// a node that started again counts from 0
	rate := func(series string, label ...string) float64 {
		return max(0, now.Sum(series, label...)-before.Sum(series, label...)) / took.Seconds()
	}
	s := sample{at: time.Now().Unix()}
	s.values[committed] = rate("concordat_ledger_committed_seqno")
	s.values[requests] = rate("concordat_http_requests_total")
	s.values[failures] = rate("concordat_http_requests_total", "code", "5xx")
	s.values[sessions] = now.Sum("concordat_http_sessions")
	s.values[memory] = now.Sum("process_resident_memory_bytes")
	return s
}
