package frontend

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"sync"
	"unicode/utf8"

	"concordat/node/host/outputs"
)

// This file leaves a trace of each unexpected failure of an endpoint (docs/spec/http.md,
// Exceptions). The host reads the log and the counters, so both hold only names from the code.

const (
	headerErrorID = "x-concordat-error-id"

	// Deployments may bring new routes without end. Those beyond the bounds count as otherRoute.
	maxCountedRoutes = 256
	maxRouteBytes    = 256
	otherRoute       = "other"
)

// Exception is an error that is logged and counted when it becomes the response.
type Exception struct {
	Response error // what the client gets; it is not logged
	// Class, Module and Line must hold nothing of a request or a table. Only Class is required.
	Class, Module string
	Line          int

	stack string
	value any // of a panic
}

// Error implements error.
func (e *Exception) Error() string { return e.Response.Error() }

// Unwrap returns the response.
func (e *Exception) Unwrap() error { return e.Response }

// PanicException describes a panic. The deferred function that recovered it must call this.
func PanicException(value any, response error) *Exception {
	e := &Exception{
		Response: response, Class: fmt.Sprintf("%T", value), stack: Stack(), value: value,
	}
	e.Module, e.Line = findPanicSite()
	return e
}

// errorException describes an unexpected error by the type of its innermost cause.
func errorException(cause, response error) *Exception {
	if known, ok := errors.AsType[*Exception](cause); ok {
		e := *known
		e.Response = response
		return &e
	}
	for errors.Unwrap(cause) != nil {
		cause = errors.Unwrap(cause)
	}
	return &Exception{Response: response, Class: fmt.Sprintf("%T", cause)}
}

// findException returns nil for an error that is expected: a response that the endpoint chose, a
// refusal of the service, or the end of the request.
func (c *Context) findException(err error) *Exception {
	if e, ok := errors.AsType[*Exception](err); ok {
		return e
	}
	if _, own := asError(err); own || findErrorMapping(err) != nil || errors.Is(err, c.Ctx.Err()) {
		return nil
	}
	return errorException(err, err)
}

// traceException logs and counts the cause of the response if it is an exception, and adds its id.
func (c *Context) traceException(err error) {
	e := c.findException(err)
	if c.job != nil {
		c.job.exception = e
	}
	if e == nil || !c.MayLog() {
		return
	}
	id, route := rand.Text(), otherRoute
	if c.Endpoint != nil {
		route = c.Endpoint.Verb + " " + c.Endpoint.fullPath
	}
	attrs := []any{"id", id, "route", route, "class", e.Class}
	if e.Module != "" {
		attrs = append(attrs, "module", e.Module)
	}
	if e.Line > 0 {
		attrs = append(attrs, "line", e.Line)
	}
	if e.stack != "" {
		attrs = append(attrs, "stack", e.stack)
	}
	if e.value != nil && c.Frontend.cfg.Observe != nil { // a sandbox shows whole requests anyway
		attrs = append(attrs, "panic", fmt.Sprint(e.value))
	}
	c.Frontend.logger().ErrorContext(outputs.OfRequest, "an endpoint failed", attrs...)
	c.Frontend.exceptions.add(route)
	c.Resp.Set(headerErrorID, id)
}

// routeCounters count by route. They are safe for concurrent use.
type routeCounters struct {
	mu     sync.Mutex
	counts map[string]uint64
}

func (r *routeCounters) add(route string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[string]uint64{}
	}
	isLabel := len(route) <= maxRouteBytes && utf8.ValidString(route)
	if !isLabel || r.counts[route] == 0 && len(r.counts) >= maxCountedRoutes {
		route = otherRoute
	}
	r.counts[route]++
}

// read returns a copy. It always has otherRoute, so that the series exists from the start.
func (r *routeCounters) read() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := map[string]uint64{otherRoute: 0}
	maps.Copy(counts, r.counts)
	return counts
}
