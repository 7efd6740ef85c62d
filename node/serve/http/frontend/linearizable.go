package frontend

import (
	"net/http"
	"time"

	"concordat/node/serve/http/server"
)

// Concordat's own request header: "x-concordat-read: linearizable" makes a read see every
// transaction that any client was told is committed before the read began, and nothing that is not
// committed itself, on any node. ";timeout=2s" bounds how long the read may wait. Clients without
// the header get CCF's reads, which run on the state that the node has.
//
// How it works: the node asks the primary how far the service has committed, and the primary asks a
// majority (Raft's ReadIndex). The node waits until it has applied that point, runs the endpoint on
// its newest state, and holds the response until that state is committed (confirm.go).
const (
	headerRead         = "x-concordat-read"
	readLinearizable   = "linearizable"
	defaultReadTimeout = 5 * time.Second
)

// linearizableRead is the consistency that a request asked for.
type linearizableRead struct {
	requested bool
	timeout   time.Duration
}

func parseReadHeader(req *server.Request) (linearizableRead, error) {
	text, ok := req.Lookup(headerRead)
	if !ok {
		return linearizableRead{}, nil
	}
	mode, timeout, ok := cutTimeout(text, defaultReadTimeout)
	if !ok || mode != readLinearizable {
		return linearizableRead{}, Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
			"Invalid value for %s: %q, expected %s, optionally followed by ;timeout=<duration up to %s>", headerRead, text, readLinearizable, maxWaitTimeout)
	}
	return linearizableRead{requested: true, timeout: timeout}, nil
}

// linearizableWriteError refuses the header at an endpoint that may write.
func (c *Context) linearizableWriteError() error {
	return Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
		"%s: %s is for endpoints that cannot write, and %s %s may write: leave the header out, or declare the endpoint readonly.",
		headerRead, readLinearizable, c.Endpoint.Verb, c.Endpoint.fullPath)
}

// headerReadOnly forbids a GET to write, so that its client may retry it.
const headerReadOnly = "x-concordat-readonly"

// checkMayWrite refuses the writes of a handler whose caller only wants to read.
func (c *Context) checkMayWrite() error {
	if c.headRequest != nil {
		return c.headWritesError()
	}
	if c.Req.Method != http.MethodGet || c.onlyProves || c.Req.Get(headerReadOnly) == "" {
		return nil
	}
	return Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
		"GET %s writes, and a read with "+headerReadOnly+" may not: give the endpoint another method, or send a plain GET.",
		c.Endpoint.fullPath)
}
