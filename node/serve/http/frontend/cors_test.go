package frontend

import (
	"strings"
	"testing"
	"time"

	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// corsSender returns a function that sends requests as a browser does for a page. header has what
// the browser sends beside the origin.
func corsSender(t *testing.T, origins ...string) func(method, target, origin string,
	header ...string) string {
	w := newWorld(t, func(cfg *Config) {
		cfg.addToApp(
			Endpoint{Verb: "GET", Path: "/own", Handler: func(c *Context) error {
				c.Resp.Set("access-control-allow-origin", "https://own.example")
				return c.Raw(200, "", nil)
			}})
	})
	w.call("POST", "/app/put", "value")
	iface := &server.Interface{CORS: &server.CORS{Origins: origins, MaxAge: time.Minute}}
	iface.Limits.Body = server.Limit{Bytes: 8, Text: "8B"}
	ask := serve(t, iface, w.front.Handle)
	return func(method, target, origin string, header ...string) string {
		t.Helper()
		raw := method + " " + target + " HTTP/1.1\r\nconnection: close\r\n"
		if origin != "" {
			raw += "Origin: " + origin + "\r\n"
		}
		got := ask(raw + strings.Join(append(header, "", ""), "\r\n"))
		head, _, _ := strings.Cut(strings.TrimPrefix(got, "HTTP/1.1 "), "\r\n\r\n")
		return head
	}
}

const (
	shop       = "https://shop.example"
	asksPut    = "access-control-request-method: PUT"
	asksNames  = "access-control-request-headers: authorization,content-type"
	everything = "access-control-allow-credentials: true\r\naccess-control-allow-origin: " + shop
	mayPut     = "204 No Content\r\naccess-control-allow-credentials: true\r\naccess-control-allow-headers: authorization,content-type\r\n" +
		"access-control-allow-methods: PUT\r\naccess-control-allow-origin: " + shop +
		"\r\naccess-control-max-age: 60\r\n" +
		"vary: origin, access-control-request-method, access-control-request-headers"
)

// A browser lets a page that the operator named read all responses, and lets no other page read
// any.
func TestCORSAllowedOrigins(t *testing.T) {
	ask := corsSender(t, "https://first.example", shop)
	for _, tt := range []struct{ what, got, want string }{
		{"an answer", ask("GET", "/app/get", shop),
			"200 OK\r\n" + everything +
				"\r\naccess-control-expose-headers: x-ms-ccf-transaction-id\r\n" +
				"content-length: 5\r\ncontent-type: text/plain\r\nvary: origin\r\nx-ms-ccf-transaction-id: 2.1"},
		{"one without a page", ask("GET", "/node/null", ""), "204 No Content\r\nvary: origin"},
		{"one for another page", ask("GET", "/node/null", "https://evil.example"), "204 No Content\r\nvary: origin"},
		{"what a page may send", ask("OPTIONS", "/node/state", shop, asksPut, asksNames), mayPut},
		{"the same for a path that is not there", ask("OPTIONS", "/app/nope", shop, asksPut, asksNames), mayPut},
		{"the same for another page", ask("OPTIONS", "/node/state", "https://evil.example", asksPut, asksNames), "204 No Content\r\nallow: OPTIONS, GET\r\nvary: origin"},
		{"a method that there is not", ask("OPTIONS", "/node/null", shop, "access-control-request-method: a, b"), "204 No Content\r\nallow: OPTIONS, GET\r\nvary: origin"},
		{"names that are none", ask("OPTIONS", "/node/null", shop, asksPut,
			"access-control-request-headers: a:b"),
			strings.Replace(mayPut, "access-control-allow-headers: authorization,content-type\r\n",
				"", 1)},
		{"OPTIONS that asks nothing", ask("OPTIONS", "/node/null", shop), "204 No Content\r\n" + everything + "\r\naccess-control-expose-headers: allow\r\nallow: OPTIONS, GET\r\nvary: origin"},
		{"an application that answers itself", ask("OPTIONS", "/opt", shop, asksPut),
			"200 OK\r\ncontent-length: 8\r\ncontent-type: text/plain\r\nvary: origin\r\nx-ms-ccf-transaction-id: 2.1"},
		{"an application with headers of its own", ask("GET", "/own", shop), "200 OK\r\naccess-control-allow-origin: https://own.example\r\ncontent-length: 0\r\nx-ms-ccf-transaction-id: 2.1"},
	} {
		fixture.Equal(t, tt.got, tt.want, tt.what)
	}
	for status, got := range map[string]string{
		"401 ": ask("GET", "/app/auth", shop), "404 ": ask("GET", "/app/nope", shop),
		"405 ": ask("GET", "/app/put", shop), "500 ": ask("POST", "/app/badresponse", shop),
		"413 ": ask("POST", "/app/put", shop, "content-length: 9"),
	} {
		if !strings.HasPrefix(got, status) || !strings.Contains(got, everything) {
			t.Errorf("want %s for a page to read: %q", status, got)
		}
	}
}

// With "*" any page may ask, but without the user's certificate.
func TestCORSAnyOrigin(t *testing.T) {
	ask := corsSender(t, "*")
	fixture.Equal(t, ask("GET", "/node/null", shop),
		"204 No Content\r\naccess-control-allow-origin: *")
	got := ask("OPTIONS", "/node/null", shop, asksPut)
	if !strings.Contains(got, "access-control-allow-origin: *\r\n") ||
		strings.Contains(got, "credentials") {
		t.Errorf("%q", got)
	}
}
