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

// renewed verifies evidence of Intel's machines with newer collateral than that in the evidence.
type renewed struct {
	attest.Verifier
	renew func(dcap.Need) ([]byte, error)
}

// Verify implements attest.Verifier.
func (r renewed) Verify(e *attest.Evidence) (*attest.Claims, error) {
	need, err := dcap.Needs(e.Quote)
	if err != nil {
		return nil, err
	}
	now := *e
	if now.Endorsements, err = r.renew(need); err != nil {
		return nil, err
	}
	return r.Verifier.Verify(&now)
}

// errToday is an error about the server, which says nothing about the evidence.
var errToday = errors.New("--pccs: cannot fetch today's collateral")

// today asks a server once for each kind of platform, because the nodes of a service are mostly
// alike.
func today(ctx context.Context, f *fetch.Fetcher, from string) func(dcap.Need) ([]byte, error) {
	var mu sync.Mutex // connections are made in parallel
	known := map[dcap.Need][]byte{}
	return func(need dcap.Need) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		if b, ok := known[need]; ok {
			return b, nil
		}
		b, err := f.Intel(ctx, from, need)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errToday, err)
		}
		known[need] = b
		return b, nil
	}
}

// refused returns the error for a node that does not verify, unless the server was at fault.
func refused(err error) error {
	if errors.Is(err, errToday) || errors.Is(err, client.ErrNoLeader) {
		return cmdutil.NotReady(err)
	}
	return cmdutil.Refused(err)
}
