package frontend

import (
	"strings"

	"concordat/node/serve/http/server"
)

// Protocol is an API of other people that an actor serves below a prefix, with its own form of
// errors and receipts. All other endpoints of the actor win over it.
type Protocol struct {
	Prefix    string // without the actor's: "/v2"
	Endpoints []Endpoint
	// Offered reports whether the protocol is served, as the transaction of c sees it. While it is
	// not, the actor answers as if it had none.
	Offered func(c *Context) bool
	// Error renders the body of an error.
	Error func(message string) []byte
	// Waits reports whether a response is held as its endpoint's After says. It asks the response,
	// since a node that forwarded the request has nothing else.
	Waits func(resp *server.Response) bool
	// Enclose puts a JSON receipt into a response.
	Enclose func(resp *server.Response, receipt []byte)

	routes *Routes
}

// withCompiledRoutes returns a copy with routes.
func (p *Protocol) withCompiledRoutes(actorName string) (*Protocol, error) {
	own := *p
	own.routes = newRoutes(actorName, p.Endpoints, false)
	for i := range own.routes.all {
		own.routes.all[i].protocol = &own
	}
	return &own, own.routes.firstError()
}

// coversPath reports whether a path is at or below the prefix. A nil Protocol covers nothing.
func (p *Protocol) coversPath(path string) bool {
	if p == nil {
		return false
	}
	rest, ok := strings.CutPrefix(path, p.Prefix)
	return ok && (rest == "" || rest[0] == '/')
}

// offeredProtocol returns the actor's protocol if it is served at the request's path, otherwise
// nil.
func (a *compiledActor) offeredProtocol(c *Context) *Protocol {
	if !a.Protocol.coversPath(c.Local) || a.Open != nil && !a.Open() || c.Tx() == nil ||
		!a.Protocol.Offered(c) {
		return nil
	}
	return a.Protocol
}

// errorProtocol returns the protocol whose form an error must have, nil for the node's own.
func (c *Context) errorProtocol() *Protocol {
	if c.Endpoint != nil {
		return c.Endpoint.protocol
	}
	return c.Frontend.findProtocol(c.Req)
}

// findProtocol returns the protocol of a request that is refused without an endpoint. Paths that
// the actor has itself are not the protocol's.
func (f *Frontend) findProtocol(req *server.Request) *Protocol {
	path, _ := splitTarget(req.Target)
	a, local := f.actorForPath(path)
	if !a.Protocol.coversPath(local) {
		return nil
	}
	c := &Context{Req: req, Frontend: f, Actor: a.Name, Path: path, Local: local}
	defer c.releaseTx()
	if a.offeredProtocol(c) == nil {
		return nil
	}
	dynamic, err := a.dynamicRoutes(c)
	if err != nil {
		return nil
	}
	if own, err := a.allowedVerbs(dynamic, local); err != nil || len(own) > 0 {
		return nil
	}
	return a.Protocol
}

// ErrorBody renders the refusal of a request to a protocol; nil for other requests.
func (f *Frontend) ErrorBody(req *server.Request, message string) []byte {
	if p := f.findProtocol(req); p != nil {
		return p.Error(message)
	}
	return nil
}

// messageWithDetails returns the message of an error and those of its details, as one text.
func (e *Error) messageWithDetails() string {
	text := e.Message
	for _, d := range e.Details {
		if d, ok := d.(Detail); ok {
			text += " " + d.AuthPolicy + ": " + strings.TrimSuffix(d.Message, ".") + "."
		}
	}
	return text
}
