package server

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// CORS says which pages of other origins may read the responses of an interface, in a browser.
type CORS struct {
	// as browsers send them; a single "*" is any page, without the user's certificate
	Origins []string
	MaxAge  time.Duration // how long a browser need not ask again
}

const (
	anyOrigin           = "*"
	headerAllowOrigin   = "access-control-allow-origin"
	headerRequestMethod = "access-control-request-method"
	maxHeaderListBytes  = 4 << 10 // bytes of the header names that a page wants to send
)

// allowedOrigin returns the origin that may read the response to a request. It is "" when there is
// none, and for a preflight request: the application answers that, or
// Preflight.
func (p *CORS) allowedOrigin(method, origin, preflightMethod string) string {
	if method == http.MethodOptions && preflightMethod != "" || !p.allowsOrigin(origin) {
		return ""
	}
	return origin
}

func (p *CORS) allowsAnyOrigin() bool { return len(p.Origins) == 1 && p.Origins[0] == anyOrigin }

func (p *CORS) allowsOrigin(origin string) bool {
	return origin != "" && (p.allowsAnyOrigin() || slices.Contains(p.Origins, origin))
}

// addHeaders lets a page read a response, errors of the server included. CORS headers of the
// application stay unchanged.
func (p *CORS) addHeaders(origin string, resp *Response) {
	if resp.Get(headerAllowOrigin) != "" {
		return
	}
	if !p.allowsAnyOrigin() {
		addVary(resp, "origin")
	}
	if origin == "" {
		return
	}
	if names := exposedHeaders(resp.Fields); names != "" {
		resp.Set("access-control-expose-headers", names)
	}
	p.setAllowOrigin(origin, resp)
}

func (p *CORS) setAllowOrigin(origin string, resp *Response) {
	if p.allowsAnyOrigin() {
		resp.Set(headerAllowOrigin, anyOrigin)
		return
	}
	resp.Set(headerAllowOrigin, origin)
	resp.Set("access-control-allow-credentials", "true")
}

// addVary tells caches which request headers a response depends on.
func addVary(resp *Response, names string) {
	if others := resp.Get("vary"); others != "" {
		names = others + ", " + names
	}
	resp.Set("vary", names)
}

// exposedHeaders lists the headers that a page sees only when the server names them, such as the
// transaction id.
func exposedHeaders(fields []Field) string {
	var names []string
	for _, f := range fields {
		switch f.Name {
		// visible anyway, or of no use to a page
		case "cache-control", "content-language", "content-type", "expires",
			"last-modified", "pragma", "vary":
		default:
			names = append(names, f.Name)
		}
	}
	return strings.Join(names, ", ")
}

// Preflight answers a browser that asks whether a page may send a request, if no endpoint did. It
// leaves all other requests unchanged.
func (i *Interface) Preflight(req *Request, resp *Response) {
	p := i.CORS
	if p == nil || req.Method != http.MethodOptions {
		return
	}
	method, origin := req.Get(headerRequestMethod), req.Get("origin")
	if !slices.Contains(httpMethods[:], method) || !p.allowsOrigin(origin) {
		return
	}
	resp.Reset()
	resp.Status = http.StatusNoContent
	p.setAllowOrigin(origin, resp)
	resp.Set("access-control-allow-methods", method)
	if names := req.Get("access-control-request-headers"); isTokenList(names) {
		resp.Set("access-control-allow-headers", names)
	}
	resp.Set("access-control-max-age", strconv.Itoa(int(p.MaxAge/time.Second)))
	resp.Set("vary", "origin, access-control-request-method, access-control-request-headers")
}

// isTokenList reports whether the text is a list of header names.
func isTokenList(list string) bool {
	for i := range len(list) {
		if c := list[i]; charClass[c]&classToken == 0 && c != ',' && c != ' ' {
			return false
		}
	}
	return list != "" && len(list) <= maxHeaderListBytes
}
