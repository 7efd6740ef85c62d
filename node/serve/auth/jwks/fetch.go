package jwks

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"concordat/governance/jwtkeys"
	"concordat/ledger/base/dial"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
)

// Limits of the work and memory that an issuer can cost this node.
const (
	// MaxBody bounds an OpenID document and a key set, in bytes.
	MaxBody = 1 << 20
	// maxHeader bounds the head of a response, in bytes.
	maxHeader = 64 << 10
	// DefaultTimeout bounds both requests to an issuer together.
	DefaultTimeout = 10 * time.Second
)

// Issuer is a token issuer, and the CA certificates that vouch for it.
type Issuer struct {
	URL    string
	Bundle string // name of the bundle of CA certificates
	PEM    string // the bundle
}

// Fetcher fetches the key sets of issuers over HTTPS.
type Fetcher struct {
	// Timeout bounds both requests to an issuer together: 0 is DefaultTimeout.
	Timeout time.Duration
	// Now is the clock by which certificates are valid; nil is the system's.
	Now func() time.Time
}

// Fetch returns the key set that an issuer publishes. Keys in it that name no issuer
// are bound to the one that the issuer's document names.
func (f Fetcher) Fetch(ctx context.Context, i Issuer) ([]byte, error) {
	timeout := f.Timeout
	if timeout == 0 {
		timeout = DefaultTimeout
	}
	errTimeout := fmt.Errorf("the issuer took longer than %s to answer", timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	client, err := f.newHTTPClient(i)
	if err != nil {
		return nil, err
	}
	jwks, err := fetchKeySet(ctx, client, i)
	if _, isUntrusted := errors.AsType[x509.UnknownAuthorityError](err); isUntrusted {
		if _, damage := keys.ParseCertsPEM([]byte(i.PEM)); damage != nil {
			err = fmt.Errorf("%w; a part of the CA bundle cannot be read: %w", err, damage)
		}
	}
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return nil, cause // the error of a broken connection says nothing
	}
	return jwks, err
}

func fetchKeySet(ctx context.Context, client *http.Client, i Issuer) ([]byte, error) {
	at, err := documentURL(i.URL)
	if err != nil {
		return nil, err
	}
	body, err := fetchBody(ctx, client, at, i.Bundle)
	if err != nil {
		return nil, err
	}
	d, err := parseDocument(body)
	if err != nil {
		return nil, fmt.Errorf("the document at %s %w", redactURL(at), err)
	}
	if d.Issuer != "" && !sameIssuer(i.URL, d.Issuer) {
		return nil, fmt.Errorf("the document at %s is that of another issuer, %q: name that one with set_jwt_issuer if you trust it", redactURL(at), truncateForLog(d.Issuer))
	}
	jwks, err := fetchBody(ctx, client, d.JWKS, i.Bundle)
	if err != nil || d.Issuer == "" {
		return jwks, err
	}
	if jwks, err = jwtkeys.WithIssuer(jwks, d.Issuer); err != nil {
		return nil, fmt.Errorf("the key set at %s %w", redactURL(d.JWKS), err)
	}
	return jwks, nil
}

// newHTTPClient trusts the bundle alone. It uses each connection once: refreshes are rare.
func (f Fetcher) newHTTPClient(i Issuer) (*http.Client, error) {
	roots := x509.NewCertPool()
	hasRoot := false
	for _, one := range keys.SplitCertsPEM([]byte(i.PEM)) {
		hasRoot = roots.AppendCertsFromPEM(one) || hasRoot // Fetch names an unreadable one
	}
	if !hasRoot {
		return nil, fmt.Errorf("the CA bundle %q holds no certificate: set it with set_ca_cert_bundle", i.Bundle)
	}
	return &http.Client{
		Transport: &http.Transport{
			Proxy:       nil, // none, even if the environment names one
			DialContext: dial.Context,
			TLSClientConfig: &tls.Config{
				RootCAs: roots, MinVersion: tls.VersionTLS12, Time: f.Now,
			},
			DisableKeepAlives:      true,
			DisableCompression:     true,
			MaxResponseHeaderBytes: maxHeader,
		},
		// A redirection would let the answering server choose where the keys come from.
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}, nil
}

// fetchBody returns the body of a 200.
func fetchBody(ctx context.Context, client *http.Client, at *url.URL,
	bundle string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return nil, fmt.Errorf("asking %s: %w", redactURL(at), err)
	}
	req.Header.Set("Accept", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return nil, describeRequestError(at, bundle, err)
	}
	defer func() { _ = resp.Body.Close() }() // the rest of the body is not needed
	switch {
	case resp.StatusCode >= 300 && resp.StatusCode < 400:
		return nil, fmt.Errorf("%s answered %d, and redirections are not followed: the document or the issuer must name the final place", redactURL(at), resp.StatusCode)
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s answered %d instead of 200", redactURL(at), resp.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, MaxBody+1))
	if err != nil {
		return nil, fmt.Errorf("reading the answer of %s: %w", redactURL(at), err)
	}
	if len(body) > MaxBody {
		return nil, fmt.Errorf("the answer of %s is over the limit of %d bytes", redactURL(at),
			MaxBody)
	}
	if body, err = textfile.Decode(body); err != nil { // a served file may have a byte-order mark
		return nil, fmt.Errorf("the answer of %s: %w", redactURL(at), err)
	}
	return body, nil
}

// describeRequestError returns the reason why there is no response.
func describeRequestError(at *url.URL, bundle string, err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err // the rest repeats the URL, with its query
	}
	var unnamed x509.HostnameError
	if errors.As(err, &unnamed) {
		return fmt.Errorf("the certificate of %s does not name that host: the issuer needs one that does, whatever the CA bundle %q holds (%w)", at.Host, bundle, unnamed)
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("the certificate of %s is not valid under the CA bundle %q: %w (set_ca_cert_bundle changes the bundle)", at.Host, bundle, untrusted.Err)
	}
	return fmt.Errorf("asking %s: %w", redactURL(at), err)
}
