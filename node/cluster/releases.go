// releases.go finds out the release of nodes that declare no features, by the calls that they know.

package cluster

import (
	"context"
	"errors"
	"strings"
	"time"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/base/retry"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
)

// releaseInterval is the time between two looks for nodes of an unknown release.
const releaseInterval = 500 * time.Millisecond

// voteProbeTimeout is the longest that a vote waits for a node to tell its release.
const voteProbeTimeout = 5 * time.Second

// firstCalls has, newest first, a harmless call that each release was the first to serve.
var firstCalls = []struct {
	release string
	kind    peer.Kind
}{
	{features.Release4, peer.KindDialBack}, // without an address it dials nothing
	{features.Release3, peer.KindPing},
	{features.Release2, peer.KindFreeSpace},
}

// Releases returns what this node knows of nodes that declare no features.
func (c *Channels) Releases() *features.Releases { return &c.releases }

// LearnReleases asks until ctx ends. Backups ask too, because the node that an upgrade restarts
// last is the primary.
func (c *Cluster) LearnReleases(ctx context.Context) {
	c.releases.SetProbe(func(id string) bool {
		m, known := c.Members().ByID(id)
		ctx, cancel := context.WithTimeout(ctx, voteProbeTimeout)
		defer cancel()
		return known && c.learnRelease(ctx, m)
	})
	retry.Every(ctx, releaseInterval, func(ctx context.Context) {
		if c.cfg.Ledger() == nil {
			return
		}
		for _, m := range c.Members().Members {
			if c.releases.Support(&m.Row).Version == "" {
				c.learnRelease(ctx, &m)
			}
		}
	})
}

// learnRelease asks only a node that runs, since the dial of another would hold up the caller.
func (c *Cluster) learnRelease(ctx context.Context, m *membership.Member) (asked bool) {
	if c.cfg.Recovery.Unproven() || m.Row.Status == tables.NodeRetired || !c.IsRunning(m.ID) {
		return false
	}
	if release := c.askRelease(ctx, m); release != "" {
		c.releases.Learn(&m.Row, release)
	}
	return true
}

// askRelease returns "" if the node does not tell.
func (c *Cluster) askRelease(ctx context.Context, m *membership.Member) string {
	ctx, cancel := context.WithTimeout(ctx, joinerProbeTimeout)
	defer cancel()
	address := peer.Address{NodeID: m.ID, Address: m.Address}
	return findRelease(func(kind peer.Kind) error {
		_, err := c.manager.CallOnce(ctx, address, kind, nil)
		return err
	})
}

// isUnknownCall reports whether a node has answered that it knows no call of that kind.
func isUnknownCall(err error) bool {
	remote, ok := errors.AsType[*peer.RemoteError](err)
	return ok && strings.Contains(remote.Text, "are not served here") // all releases say so
}

func findRelease(call func(peer.Kind) error) string {
	for _, first := range firstCalls {
		err := call(first.kind)
		if err == nil {
			return first.release
		}
		if !isUnknownCall(err) {
			return ""
		}
	}
	return features.Release1
}
