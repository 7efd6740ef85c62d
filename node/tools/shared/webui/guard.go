package webui

import (
	"errors"
	"net"
	"net/http"
)

// contentSecurityPolicy lets a page load nothing from elsewhere, and run no text as a script.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; " +
	"connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

var securityHeaders = map[string]string{
	"Content-Security-Policy":      contentSecurityPolicy,
	"X-Content-Type-Options":       "nosniff",
	"Referrer-Policy":              "no-referrer",
	"Cache-Control":                "no-store",
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
}

// Guard refuses requests that a foreign page can cause. A name that an attacker points to this
// machine gives itself away in Host; a page of another origin by what browsers say about it.
func Guard(next http.Handler) http.Handler {
	origin := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range securityHeaders {
			w.Header().Set(name, value)
		}
		if !isLocalHost(r.Host) {
			writeError(w, http.StatusMisdirectedRequest,
				errors.New("these pages are served as 127.0.0.1 or localhost only"))
			return
		}
		if err := origin.Check(r); err != nil {
			writeError(w, http.StatusForbidden, errors.New("another page may not ask for this"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// isLocalHost reports whether a Host names this machine. Any port will do, for those who reach the
// pages through `ssh -L`.
func isLocalHost(host string) bool {
	name, _, err := net.SplitHostPort(host)
	if err != nil {
		name = host
	}
	switch name {
	case "127.0.0.1", "localhost", "::1", "[::1]":
		return true
	}
	return false
}
