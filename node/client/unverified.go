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

// GetUnverifiedJSON reads a resource from whatever answers at an address. The result is fit only to
// tell people, marked as unverified, what a node says that has no trusted certificate yet, or none
// at all: the address may begin with http://. A closed service is shown the keys of WithReaders,
// whose handshake is of no use on another connection.
func GetUnverifiedJSON(ctx context.Context, url, path string, v any) error {
	connect := func(identities ...tls.Certificate) *http.Transport {
		return newTransport(&tls.Config{
			InsecureSkipVerify: true, MinVersion: tls.VersionTLS12, Certificates: identities,
		})
	}
	c := &Client{maxBodyBytes: maxUnverifiedBytes}
	c.useTransport(connect(), unverifiedTimeout)
	readers := &readerTransport{
		base: c.http.Transport, byCert: map[string]http.RoundTripper{},
		connect: func(id *tls.Certificate) (http.RoundTripper, error) { return connect(*id), nil },
	}
	defer c.transport.CloseIdleConnections()
	defer readers.CloseIdleConnections()
	c.http.Transport = noRedirects{readers}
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
