package join

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"concordat/governance/features"
	"concordat/ledger/base/escape"
	"concordat/node/nodeapi"
)

// errOldTarget is about the node that answered.
var errOldTarget = features.TooOldError{Subject: "a node of the service"}

// CheckReleases returns a features.TooOldError if a running node of a service is too old for this
// program. get decodes the response of one of its nodes. A node that is down never comes back, so
// its release does not count.
func CheckReleases(ctx context.Context,
	get func(ctx context.Context, path string, into any) error) error {
	var told struct {
		Version string `json:"ccf_version"`
	}
	if err := get(ctx, "/node/version", &told); err != nil {
		return err
	}
	if _, version, _ := strings.Cut(told.Version, "-concordat-"); features.IsTooOld(version) {
		return errOldTarget
	}
	var upgrade nodeapi.Upgrade
	err := get(ctx, nodeapi.UpgradePath, &upgrade)
	old := slices.DeleteFunc(upgrade.Nodes,
		func(n nodeapi.SeatProgram) bool { return !features.IsTooOld(n.Version) })
	if err != nil || len(old) == 0 {
		return err
	}
	var lag nodeapi.Lag
	if err := get(ctx, nodeapi.LagPath, &lag); err != nil {
		return err
	}
	for _, n := range old {
		if progress := lag.Of(n.ID); progress.IsAlive() {
			return features.TooOldError{Subject: "node " + escape.Line(escape.Prefix(n.ID, 8))}
		}
	}
	return nil
}

// getIfServed decodes a resource of the target. It fails only if no response comes: a node that is
// not ready, or an interface that serves only joins, tells nothing.
func (c *joinClient) getIfServed(ctx context.Context, path string, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+c.target+path, nil)
	if err != nil {
		return err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxGroup))
	if err == nil && resp.StatusCode == http.StatusOK {
		_ = json.Unmarshal(body, into) // the request to join then finds out that this is no node
	}
	return err
}
