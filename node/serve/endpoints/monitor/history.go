package monitor

import (
	"context"
	"runtime/metrics"
	"strconv"
	"time"

	counted "concordat/node/host/metrics"
	"concordat/node/serve/http/frontend"
)

// Recorder samples the counters every ten seconds, outside the path of requests, and keeps a day of
// that in memory.
type Recorder struct {
	Connections     func() int64
	FrontendMetrics func() frontend.Metrics
	Ledger          func() frontend.Ledger // returns nil while there is none
	Now             func() time.Time

	history counted.History
	last    counted.Tally // only Run has it
}

// Run records until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	tick := time.NewTicker(counted.HistoryInterval)
	defer tick.Stop()
	for {
		r.recordSample()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (r *Recorder) recordSample() {
	m := counted.HistoryPoint{
		At: r.Now().Unix(), Memory: processMemory(), Connections: uint32(r.Connections()),
	}
	if l := r.Ledger(); l != nil {
		m.Committed = l.Committed().Seqno
		m.Uncommitted = uint32(max(l.Last().Seqno, m.Committed) - m.Committed)
	}
	var now counted.Tally
	for _, a := range r.FrontendMetrics().Answers {
		now.AddResponses(a)
	}
	now.FillDelta(&r.last, &m)
	r.last = now
	r.history.Add(m)
}

// processMemory returns what the process holds, as Go's runtime counts it. Enclaves have no /proc.
func processMemory() uint64 {
	s := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(s)
	return s[0].Value.Uint64() - s[1].Value.Uint64()
}

// historyColumns has the points of a history, one list for each field, which is shorter than a list
// of points.
type historyColumns struct {
	At          []int64             `json:"at"`
	Committed   []uint64            `json:"committed_seqno"`
	Uncommitted []uint32            `json:"uncommitted_transactions"`
	Connections []uint32            `json:"sessions"`
	Answers     map[string][]uint32 `json:"requests"`
	Middle      []float32           `json:"request_seconds_50"`
	Slow        []float32           `json:"request_seconds_99"`
	Memory      []uint64            `json:"memory_bytes"`
}

// ServeHistory responds with the points after the time in the parameter since, or all of the last
// day.
func (r *Recorder) ServeHistory(c *frontend.Context) error {
	after := int64(0)
	if text, ok := c.Query.Lookup("since"); ok {
		var err error
		if after, err = strconv.ParseInt(text, 10, 64); err != nil {
			return frontend.Errorf(400, frontend.CodeInvalidQueryParameterValue,
				"since: want a time in seconds since 1970")
		}
	}
	return c.JSON(toColumns(r.history.After(after)))
}

func toColumns(list []counted.HistoryPoint) *historyColumns {
	n := len(list)
	c := &historyColumns{
		At: make([]int64, n), Committed: make([]uint64, n), Uncommitted: make([]uint32, n),
		Connections: make([]uint32, n), Answers: map[string][]uint32{},
		Middle: make([]float32, n), Slow: make([]float32, n), Memory: make([]uint64, n),
	}
	for class := range counted.Classes {
		c.Answers[strconv.Itoa(class+counted.FirstClass)+"xx"] = make([]uint32, n)
	}
	for i, m := range list {
		c.At[i], c.Committed[i], c.Uncommitted[i] = m.At, m.Committed, m.Uncommitted
		c.Connections[i], c.Memory[i] = m.Connections, m.Memory
		c.Middle[i], c.Slow[i] = m.P50, m.P99
		for class, count := range m.Responses {
			c.Answers[strconv.Itoa(class+counted.FirstClass)+"xx"][i] = count
		}
	}
	return c
}
