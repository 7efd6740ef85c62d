package frontend

import "net/http"

// confirmNoEvents holds a first response without events until this node has caught up: one that has
// just started, lags or is cut off would show none where the service has some. It returns false if
// the request must run again. A page with events is true on any node, and goes out at once.
func (c *Context) confirmNoEvents() (done bool) {
	r := c.reader
	if r == nil || c.polls || c.confirmation.passedBarrier || c.Resp.Status != http.StatusOK ||
		len(r.page.Events) > 0 {
		return true
	}
	c.releaseRun()
	if !c.wait.requested {
		c.wait.timeout = cursorTimeout
	}
	at, err := c.passBarrier()
	if err != nil {
		c.respondWithError(err)
		return true
	}
	return at <= r.committed
}
