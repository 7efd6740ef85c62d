package frontend

import (
	"net/http"
	"time"

	"concordat/node/host/conditions"
	"concordat/node/host/metrics"
	"concordat/node/serve/http/server"
)

// Metrics are what a Frontend has counted.
type Metrics struct {
	// Answers to clients of this node, by the name of the actor.
	Answers map[string]*metrics.Answers
	// Conflicts are runs of requests that had to begin again because of other writes.
	Conflicts uint64
	// Exceptions are the unexpected failures of endpoints on this node, by method and route.
	Exceptions map[string]uint64
}

// Metrics returns the counters, which go on.
func (f *Frontend) Metrics() Metrics {
	m := Metrics{Answers: map[string]*metrics.Answers{}, Conflicts: f.conflicts.Load()}
	m.Exceptions = f.exceptions.read()
	for name, a := range f.actors {
		m.Answers[name] = &a.responseMetrics
	}
	return m
}

// recordMetrics counts the response of a request, unless that still waits for its commit.
func (c *Context) recordMetrics() {
	if c.Resp.Later != nil {
		return
	}
	now := metrics.Now()
	if c.Session.Heard != 0 {
		c.Session.Heard = now
	}
	if c.responseMetrics == nil { // refused before its path was read
		c.responseMetrics = &c.Frontend.actors[appActor].responseMetrics
	}
	countResponse(c.responseMetrics, c.Resp, now-c.began, c.Resp.NotExecuted)
}

// coarseDuration is the step in which the times of a confidential application are counted.
const coarseDuration = 250 * time.Millisecond

// countResponse counts each answer of a confidential application as a success. The node's own
// failures to serve it count as they are, since operators must see them.
func countResponse(m *metrics.Answers, resp *server.Response, d time.Duration, ofNode bool) {
	status := resp.Status
	if resp.Block > 0 {
		d = d.Truncate(coarseDuration)
		if !ofNode || status < http.StatusInternalServerError {
			status = http.StatusOK
		}
	}
	m.Add(status, d)
}

// countConflict leaves out confidential requests: a conflict tells that two have used one row.
func (c *Context) countConflict() {
	if !c.IsConfidential() {
		c.Frontend.conflicts.Add(1)
	}
}

// reportToConditions tells whether the node has served a user. A 500 is a fault of the request or
// of the application.
func (c *Context) reportToConditions() {
	if c.Actor != appActor {
		return
	}
	var route conditions.Route
	if e := c.Endpoint; e != nil {
		route = conditions.Route{Method: e.Verb, Path: e.fullPath}
	}
	switch list, e := c.Frontend.cfg.Conditions, c.refusal; {
	case c.execution.answered || c.relayed:
		list.Served(route)
	case e != nil && e.Status == c.Resp.Status && e.Status != http.StatusInternalServerError:
		list.Refused(route, e.Code)
	case c.Resp.Status == http.StatusGatewayTimeout: // the primary has not responded
		list.Refused(route, CodeInternalError)
	}
}
