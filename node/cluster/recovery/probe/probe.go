// Package probe asks a node whose certificate cannot be known yet, because its service may be new.
// Nodes with command.type Auto, and those that recover without members, find each other this way.
//
// It accepts any certificate, so a response proves nothing until the caller has verified its chain.
// It demands TLS 1.3, follows no redirect, uses no proxy and sends no credentials.
package probe

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"concordat/ledger/base/dial"
	"concordat/ledger/base/silence"
)

// maxBody bounds a response, in bytes. The largest has the members' data about the service.
const maxBody = 1 << 20

// ErrNotServed means that a node answered with another status than 200.
var ErrNotServed = errors.New("the node does not serve this path")

// Response is what a node answered.
type Response struct {
	Body []byte
	// Chain has the certificates of the connection that Body came over. It is nil without TLS.
	Chain []*x509.Certificate
}

// maxDuration keeps a stranger who sends slowly from holding up a poll of all nodes. Callers end a
// probe much sooner, by a timer of package silence, which learns of each step of the request.
const maxDuration = 15 * time.Second

// dialBriefly lets a slow lookup count as silence, so that one name holds up no poll of all nodes.
// The next poll has its answer.
func dialBriefly(ctx context.Context, network, address string) (net.Conn, error) {
	return dial.Context(silence.Mute(ctx), network, address)
}

func newClient() *http.Client {
	return &http.Client{
		Timeout: maxDuration,
		Transport: &silence.Transport{Timeout: maxDuration, Base: &http.Transport{
			DisableKeepAlives: true, ForceAttemptHTTP2: true, DialContext: dialBriefly,
			// in older versions the server chooses the kind of digest that is signed
			TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true},
		}},
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}
}

// Get fetches a path over TLS.
func Get(ctx context.Context, address, path string) (Response, error) {
	return fetch(ctx, "https://"+address+path)
}

// GetOrNotice is Get for a node that may have no certificate yet. Such a node serves only notices,
// without TLS.
func GetOrNotice(ctx context.Context, address, path, noticePath string) (Response, error) {
	r, err := Get(ctx, address, path)
	if err == nil || errors.Is(err, ErrNotServed) {
		return r, err
	}
	return fetch(ctx, "http://"+address+noticePath)
}

func fetch(ctx context.Context, url string) (Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return Response{}, err
	}
	client := newClient()
	defer client.CloseIdleConnections() // this also ends a dial that has outlived ctx
	resp, err := client.Do(req)
	if err != nil {
		return Response{}, err
	}
	defer func() { _ = resp.Body.Close() }() // only read
	if resp.StatusCode != http.StatusOK {
		return Response{}, fmt.Errorf("%s answers %d: %w", url, resp.StatusCode, ErrNotServed)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody+1))
	switch {
	case err != nil:
		return Response{}, err
	case len(body) > maxBody:
		return Response{}, fmt.Errorf("the response of %s is over %d bytes", url, maxBody)
	case resp.TLS == nil:
		return Response{Body: body}, nil
	}
	return Response{Body: body, Chain: resp.TLS.PeerCertificates}, nil
}
