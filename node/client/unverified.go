package client

import (
	"context"
	"crypto/tls"
	"net/http"
	"strings"
	"time"
)

// Bounds of a response that anybody may have written. Its time is a total, so that a stranger
// cannot hold a command with a trickle.
const (
	maxUnverifiedBytes = 1 << 20
	unverifiedTimeout  = 30 * time.Second
)

// GetUnverifiedJSON reads a resource from whatever answers at an address, and shows it no
// credentials. The result is fit only to tell people, marked as unverified, what a node says that
// has no trusted certificate yet, or none at all: the address may begin with http://.
func GetUnverifiedJSON(ctx context.Context, url, path string, v any) error {
	unverified := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	c := &Client{maxBodyBytes: maxUnverifiedBytes}
	c.useTransport(newTransport(unverified), unverifiedTimeout)
	defer c.transport.CloseIdleConnections()
	c.http.Transport = noRedirects{c.http.Transport}
	c.addURL(strings.TrimRight(url, "/"))
	return c.GetJSON(ctx, path, v)
}

// noRedirects keeps a stranger from sending the client to another address.
type noRedirects struct{ http.RoundTripper }

func (t noRedirects) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(r)
	if err == nil {
		response.Header.Del("Location")
	}
	return response, err
}
