// Package upgrade takes a service to other code. Fetch asks the nodes. State.Plan
// and State.NextProposal, which are pure, say what is left and what members vote on next. Nothing
// is kept between two calls, so they go on after any interruption. See docs/spec/upgrade.md.
package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/cluster/join"
	"concordat/node/nodeapi"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/roster"
	"concordat/node/tools/operate/health"
)

// Request names the new code by its parts or, on the virtual platform, by its file.
type Request struct {
	Code
	Program string
	// Unattended also prepares the service to come back from a power cut by itself.
	Unattended bool
	// KeepsCCF leaves out the safe defaults that the upgrade would bring.
	KeepsCCF bool
	// TrialDays is how long the old code stays listed after the last seat has moved. Nil: as voted,
	// or the default.
	TrialDays *int
	// EndTrial asks for nothing but the drop of the old code.
	EndTrial bool
	// PlanOnly asks how things stand, and for no proposal.
	PlanOnly bool
	// Folder is the organisation's. Its invitation has the cards for missing records. It may be "".
	Folder string
}

// State is all that an upgrade depends on.
type State struct {
	// Code is the new one.
	Code Code

	support   features.Support // of Code; without a version if that is not known
	target    program          // how Code was chosen
	features  []string         // in use
	trialDays *int             // requested
	endTrial  bool
	trialEnds time.Time // zero until the trial has begun

	now          time.Time
	unattended   bool
	keepsCCF     bool
	format       tables.QuoteFormat
	policy       *client.JoinPolicy
	constitution string
	network      nodeapi.Network
	auto         bool // nodes should have command.type Auto
	maxNodeDays  int
	trusted      []*node
	waiting      []*node
	vacant       []*node             // seats that had a node
	voted        *tables.CodeUpgrade // nil if there is none
	rule         args                // of set_node_replacement; nil if none is known
	records      []consortium.Step
	protections
}

// node is a node as the primary sees it, or a vacant seat.
type node struct {
	nodeapi.Progress

	label, address string
	code           Code
	program        nodeapi.SeatProgram // zero if its row declares nothing
}

func (n *node) host() string {
	host, _, _ := net.SplitHostPort(n.address)
	return strings.ToLower(host)
}

func (n *node) isDead() bool { return n.Stopped || n.SilentMillis != nil && !n.IsAlive() }

// String names a node in a sentence. Its address must not steer a terminal.
func (n *node) String() string { return escape.Line(n.label + " at " + n.address) }

func (s *State) platform() platform { return platforms[s.format] }

// Fetch asks a service how far it is on the way to the requested code.
func Fetch(ctx context.Context, c *client.Client, r *Request) (s *State, err error) {
	s = &State{
		now: time.Now(), unattended: r.Unattended, keepsCCF: r.KeepsCCF, trialDays: r.TrialDays,
	}
	if r.EndTrial {
		s.endTrial, s.trialDays = true, new(0)
	}
	for _, fetch := range []func(context.Context, *client.Client) error{
		checkReleases, s.fetchRules, s.fetchNodes, s.fetchRunningCode, s.fetchWaitingCode,
		s.fetchVacantSeats, s.fetchUpgrade, s.fetchProtections,
	} {
		if err := fetch(ctx, c); err != nil {
			return nil, err
		}
	}
	if r.Folder != "" {
		s.records, err = consortium.MissingRecords(ctx, c, r.Folder)
	}
	if err != nil {
		return nil, err
	}
	target, err := s.targetProgram(r)
	if err != nil {
		return nil, err
	}
	s.setTarget(target)
	return s, cmp.Or(s.checkLastTrial(), s.checkFeatures())
}

// setTarget chooses the code. Unless the request names a trial, there is none for code that members
// give up, or that has a security flaw: it would stay listed for another week.
func (s *State) setTarget(target program) {
	s.Code, s.support, s.target = target.Code, target.support, target
	isNew := s.votedCode() != s.Code
	if s.trialDays == nil && (s.isWayBack() || isNew && s.leavesFlawedRelease(lastFlawedRelease)) {
		s.trialDays = new(0)
	}
}

// isWayBack reports whether the new code is the old one of the upgrade in force.
func (s *State) isWayBack() bool {
	return s.voted != nil && s.votedCode() != s.Code &&
		(slices.Contains(s.voted.OldHostData, s.Code.HostData) ||
			slices.Contains(s.voted.OldMeasurements, s.Code.Measurement))
}

func checkReleases(ctx context.Context, c *client.Client) error {
	err := join.CheckReleases(ctx, c.GetJSON)
	if _, isTooOld := errors.AsType[features.TooOldError](err); isTooOld {
		return UnsupportedError(err.Error())
	}
	return err
}

const govVersion = "?api-version=2024-07-01"

func (s *State) fetchRules(ctx context.Context, c *client.Client) (err error) {
	if err := c.GetJSON(ctx, nodeapi.NetworkPath, &s.network); err != nil {
		return err
	}
	if s.policy, err = c.JoinPolicy(ctx); err != nil {
		return err
	}
	if s.constitution, err = c.Constitution(ctx); err != nil {
		return err
	}
	if s.auto, err = health.UsesAuto(ctx, c); err != nil {
		return err
	}
	s.rule, err = consortium.RuleInForce(ctx, c, setReplacement)
	if err != nil && !errors.Is(err, consortium.ErrRuleUnknown) {
		return err
	}
	var info struct {
		Configuration struct{ MaximumNodeCertificateValidityDays int }
	}
	err = c.GetJSON(ctx, "/gov/service/info"+govVersion, &info)
	s.maxNodeDays = info.Configuration.MaximumNodeCertificateValidityDays
	return err
}

func (s *State) fetchNodes(ctx context.Context, c *client.Client) error {
	var lag nodeapi.Lag
	if err := c.GetJSON(ctx, nodeapi.LagPath, &lag); err != nil {
		return err
	}
	members, err := c.Members(ctx)
	if err != nil {
		return err
	}
	s.members = members
	rows, err := c.Machines(ctx)
	names := roster.FromLists(members, rows)
	for _, row := range rows {
		n := &node{Progress: lag.Of(row.ID), label: names.NodeLabel(row.ID)}
		if all := slices.Sorted(maps.Keys(row.Interfaces)); len(all) > 0 {
			n.address = row.Interfaces[all[0]].Address
		}
		switch status := tables.NodeStatus(row.Status); {
		case status == tables.NodeTrusted:
			s.trusted = append(s.trusted, n)
		case status == tables.NodePending && n.IsAlive() && n.Behind != nil:
			s.waiting = append(s.waiting, n)
		}
	}
	return err
}

// fetchRunningCode finds the platform, and the code of each trusted node.
func (s *State) fetchRunningCode(ctx context.Context, c *client.Client) error {
	var response struct {
		Quotes []struct {
			ID          string `json:"node_id"`
			Format      tables.QuoteFormat
			Measurement string
			Raw         []byte
		}
	}
	if err := c.GetJSON(ctx, "/node/quotes", &response); err != nil {
		return err
	}
	formats, code := map[tables.QuoteFormat]bool{}, map[string]Code{}
	for _, q := range response.Quotes {
		s.format, formats[q.Format] = q.Format, true
		code[q.ID] = parseCode(q.Format, q.Measurement, q.Raw)
	}
	for _, n := range s.trusted {
		n.code = code[n.ID]
	}
	if len(formats) != 1 || s.platform().name == "" {
		return fmt.Errorf("the nodes run on several platforms (%q), and a plan is for one: list each new code with `concordat gov new`, and use `concordat node replace`", slices.Sorted(maps.Keys(formats)))
	}
	return nil
}

// fetchWaitingCode finds the code of the nodes that wait.
func (s *State) fetchWaitingCode(ctx context.Context, c *client.Client) error {
	for _, n := range s.waiting {
		var row struct {
			Code      string
			QuoteInfo struct{ Details struct{ HostData string } }
		}
		if err := c.GetJSON(ctx, "/gov/service/nodes/"+n.ID+govVersion, &row); err != nil {
			return err
		}
		if s.platform().measurements == nil {
			n.code.HostData = row.Code + row.QuoteInfo.Details.HostData // one of them is ""
		} else {
			n.code.Measurement, n.code.HostData, _ = strings.Cut(row.Code, ":")
		}
	}
	return nil
}

func (s *State) fetchVacantSeats(ctx context.Context, c *client.Client) error {
	var vacant struct {
		Seats []struct{ ID, Address, Operator string }
	}
	err := c.GetJSON(ctx, "/node/network/vacant_seats", &vacant)
	for _, seat := range vacant.Seats {
		if seat.Address != "" {
			s.vacant = append(s.vacant, &node{
				Progress: nodeapi.Progress{ID: seat.ID, Stopped: true, Operator: seat.Operator},
				label:    "the vacant seat", address: seat.Address,
			})
		}
	}
	return err
}

// fetchUpgrade asks for the upgrade in force, and for the programs of the seats.
func (s *State) fetchUpgrade(ctx context.Context, c *client.Client) error {
	u, err := health.FetchUpgrade(ctx, c)
	s.voted, s.trialEnds, s.features = u.Voted, u.TrialEnds, u.Features
	for _, n := range slices.Concat(s.trusted, s.vacant) {
		isOwn := func(p nodeapi.SeatProgram) bool { return p.ID == n.ID }
		if i := slices.IndexFunc(u.Nodes, isOwn); i >= 0 {
			n.program = u.Nodes[i]
		}
	}
	return err
}

func (s *State) isMixed() bool {
	return slices.ContainsFunc(s.trusted, func(n *node) bool { return n.code != s.trusted[0].code })
}
