package review

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"concordat/governance/action"
	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/js-apps/bundle"
	"concordat/js-apps/runtime"
	"concordat/ledger/kv"
	"concordat/node/client"
	"concordat/node/cluster/join"
	"concordat/node/nodeapi"
	"concordat/node/tools/develop/appcheck"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appmanifest"
)

// appcheck.go is the check that all tools make before they sign a proposal or a yes. It runs on the
// member's machine, since a primary of the previous release checks only what it knows.

// loadTimeout bounds the loading of all apps of a proposal, whose code a rival may have chosen.
const loadTimeout = time.Minute

// CheckProposal returns an error if a proposal has a constitution or an app that cannot load, or an
// app that has a private key. With a service it also refuses an app that would misread stored rows,
// or needs what a node lacks, and an app or a rule of access while a node is too old. It leaves to
// the service a text that is no proposal in the form of the default constitution.
func CheckProposal(ctx context.Context, service *client.Client, text []byte) (warnings []string,
	err error) {
	if err := checkConstitution(text); err != nil {
		return nil, err
	}
	code := ParseCode(text)
	warnings, err = loadApps(ctx, text)
	for _, w := range code.notRunWarning() {
		warnings = append(warnings, w.Text)
	}
	if err != nil || service == nil {
		return warnings, err
	}
	app := code.App
	if app != nil || restrictsAccess(text) {
		// An older node would accept the proposal, and ignore what it does not know.
		err := join.CheckReleases(ctx, service.GetJSON) // CCF's nodes do not tell
		if tooOld, ok := errors.AsType[features.TooOldError](err); ok {
			return warnings, tooOld
		}
	}
	if app == nil {
		return warnings, nil
	}
	loading, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	found, err := appmanifest.CheckDeployment(loading, service, app.forManifest())
	if warnings = append(warnings, found...); hasFailed(err) {
		return warnings, fmt.Errorf("the application: %w", err)
	}
	return warnings, checkFeatures(ctx, service, listFeatures(app))
}

// NotRun is the code of the warning that this program has not run the code of a proposal.
const NotRun = "NotRun"

// notRunWarning says which checks are missing if this process may not run the code.
func (c *Code) notRunWarning() []client.Warning {
	var sources []string
	if c.App != nil {
		sources = slices.Collect(maps.Values(c.App.Modules))
	}
	if c.Constitution != nil {
		sources = append(sources, *c.Constitution)
	}
	if !slices.ContainsFunc(sources, runtime.Refuses[string]) {
		return nil
	}
	return []client.Warning{{Code: NotRun, Text: "The proposal's code was not run here, because " +
		"this program's JavaScript engine is not confined. So it was not checked that the code " +
		"loads, which actions a constitution has, or that an app fits the stored rows. A member " +
		"with a confined engine gets these checks."}}
}

// hasFailed reports whether a check has found a fault. notRunWarning tells of one that did not run.
func hasFailed(err error) bool { return err != nil && !errors.Is(err, runtime.ErrForeign) }

// restrictsAccess reports whether a proposal has a rule about who may read or call.
func restrictsAccess(text []byte) bool {
	p, _ := action.ParseProposal(text) // a text that is not JSON has no actions
	for _, proposed := range p.Actions {
		switch name, _ := proposed.Name(); name {
		case "set_organisation_authority", "set_closed_service", "set_post_quantum":
			return true
		}
	}
	return false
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
		for _, property := range []string{"web_globals", "await_promise", "decode_query", "audience"} {
			if _, atTop := value.Get("metadata").Lookup(property); atTop {
				warnings = append(warnings, "a service ignores "+property+" at the top of a proposal's metadata: put it into each endpoint, as `concordat app proposal` does")
			}
		}
		b, err := bundle.Parse(bytes.NewReader(value.Append(nil)))
		var found []string
		if err == nil {
			err = appdefaults.CheckProperties(value.Get("metadata"), true)
		}
		if err == nil {
			b.Metadata = value.Get("metadata").Append(nil) // as the service gets it
			found, err = appcheck.ForProposal(ctx, b)
		}
		if warnings = append(warnings, found...); hasFailed(err) {
			return warnings, fmt.Errorf("the application in action %d: %w", i, err)
		}
	}
	return warnings, nil
}

// listFeatures returns the features that a node would find in the rows of a proposal's app.
func listFeatures(app *App) []string {
	store := kv.NewMemory()
	defer store.Close()
	tx := store.Begin()
	defer tx.Release()
	for table, rows := range map[string]map[string]string{
		tables.ModulesTable: app.Modules, tables.EndpointsTable: app.Endpoints,
	} {
		for key, row := range rows {
			tx.Map(table).Put([]byte(key), []byte(row))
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
	_ = service.GetJSON(ctx, nodeapi.UpgradePath, &upgrade) // CCF's nodes do not tell
	for _, seat := range upgrade.Nodes {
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
