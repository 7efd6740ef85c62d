// guard.go refuses requests by their heads, before anything is read or sent.

package proxy

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// maxHeadBytes bounds the target and the headers of a request.
const maxHeadBytes = 64 << 10

var methods = []string{
	http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch,
	http.MethodDelete,
}

// browserHeaders are set by browsers, and a page can neither forge nor remove them. Sec-Fetch-Mode
// and Referer are not among them, since the HTTP clients of Node.js and Go send those too.
var browserHeaders = []string{"Origin", "Sec-Fetch-Site", "Sec-Fetch-Dest"}

// checkRequest returns the refusal of a request, or nil.
func checkRequest(r *http.Request, c *Config) *response {
	// A Unix socket admits by its mode, and TLS by certificates.
	_, isTCP := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if isTCP && r.TLS == nil {
		if err := c.Users.Check(r); err != nil {
			return notRun(http.StatusForbidden, codeOtherUser, "The proxy refuses this caller, since %v.", err)
		}
	}
	switch {
	case mayComeFromPage(r):
		return notRun(http.StatusForbidden, codeWebPage,
			"A web page may have caused this request: call the proxy from a program, as localhost or 127.0.0.1, and without the headers %s.", strings.Join(browserHeaders, ", "))
	case !slices.Contains(methods, r.Method):
		refusal := notRun(http.StatusMethodNotAllowed, codeBadRequest,
			"The proxy passes only these methods on: %s.", strings.Join(methods, ", "))
		refusal.header.Set("Allow", strings.Join(methods, ", "))
		return refusal
	case countHeadBytes(r) > maxHeadBytes:
		return notRun(http.StatusRequestHeaderFieldsTooLarge, codeTooLarge,
			"Path and headers have more than %d bytes: move the data into the body.", maxHeadBytes)
	case r.ContentLength > int64(c.MaxBodyBytes):
		return bodyTooLarge(c.MaxBodyBytes)
	}
	if mistake := findMistake(r); mistake != "" {
		return notRun(http.StatusBadRequest, codeBadRequest, "%s", mistake)
	}
	return nil
}

func bodyTooLarge(limit int) *response {
	return notRun(http.StatusRequestEntityTooLarge, codeTooLarge,
		"The body has more than %d bytes: send less, or raise --max-body.", limit)
}

// mayComeFromPage reports whether a browser may have sent a request. A page can point a name of its
// own at loopback, and is then of the same origin, so the name counts too. Under TLS a browser
// refuses such a name, and it cannot open a Unix socket.
func mayComeFromPage(r *http.Request) bool {
	isSent := func(name string) bool { return r.Header[name] != nil }
	if slices.ContainsFunc(browserHeaders, isSent) {
		return true
	}
	_, isUnix := r.Context().Value(http.LocalAddrContextKey).(*net.UnixAddr)
	return r.TLS == nil && !isUnix && !namesLoopback(r.Host)
}

// namesLoopback reports whether HOST or HOST:PORT is loopback, without asking a name server.
func namesLoopback(address string) bool {
	host := (&url.URL{Host: address}).Hostname()
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}

func countHeadBytes(r *http.Request) int {
	n := len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			n += len(name) + len(value)
		}
	}
	return n
}

// findMistake says what keeps a request from being sent as its program means it; "" for nothing.
func findMistake(r *http.Request) string {
	keys, wait, read := r.Header[keyHeader], r.Header.Get(waitHeader), r.Header.Get(readHeader)
	switch {
	case !strings.HasPrefix(r.RequestURI, "/") || strings.Contains(r.RequestURI, "#"):
		return "Send the path alone, with a slash first and # escaped: this is no proxy for HTTP_PROXY."
	case !isWrite(r.Method) && r.ContentLength != 0:
		return "A read has no body: use the query, or POST."
	case r.Header["X-Idempotency-Key"] != nil:
		return "The service ignores X-Idempotency-Key: name the header Idempotency-Key."
	case isWrite(r.Method) && keys != nil && (len(keys) > 1 || keys[0] == ""):
		return "Send one Idempotency-Key that is not empty, or none."
	case !slices.Contains([]string{"", "committed", "committed+receipt", waitForProof}, wait):
		return "The proxy always waits for the commit: leave x-concordat-wait out, or send committed+proof for the proof of a read."
	case !slices.Contains([]string{"", "linearizable", readStale}, read):
		return "x-concordat-read is linearizable, which is the default, or stale."
	}
	for _, values := range r.Header {
		if slices.ContainsFunc(values, func(v string) bool { return strings.Contains(v, "\t") }) {
			return "A header has a tab: use a blank."
		}
	}
	return ""
}
