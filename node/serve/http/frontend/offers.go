package frontend

import (
	"net/http"
	"strings"

	"concordat/ledger/answer"
)

// This file spares a client from uploading a body only to learn what its endpoint lacks
// (docs/spec/http.md, What an endpoint offers).
const (
	// headerFallback with the value "receipt" accepts a receipt where there can be no proof.
	headerFallback = "x-concordat-fallback"
	// headerMethod makes an OPTIONS request a question about the endpoint of that method.
	headerMethod = "x-concordat-method"
)

// fallBackToReceipt lowers the demand of a client that accepts it. Only the node that the client
// talks to does so, since it adds the receipt. It changes the header too, for the primary.
func (c *Context) fallBackToReceipt() {
	if !c.wait.proof || c.forwarded || c.Endpoint.ProvenApp != nil ||
		c.Req.Get(headerFallback) != "receipt" {
		return
	}
	c.wait.proof = false
	for i, f := range c.Req.Fields {
		if f.Name == headerWait {
			c.Req.Fields[i].Value = strings.Replace(f.Value, answer.Wait, waitForReceipt, 1)
		}
	}
}

// asksAboutEndpoint reports whether the request is a question, which must never run a handler.
func (c *Context) asksAboutEndpoint() bool {
	return c.Req.Method == http.MethodOptions && c.Req.Get(headerMethod) != ""
}

// routedMethod returns the method by which the request finds its endpoint.
func (c *Context) routedMethod() string {
	if c.asksAboutEndpoint() {
		return c.Req.Get(headerMethod)
	}
	return c.Req.Method
}

// describeEndpoint answers such a question. It tells no more than a refusal would, and those also
// come before authentication.
func (c *Context) describeEndpoint() {
	c.Resp.Status = http.StatusNoContent
	if c.Endpoint.Idempotency == nil {
		c.Resp.Set(headerKeyEffect, "ignored")
	}
}
