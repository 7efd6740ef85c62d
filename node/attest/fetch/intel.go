package fetch

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"concordat/node/attest/dcap"
)

// Intel's own service, and the address of a list that caches serve together with the others.
const (
	PCS        = "https://api.trustedservices.intel.com"
	pcsRootCRL = "https://certificates.trustedservices.intel.com/IntelSGXRootCA.der"
)

// intelTTL is how long collateral is used without a new request. Intel renews it long before it
// expires, which is after 30 days.
const intelTTL = 24 * time.Hour

// tcbChainHeaders has the names of the header with the signers of TCB info: the current one, and
// that of version 2 of the service, which some caches still use.
var tcbChainHeaders = []string{"TCB-Info-Issuer-Chain", "SGX-TCB-Info-Issuer-Chain"}

// apiPathSuffix matches the end of a cache's address in Intel's own configuration file
// (sgx_default_qcnl.conf).
var apiPathSuffix = regexp.MustCompile(`/sgx/certification/v[0-9]+$`)

// PCCSBaseURL returns the address of a service that has Intel's collateral. The input is pccs_url
// of Intel's configuration file, with or without its path.
func PCCSBaseURL(address string) string {
	return strings.TrimRight(apiPathSuffix.ReplaceAllString(strings.TrimRight(address, "/"), ""),
		"/")
}

// IntelCollateral gets collateral for a quote from Intel's service (PCS) or a cache of it (PCCS).
func (f *Fetcher) IntelCollateral(ctx context.Context, base string,
	need dcap.CollateralID) ([]byte, error) {
	base = PCCSBaseURL(base)
	kind := "sgx"
	if need.TEE == dcap.TDX {
		kind = "tdx"
	}
	set := &dcap.Collateral{}
	for _, part := range []struct {
		url         string
		headers     []string
		body, chain *[]byte
		validate    func([]byte) error
	}{
		{base + "/" + kind + "/certification/v4/tcb?fmspc=" + url.QueryEscape(need.FMSPC), tcbChainHeaders, &set.TCBInfo, &set.TCBInfoChain, nil},
		{base + "/" + kind + "/certification/v4/qe/identity", []string{"SGX-Enclave-Identity-Issuer-Chain"}, &set.QEIdentity, &set.QEIdentityChain, nil},
		{base + "/sgx/certification/v4/pckcrl?encoding=der&ca=" + url.QueryEscape(need.CA), []string{"SGX-PCK-CRL-Issuer-Chain"}, &set.PCKCRL, &set.PCKCRLChain, validateCRL},
		{rootCRLURL(base), nil, &set.RootCRL, nil, validateCRL},
	} {
		a, err := f.fetchCached(ctx, request{
			url: part.url, ttl: intelTTL, requiredHeader: part.headers, validate: part.validate,
		})
		if err != nil {
			return nil, fmt.Errorf("collateral for this platform: %w", err)
		}
		*part.body = a.Body
		if part.chain == nil {
			continue
		}
		chain, err := url.PathUnescape(a.Header) // not QueryUnescape: a plus sign is base64
		if err != nil {
			return nil, fmt.Errorf("collateral for this platform: GET %s: the header %s of the answer is malformed", request{url: part.url}.redactedURL(), strings.Join(part.headers, " or "))
		}
		*part.chain = []byte(chain)
	}
	return set.Marshal(need.TEE), nil
}

// rootCRLURL returns where a service has the CRL of Intel's root.
func rootCRLURL(base string) string {
	if base == PCS {
		return pcsRootCRL
	}
	return base + "/sgx/certification/v4/rootcacrl"
}

// ProbePCCS fetches from a service the one CRL that does not depend on the platform.
func (f *Fetcher) ProbePCCS(ctx context.Context, base string) error {
	_, err := f.fetchCached(ctx, request{url: rootCRLURL(PCCSBaseURL(base)), validate: validateCRL})
	return err
}

// validateCRL refuses a body that is not a list of revoked certificates. The root's list comes
// without a header that would tell it from a proxy's page.
func validateCRL(body []byte) error {
	_, err := dcap.ParseCRL(body)
	return err
}
