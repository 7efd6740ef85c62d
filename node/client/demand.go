// demand.go verifies the evidence of each node before a request goes there (Options.Demand).

package client

import (
	"bufio"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"concordat/node/client/connection"
)

// Limits for requesting evidence.
const (
	evidenceTimeout  = 10 * time.Second
	maxEvidenceBytes = 1 << 20 // of the response with its headers, in bytes
	// maxEvidenceDials bounds the connections of one dial. Behind a balancer, each may reach a node
	// that is new.
	maxEvidenceDials = 8
)

const evidencePath = "/node/quotes/self"

// attestingDialer connects to nodes, and requests the evidence of each one before it sends anything
// else. Evidence is about a key, so it is requested once for each key. A node that is upgraded or
// recovered has a new key.
type attestingDialer struct {
	conf    *tls.Config
	connect func(ctx context.Context, network, address string) (net.Conn, error)
	verify  func(*Evidence) error
	// handshakeTimeout is 0 for none.
	handshakeTimeout time.Duration

	mu           sync.Mutex
	verifiedKeys map[[sha256.Size]byte]bool
}

// dial makes the transport's connections.
func (d *attestingDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	for range maxEvidenceDials {
		conn, err := d.dialTLS(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if d.isVerified(peerKey(conn)) {
			return conn, nil
		}
		if err := d.verifyPeer(ctx, conn, address); err != nil {
			_ = conn.Close() // the error of the evidence is the cause
			return nil, err
		}
		if !isHTTP2(conn) {
			return conn, nil
		}
		_ = conn.Close() // a session of HTTP/2 cannot pass to another transport
	}
	return nil, errors.New("each connection has reached another node: try again")
}

func (d *attestingDialer) dialTLS(ctx context.Context, network, address string) (*tls.Conn, error) {
	plain, err := d.connect(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if d.handshakeTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.handshakeTimeout)
		defer cancel()
	}
	return connection.Handshake(ctx, plain, d.conf, (&url.URL{Host: address}).Hostname())
}

func peerKey(conn *tls.Conn) []byte {
	return conn.ConnectionState().PeerCertificates[0].RawSubjectPublicKeyInfo
}

func isHTTP2(conn *tls.Conn) bool { return conn.ConnectionState().NegotiatedProtocol == "h2" }

func (d *attestingDialer) isVerified(key []byte) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.verifiedKeys[sha256.Sum256(key)]
}

// verifyPeer checks the evidence of a connection's other end, and remembers its key.
func (d *attestingDialer) verifyPeer(ctx context.Context, conn *tls.Conn,
	address string) (err error) {
	var e *Evidence
	if isHTTP2(conn) {
		e, err = fetchEvidenceOverHTTP2(ctx, conn, address)
	} else {
		e, err = fetchPeerEvidence(conn, address)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrEvidence, err)
	}
	e.Key, e.Address = peerKey(conn), address
	if err := d.verify(e); err != nil {
		return fmt.Errorf("%w: %w", ErrEvidenceRefused, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.verifiedKeys[sha256.Sum256(e.Key)] = true
	return nil
}

// fetchPeerEvidence gets the evidence over the connection that it is about. The connection can be
// used afterwards.
func fetchPeerEvidence(conn net.Conn, address string) (*Evidence, error) {
	if err := conn.SetDeadline(time.Now().Add(evidenceTimeout)); err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nhost: %s\r\n\r\n", evidencePath,
		address); err != nil {
		return nil, err
	}
	in := bufio.NewReader(io.LimitReader(conn, maxEvidenceBytes))
	resp, err := http.ReadResponse(in, nil)
	if err != nil {
		return nil, err
	}
	e, err := readEvidence(resp)
	if err != nil {
		return nil, err
	}
	if resp.Close || in.Buffered() > 0 {
		return nil, fmt.Errorf("GET %s: the node ended the connection after it", evidencePath)
	}
	return e, conn.SetDeadline(time.Time{})
}

// fetchEvidenceOverHTTP2 is fetchPeerEvidence for a connection that is of no use afterwards.
func fetchEvidenceOverHTTP2(ctx context.Context, conn *tls.Conn,
	address string) (*Evidence, error) {
	ctx, cancel := context.WithTimeout(withoutValues{ctx}, evidenceTimeout)
	defer cancel()
	unused := make(chan net.Conn, 1)
	unused <- conn
	close(unused)
	useOnce := func(context.Context, string, string) (net.Conn, error) {
		if conn, ok := <-unused; ok {
			return conn, nil
		}
		return nil, errors.New("the node has ended the connection")
	}
	transport := &http.Transport{
		DialContext: useOnce, DialTLSContext: useOnce, ForceAttemptHTTP2: true,
		MaxResponseHeaderBytes: maxEvidenceBytes,
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet,
		"https://"+address+evidencePath, nil)
	if err != nil {
		return nil, err
	}
	resp, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	return readEvidence(resp)
}

// withoutValues hides the traces of the request that a dial is for. They would take the request for
// evidence for that one, and count it as sent.
type withoutValues struct{ context.Context }

func (withoutValues) Value(any) any { return nil }

func readEvidence(resp *http.Response) (*Evidence, error) {
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxEvidenceBytes))
	var q quoteResponse
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("GET %s: status %d", evidencePath, resp.StatusCode)
	case json.Unmarshal(body, &q) != nil:
		return nil, fmt.Errorf("GET %s: the answer is not that of a node", evidencePath)
	}
	return q.toEvidence(nil), nil
}

// refusals has the errors of the nodes whose evidence one request has found unacceptable, by their
// addresses.
type refusals map[string]error

// note records why an attempt at an address has failed. err is nil if it has not.
func (r *refusals) note(url string, err error) {
	switch {
	case !errors.Is(err, ErrEvidenceRefused):
		delete(*r, url)
	case *r == nil:
		*r = refusals{url: err}
	default:
		(*r)[url] = err
	}
}

// explain adds a refusal to the error of the last attempt, since waiting will not mend that.
func (r refusals) explain(last error) error {
	for _, err := range r {
		if !errors.Is(last, ErrEvidenceRefused) {
			return fmt.Errorf("%w; another node: %w", last, err)
		}
	}
	return last
}
