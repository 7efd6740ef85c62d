package client

import (
	"context"
	"crypto/tls"
	"errors"
	"iter"
	"net/http"
	"strings"
	"sync"

	"concordat/ledger/refusal"
)

// This file presents a key to a service that is closed to strangers, once it asks for one.

type readersKey struct{}

// WithReaders returns a context whose requests try these identities in turn when a closed service
// refuses them. The sequence is read anew after each refusal, and only as far as needed. So it can
// follow a key that changes, and end with one that asks for a passphrase.
func WithReaders(ctx context.Context, identities iter.Seq[*tls.Certificate]) context.Context {
	return context.WithValue(ctx, readersKey{}, identities)
}

// readerTransport has connections for each identity that it has tried.
type readerTransport struct {
	base    http.RoundTripper
	connect func(*tls.Certificate) (http.RoundTripper, error)

	mu       sync.Mutex // guards what follows
	byCert   map[string]http.RoundTripper
	admitted http.RoundTripper // the last that was; nil if none was needed
}

// IsRefusedAsStranger reports whether a closed service has accepted none of the client's keys.
func IsRefusedAsStranger(err error) bool {
	e, ok := errors.AsType[*ServiceError](err)
	return ok && e.Code == refusal.CodeServiceClosed
}

func isRefusedAsStranger(r *http.Response, err error) bool {
	return err == nil && r.StatusCode == http.StatusUnauthorized &&
		r.Header.Get("www-authenticate") == refusal.CodeServiceClosed
}

// RoundTrip presents a key only at the node's own routes, so an application cannot ask for a
// member's.
func (t *readerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	identities, _ := r.Context().Value(readersKey{}).(iter.Seq[*tls.Certificate])
	isOwn := strings.HasPrefix(r.URL.Path, "/node/") || strings.HasPrefix(r.URL.Path, "/gov/") ||
		r.Method == http.MethodGet && r.URL.Path == "/app/api"
	if identities == nil || !isOwn {
		return t.base.RoundTrip(r)
	}
	response, err := t.current().RoundTrip(r)
	if !isRefusedAsStranger(response, err) || r.Body != nil && r.GetBody == nil {
		return response, err
	}
	for identity := range identities {
		discardRefusal(response)
		response, err = t.retryAs(identity, r)
		if !isRefusedAsStranger(response, err) {
			break
		}
	}
	return response, err
}

func (t *readerTransport) current() http.RoundTripper {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.admitted == nil {
		return t.base
	}
	return t.admitted
}

func (t *readerTransport) retryAs(identity *tls.Certificate,
	r *http.Request) (*http.Response, error) {
	transport, err := t.ensureTransport(identity)
	again := r.Clone(r.Context())
	if err == nil && r.Body != nil {
		again.Body, err = r.GetBody()
	}
	if err != nil {
		return nil, err
	}
	response, err := transport.RoundTrip(again)
	if err == nil && !isRefusedAsStranger(response, nil) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.admitted = transport
	}
	return response, err
}

func (t *readerTransport) ensureTransport(identity *tls.Certificate) (http.RoundTripper, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	cert := string(identity.Certificate[0])
	if known := t.byCert[cert]; known != nil {
		return known, nil
	}
	transport, err := t.connect(identity)
	if err == nil {
		t.byCert[cert] = transport
	}
	return transport, err
}

// CloseIdleConnections is called by http.Client.
func (t *readerTransport) CloseIdleConnections() {
	t.mu.Lock()
	defer t.mu.Unlock()
	(&http.Client{Transport: t.base}).CloseIdleConnections()
	for _, transport := range t.byCert {
		(&http.Client{Transport: transport}).CloseIdleConnections()
	}
}

// addReaders lets a client present the identities of WithReaders.
func (s Settings) addReaders(c *Client, o Options) {
	c.http.Transport = &readerTransport{
		base: c.http.Transport, byCert: map[string]http.RoundTripper{},
		connect: s.transportMaker(o),
	}
}

// transportMaker returns a function that makes the transport for another identity. Its connections
// verify the service as the client's own do.
func (s Settings) transportMaker(o Options) func(*tls.Certificate) (http.RoundTripper, error) {
	return func(identity *tls.Certificate) (http.RoundTripper, error) {
		o.Identity = identity
		other, err := s.newClient(o)
		if err != nil {
			return nil, err
		}
		return other.http.Transport, nil
	}
}
