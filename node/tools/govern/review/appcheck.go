package review

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/js-apps/bundle"
	"concordat/ledger/base/silence"
	"concordat/ledger/kv"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/develop/appcheck"
	"concordat/node/tools/develop/appmanifest"
)

// appcheck.go is the check that all tools make before they sign a proposal or a yes. It runs on the
// member's machine, since an older primary checks only what it knows.

const (
	// loadTimeout bounds the loading of all apps of a proposal, whose code a rival may have chosen.
	loadTimeout = time.Minute
	// versionTimeout bounds the silence of a node's own address, which this machine may not reach.
	versionTimeout = 3 * time.Second
)

// CheckProposal returns an error if a proposal has a constitution or an app that cannot load, or an
// app that has a private key. With a service it also refuses an app that would misread stored rows,
// or needs what a node lacks. It leaves to the service a text that is no proposal in the form of
// the default constitution.
func CheckProposal(ctx context.Context, service *client.Client, text []byte) (warnings []string,
	err error) {
	if err := checkConstitution(text); err != nil {
		return nil, err
	}
	if warnings, err = loadApps(ctx, text); err != nil || service == nil {
		return warnings, err
	}
	if app := ParseCode(text).App; app != nil {
		loading, cancel := context.WithTimeout(ctx, loadTimeout)
		defer cancel()
		found, err := appmanifest.CheckDeployment(loading, service, app.forManifest())
		if warnings = append(warnings, found...); err != nil {
			return warnings, fmt.Errorf("the application: %w", err)
		}
	}
	return warnings, checkFeatures(ctx, service, listFeatures(text))
}

func loadApps(ctx context.Context, text []byte) (warnings []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	p, _ := action.ParseProposal(text) // a text that is not JSON has no actions
	for i, proposed := range p.Actions {
		value, given := proposed.Args().Lookup("bundle")
		if name, _ := proposed.Name(); name != "set_js_app" || !given {
			continue
		}
		for _, property := range []string{"web_globals", "await_promise", "decode_query"} {
			if _, atTop := value.Get("metadata").Lookup(property); atTop {
				warnings = append(warnings, "a service ignores "+property+" at the top of a proposal's metadata: put it into each endpoint, as `concordat app proposal` does")
			}
		}
		b, err := bundle.Parse(bytes.NewReader(value.Append(nil)))
		var found []string
		if err == nil {
			b.Metadata = value.Get("metadata").Append(nil) // as the service gets it
			found, err = appcheck.ForProposal(ctx, b)
		}
		if warnings = append(warnings, found...); err != nil {
			return warnings, fmt.Errorf("the application in action %d: %w", i, err)
		}
	}
	return warnings, nil
}

// accessTables has the tables of the actions that decide who may call or decrypt, and that a
// primary of an earlier release would accept although it ignores them.
var accessTables = map[string]string{
	"set_organisation_authority": tables.OrgAuthoritiesTable,
	"set_closed_service":         tables.ClosedServiceTable,
	"set_post_quantum":           tables.PostQuantumTable,
}

// listFeatures returns the features that a node would find in the rows of a proposal.
func listFeatures(text []byte) []string {
	code, store := ParseCode(text), kv.NewMemory()
	defer store.Close()
	tx := store.Begin()
	defer tx.Release()
	put := func(table string, rows map[string]string) {
		for key, row := range rows {
			tx.Map(table).Put([]byte(key), []byte(row))
		}
	}
	if code.App != nil {
		put(tables.ModulesTable, code.App.Modules)
		put(tables.EndpointsTable, code.App.Endpoints)
	}
	for _, name := range code.Others {
		if table, ok := accessTables[name]; ok {
			put(table, map[string]string{name: "{}"})
		}
	}
	p, _ := action.ParseProposal(text) // a text that is not JSON has no actions
	for i, proposed := range p.Actions {
		if key, ok := proposed.Args().Get("encryption_pub_key").Str(); ok {
			put(tables.MembersEncryption, map[string]string{fmt.Sprint(i): key})
		}
	}
	return features.Used(tx)
}

// checkFeatures excuses, as a primary does, what the service uses already.
func checkFeatures(ctx context.Context, service *client.Client, needed []string) error {
	if len(needed) == 0 {
		return nil
	}
	var upgrade nodeapi.Upgrade
	_ = service.GetJSON(ctx, nodeapi.UpgradePath, &upgrade) // the nodes are asked then
	for _, seat := range append(upgrade.Nodes, askUnlisted(ctx, service, upgrade.Nodes)...) {
		lacks := slices.DeleteFunc(slices.Clone(needed), func(name string) bool {
			return !features.IsNewerThan(name, seat.Version) || slices.Contains(seat.Lacks, name)
		})
		if len(lacks) > 0 {
			return fmt.Errorf("the program of node %.8s, %.40q, lacks %s: upgrade all nodes first, as `concordat upgrade plan` says",
				seat.ID, seat.Version, features.Describe(lacks))
		}
	}
	return nil
}

// askUnlisted returns the programs of the trusted nodes that a list lacks, as far as they tell.
// Nodes before 0.5.0 have no such list.
func askUnlisted(ctx context.Context, service *client.Client,
	listed []nodeapi.SeatProgram) (seats []nodeapi.SeatProgram) {
	if len(listed) == 0 {
		seats = append(seats, askProgram(ctx, service))
	}
	nodes, _ := service.Machines(ctx) // a service that does not answer takes no proposal either
	for _, n := range nodes {
		if n.Status != string(tables.NodeTrusted) ||
			slices.ContainsFunc(listed, func(s nodeapi.SeatProgram) bool { return s.ID == n.ID }) {
			continue
		}
		for _, at := range n.Interfaces {
			seats = append(seats, askProgram(ctx, service.At("https://"+at.Address)))
		}
	}
	return seats
}

// earlyVersions has the releases that report another version than their own.
var earlyVersions = map[string]string{"0.1.0": features.Release2, "0.1.0+dev": features.Release3}

// askProgram returns no version for a node that is silent, or runs CCF.
func askProgram(ctx context.Context, node *client.Client) (seat nodeapi.SeatProgram) {
	ctx, timer := silence.WithTimeout(ctx, versionTimeout)
	defer timer.Stop()
	var told struct {
		Version string `json:"ccf_version"`
	}
	if node.GetJSON(ctx, "/node/state", &seat) == nil && node.GetJSON(ctx, "/node/version", &told) == nil {
		_, version, _ := strings.Cut(told.Version, "-concordat-")
		seat.Version = cmp.Or(earlyVersions[version], version)
	}
	return seat
}
