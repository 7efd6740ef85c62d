package attest

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/node/attest/fetch"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
)

// refreshingVerifier verifies evidence of Intel's machines with newer collateral than that in the
// evidence.
type refreshingVerifier struct {
	attest.Verifier
	fetchCollateral func(dcap.CollateralID) ([]byte, error)
}

// Verify implements attest.Verifier.
func (r refreshingVerifier) Verify(e *attest.Evidence) (*attest.Claims, error) {
	need, err := dcap.RequiredCollateral(e.Quote)
	if err != nil {
		return nil, err
	}
	refreshed := *e
	if refreshed.Endorsements, err = r.fetchCollateral(need); err != nil {
		return nil, err
	}
	return r.Verifier.Verify(&refreshed)
}

// errCollateralFetch is an error about the server, which says nothing about the evidence.
var errCollateralFetch = errors.New("--pccs: cannot fetch today's collateral")

// newCollateralFetcher returns a function that fetches Intel's collateral once for each kind of
// platform and caches it, because the nodes of a service are mostly alike.
func newCollateralFetcher(ctx context.Context, f *fetch.Fetcher,
	from string) func(dcap.CollateralID) ([]byte, error) {
	var mu sync.Mutex // connections are made in parallel
	cache := map[dcap.CollateralID][]byte{}
	return func(need dcap.CollateralID) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		if b, ok := cache[need]; ok {
			return b, nil
		}
		b, err := f.IntelCollateral(ctx, from, need)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errCollateralFetch, err)
		}
		cache[need] = b
		return b, nil
	}
}

// withVerifyExitCode marks an error of verification as refused, or as not ready if the collateral
// server failed or there is no primary.
func withVerifyExitCode(err error) error {
	if errors.Is(err, errCollateralFetch) || errors.Is(err, client.ErrNoLeader) {
		return cmdutil.NotReady(err)
	}
	return cmdutil.Refused(err)
}
