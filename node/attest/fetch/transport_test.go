package fetch

import (
	"net/http"
	"testing"

	"concordat/tests/fixture"
)

// Checks the choice, without any request.
func TestChooseTransport(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://127.0.0.1:1")
	for name, c := range map[string]struct {
		q             request
		proxy, strict bool
	}{
		"Intel's service":  {request{url: PCS + "/sgx/certification/v4/tcb"}, true, true},
		"AMD's service":    {request{url: defaultURLs[AMD] + "/vcek"}, true, true},
		"Azure's cache":    {request{url: defaultURLs[Azure] + "/SevSnpVM"}, true, true},
		"a cache":          {request{url: "https://localhost:8081/sgx/certification/v4/tcb"}, true, false},
		"who signs tokens": {request{url: "https://localhost:8081/certs", unsigned: true}, true, true},
		"the host's own (metadata)": {request{
			url: defaultURLs[THIM] + "/metadata/THIM/amd/certification", hostMetadata: true,
		}, false, false},
	} {
		tr, special := (&Fetcher{}).httpClient(c.q).Transport.(*http.Transport)
		if !special {
			tr = http.DefaultTransport.(*http.Transport)
		}
		if (tr.Proxy != nil) != c.proxy || (tr.TLSClientConfig == nil ||
			!tr.TLSClientConfig.InsecureSkipVerify) != c.strict {
			t.Errorf("%s: proxy %v, TLS %+v", name, tr.Proxy != nil, tr.TLSClientConfig)
		}
	}
}

// TestPCCSAddresses: in the forms of Intel's, EGo's and Azure's documents, and as a host alone.
func TestPCCSAddresses(t *testing.T) {
	for address, want := range map[string]string{
		"https://localhost:8081/sgx/certification/v4/":                 "https://localhost:8081",
		"https://localhost:8081/sgx/certification/v3":                  "https://localhost:8081",
		"https://api.trustedservices.intel.com/sgx/certification/v4/":  PCS,
		"https://api.trustedservices.intel.com":                        PCS,
		"https://host/caches/intel/":                                   "https://host/caches/intel",
		"https://host/caches/sgx/certification/v4/sgx/certification/x": "https://host/caches/sgx/certification/v4/sgx/certification/x",
	} {
		fixture.Equal(t, PCCSBaseURL(address), want, address)
	}
}
