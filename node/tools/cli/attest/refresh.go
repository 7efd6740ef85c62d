package attest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/attest/dcap"
	"concordat/node/attest/fetch"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
)

// errCollateralFetch is an error about the server, which says nothing about the evidence.
var errCollateralFetch = errors.New("--pccs: cannot fetch today's collateral")

// collateralLifetime is how long fetched collateral is used. A proxy runs for longer than that is
// valid.
const collateralLifetime = time.Hour

// newCollateralFetcher returns a function that fetches Intel's collateral once for each kind of
// platform and caches it, because the nodes of a service are mostly alike.
func newCollateralFetcher(ctx context.Context, f *fetch.Fetcher,
	from string) func(dcap.CollateralID) ([]byte, error) {
	var mu sync.Mutex // connections are made in parallel
	var cache map[dcap.CollateralID][]byte
	var emptiedAt time.Time
	return func(need dcap.CollateralID) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		if now := f.Now(); now.Sub(emptiedAt) >= collateralLifetime {
			cache, emptiedAt = map[dcap.CollateralID][]byte{}, now
		}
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

// usePCCS makes the policy fetch collateral from the address of --pccs, unless that is "".
func usePCCS(ctx context.Context, p *cmdutil.EvidenceFlags, address string) {
	if address != "" {
		fetcher := &fetch.Fetcher{Now: time.Now, MaxAttempts: fetchAttempts}
		p.FetchCollateral = newCollateralFetcher(ctx, fetcher, address)
	}
}

func addPCCSFlag(c *cobra.Command, address *string) {
	c.Flags().StringVar(address, "pccs", "",
		"check Intel's machines with today's collateral from this address, e.g. "+fetch.PCS+";\nthe collateral that nodes show is from their start, and expires after 30 days")
}

// withVerifyExitCode marks an error of verification as refused, or as not ready if the collateral
// server failed or there is no primary.
func withVerifyExitCode(err error) error {
	if errors.Is(err, errCollateralFetch) || errors.Is(err, client.ErrNoLeader) {
		return cmdutil.NotReady(err)
	}
	return cmdutil.Refused(err)
}
