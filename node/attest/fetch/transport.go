package fetch

import (
	"crypto/tls"
	"net/http"
	"net/url"
	"slices"

	"concordat/ledger/base/dial"
)

// httpClient returns the HTTP client for a server. It depends on the request alone.
func (f *Fetcher) httpClient(q request) *http.Client {
	c := http.Client{Timeout: requestTimeout, Transport: transports[q.chooseTransport()]}
	if f.HTTP != nil {
		c = *f.HTTP
	}
	if q.unsigned { // no redirections
		c.CheckRedirect = func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		}
	}
	return &c
}

// transportKind is a way to reach a server.
type transportKind int

const (
	// transportDefault: through the proxies of the environment, with a certificate that the machine
	// trusts.
	transportDefault transportKind = iota
	// transportAnyCert: with any certificate. Most caches have a self-made one, and Intel or AMD
	// signed their responses.
	transportAnyCert
	// transportNoProxy: without proxies. The host itself runs a machine's metadata service, which
	// refuses forwarded requests.
	transportNoProxy
)

// transports keep connections, so there is one for each kind.
var transports = map[transportKind]*http.Transport{
	transportDefault: dial.NewTransport(),
	transportAnyCert: newAnyCertTransport(http.ProxyFromEnvironment),
	transportNoProxy: newAnyCertTransport(nil),
}

func newAnyCertTransport(proxy func(*http.Request) (*url.URL, error)) *http.Transport {
	return &http.Transport{
		Proxy: proxy, ForceAttemptHTTP2: true, IdleConnTimeout: requestTimeout,
		DialContext:     dial.Context,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12},
	}
}

// chooseTransport chooses how to reach a server. For the vendors' own servers it also requires
// trusted certificates: they have some, and an attacker on the path could otherwise hold back their
// newest lists.
func (q request) chooseTransport() transportKind {
	at, err := url.Parse(q.url)
	switch {
	case q.hostMetadata:
		return transportNoProxy
	case err != nil || q.unsigned || slices.Contains(vendorHosts, at.Hostname()):
		return transportDefault
	}
	return transportAnyCert
}

// vendorHosts are the default hosts of Intel, AMD and Azure.
var vendorHosts = []string{
	"api.trustedservices.intel.com", "certificates.trustedservices.intel.com", "kdsintf.amd.com",
	"global.acccache.azure.net",
}
