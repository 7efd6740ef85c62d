package frontend

import (
	"maps"
	"net/http"
	"slices"

	"concordat/node/serve/http/server"
)

// Style is how an application wants the responses on its paths, also those that the node makes
// without running a handler. Either function may be nil.
type Style struct {
	// Error renders an error. It gets a copy, whose Status and Header it may change. With a nil
	// body the error has the node's form.
	Error func(e *Error) (contentType string, body []byte)
	// Headers runs last for each response, on the node that the client talks to.
	Headers func(Headers)
}

// Headers are those of a request and of its finished response.
type Headers struct {
	req  *server.Request
	resp *server.Response
}

// Request returns a request header by its name in lower case.
func (h Headers) Request(name string) (value string, ok bool) { return h.req.Lookup(name) }

// Set sets a header of the response; the name is in lower case.
func (h Headers) Set(name, value string) { h.resp.Set(name, value) }

// Status returns the response's status.
func (h Headers) Status() int { return h.resp.Status }

// RendersErrors reports whether errors may have another form than the node's. A Style may be nil.
func (s *Style) RendersErrors() bool { return s != nil && s.Error != nil }

// renderError replaces the response to e, which has the node's form.
func (s *Style) renderError(e *Error, resp *server.Response) {
	if !s.RendersErrors() {
		return
	}
	own := *e
	own.Header, own.Details = slices.Clone(e.Header), slices.Clone(e.Details)
	mime, body := s.Error(&own)
	if body == nil {
		return
	}
	own.fillResponse(resp, nil)
	resp.Body = body
	if resp.Del(contentType); mime != "" {
		resp.Set(contentType, mime)
	}
}

// responseStyle returns the style of the request's response, nil for the node's own.
func (c *Context) responseStyle() *Style {
	if c.Endpoint != nil {
		return c.Endpoint.Style
	}
	if !c.knowsPathStyle {
		c.pathStyle, c.knowsPathStyle = c.Frontend.findStyle(c.Req), true
	}
	return c.pathStyle
}

// findStyle returns the style of a request that is answered without an endpoint: that of its path.
// Unknown paths belong to the first application that has a style.
func (f *Frontend) findStyle(req *server.Request) *Style {
	path, _ := splitTarget(req.Target)
	a, local := f.actorForPath(path)
	if a.Name != appActor {
		return nil
	}
	routes := a.routes
	c := &Context{Req: req, Frontend: f, Actor: a.Name, Path: path, Local: local}
	defer c.releaseTx()
	if (a.Open == nil || a.Open()) && c.Ledger() != nil {
		if dynamic, err := a.dynamicRoutes(c); err == nil && dynamic != nil {
			routes = dynamic.overAll(routes)
		}
	}
	style, verbs := routes.firstStyle(), map[string]bool{}
	if style == nil || routes.collectVerbs(local, verbs) != nil {
		return nil
	}
	for _, verb := range append([]string{req.Method}, slices.Sorted(maps.Keys(verbs))...) {
		if e, _, _ := routes.findEndpoint(verb, local); e != nil {
			return e.Style
		}
	}
	if a.offeredProtocol(c) != nil {
		return nil
	}
	return style
}

// overAll returns routes that look in r and all that is below it, and then in last.
func (r *Routes) overAll(last *Routes) *Routes {
	if r == nil {
		return last
	}
	return r.Over(r.fallback.overAll(last))
}

func (r *Routes) firstStyle() *Style {
	for ; r != nil; r = r.fallback {
		if r.style != nil {
			return r.style
		}
	}
	return nil
}

// addStyleHeaders calls Style.Headers once the response is finished.
func (c *Context) addStyleHeaders() {
	s := c.responseStyle()
	if s == nil || s.Headers == nil {
		return
	}
	finish := c.Resp.Later
	if finish == nil {
		s.Headers(Headers{c.Req, c.Resp})
		return
	}
	req := c.retainRequest()
	c.Resp.Later = func(resp *server.Response) {
		finish(resp)
		s.Headers(Headers{req, resp})
	}
}

// RefuseBody is for server.Config: it gives the refusal of a large body the form of its path.
func (f *Frontend) RefuseBody(req *server.Request, message string, resp *server.Response) {
	if body := f.ErrorBody(req, message); body != nil {
		resp.Body = body
		return
	}
	s := f.findStyle(req)
	s.renderError(Errorf(http.StatusRequestEntityTooLarge, CodeRequestBodyTooLarge, "%s", message),
		resp)
	if s != nil && s.Headers != nil {
		s.Headers(Headers{req, resp})
	}
}
