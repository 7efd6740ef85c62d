// defaults.go adds the safe defaults to the vote for an upgrade from an earlier release.

package upgrade

import (
	"context"
	"errors"
	"slices"

	"concordat/governance/features"
	"concordat/node/client"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/roster"
)

// lastFlawedRelease is the newest one for which the changelog has a security notice.
const lastFlawedRelease = "0.5.0"

// protections are the rules of a service that a new one has by default.
type protections struct {
	isClosed, isPostQuantum, hasVerifiableShares bool
	members                                      []client.MemberInfo
}

func (s *State) fetchProtections(ctx context.Context, c *client.Client) error {
	var rule struct{ Closed bool }
	var config struct {
		VerifiableShares bool `json:"verifiable_shares"`
	}
	info, errInfo := c.ServiceInfo(ctx)
	err := errors.Join(errInfo, c.GetJSON(ctx, "/node/service/readers", &rule),
		c.GetJSON(ctx, "/node/service/configuration", &config))
	s.isClosed, s.hasVerifiableShares = rule.Closed, config.VerifiableShares
	s.isPostQuantum = info.PostQuantumFrom > 0
	return err
}

// bringsDefaults reports whether the next vote begins the move to a release with the safe defaults.
// Later votes leave them alone, so members' choice in that one stands.
func (s *State) bringsDefaults() bool {
	lacksThem := func(n *node) bool {
		return features.IsNewerThan(features.ClosedGovernance, n.program.Version)
	}
	return !s.keepsCCF && s.votedCode() != s.Code && !s.isWayBack() && len(s.beginUpgrade()) > 0 &&
		!features.IsNewerThan(features.ClosedGovernance, s.support.Version) &&
		slices.ContainsFunc(s.seatsLeft(), lacksThem)
}

// safeDefaults returns the actions for those that members can decide at once.
func (s *State) safeDefaults() (actions []consortium.Step) {
	if !s.bringsDefaults() {
		return nil
	}
	if !s.isClosed {
		actions = act("set_closed_service", nil)
	}
	if !s.isPostQuantum && !s.hasVerifiableShares && len(roster.WithRSAKeys(s.members)) == 0 {
		actions = append(actions, act("set_post_quantum", nil)...)
	}
	return actions
}

// describeDefaults says what the vote changes beside the code, and what members do after it.
func (s *State) describeDefaults() (notes []string) {
	closes := s.bringsDefaults() && !s.isClosed
	if closes {
		notes = []string{"The upgrade closes the service to strangers, and ends TLS 1.2. With --dry-run, `concordat gov upgrade` says who is cut off; with --ccf it leaves the service open."}
	}
	if (closes || s.isClosed) && !s.isPostQuantum && len(roster.WithRSAKeys(s.members)) > 0 {
		notes = append(notes, "For post-quantum secrecy after the upgrade's vote, "+roster.AdviseOnRecoveryKeys(s.members)+".")
	}
	return notes
}

// leavesFlawedRelease reports whether a seat runs a release with a known security flaw. An operator
// could use a trial to bring that back, and get the service's secrets with it.
func (s *State) leavesFlawedRelease(lastFlawed string) bool {
	return slices.ContainsFunc(s.seatsLeft(), func(n *node) bool {
		return n.program.Version != "" && features.CompareVersions(n.program.Version, lastFlawed) <= 0
	})
}
