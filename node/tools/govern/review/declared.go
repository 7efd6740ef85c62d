// declared.go says in words what a proposal changes in an app that uses the library.

package review

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"concordat/js-apps/bundle"
	"concordat/js-apps/library"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/jsondoc"
	"concordat/node/client"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appmanifest"
)

// Declarations are what the code of a proposed app declares, beside that of the present one.
type Declarations struct {
	// LibraryVersion is 0 unless the app's copy of the library is one that this program knows.
	LibraryVersion int `json:"library_version"`
	// Changes name routes with their callers, tables, columns and indexes.
	Changes []string `json:"changes"`
	// Doubts say why those may not be the whole truth.
	Doubts []string `json:"doubts,omitempty"`
}

func (a *App) forManifest() appmanifest.App {
	return appmanifest.App{Modules: a.Modules, Endpoints: a.Endpoints}
}

// DescribeApp runs the top level of a proposal's app, and that of the service's. It returns nil
// unless the proposal has an app that uses the library.
func DescribeApp(ctx context.Context, service *client.Client, text []byte) *Declarations {
	app := ParseCode(text).App
	if app == nil || app.forManifest().Entry() == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	d := &Declarations{LibraryVersion: library.Identify(app.Modules), Changes: []string{}}
	if d.LibraryVersion == 0 {
		d.Doubts = append(d.Doubts, "The app's copy of the library was changed, or is newer than this program: read it.")
	}
	now, err := app.forManifest().Load(ctx)
	if errors.Is(err, runtime.ErrForeign) {
		d.Doubts = append(d.Doubts, fmt.Sprintf("What the app declares is not listed: %v. Read its endpoints and its code.", err))
		return d
	} else if err != nil {
		d.Doubts = append(d.Doubts, fmt.Sprintf("The app does not say what it declares: %v", err))
		return d
	}
	if !app.hasEndpointsOf(now.SizedApp(app.forManifest().Sizes())) {
		d.Doubts = append(d.Doubts, "The proposed endpoints are not those that the code declares: read them.")
	}
	old, err := loadPresent(ctx, service)
	if err != nil {
		d.Doubts = append(d.Doubts, fmt.Sprintf("All is listed as new, since the present app does not say what it declares: %v", err))
		old = &appmanifest.Manifest{}
	}
	d.Changes = append(d.Changes, appmanifest.Describe(old, now)...)
	return d
}

// declaredEndpoints returns those of an app.json in the form of App.Endpoints.
func declaredEndpoints(appJSON []byte) map[string]string {
	metadata, _ := jsondoc.Parse(bundle.SpreadSettings(appJSON)) // what is no JSON has no endpoints
	declared := jsondoc.NewObject(jsondoc.Member{Name: "metadata", Value: metadata})
	return new(Code).readApp(declared).Endpoints
}

// hasEndpointsOf compares with an app.json as it is, and with the defaults of a deployment.
func (a *App) hasEndpointsOf(appJSON []byte) bool {
	spread := &bundle.Bundle{Metadata: bundle.SpreadSettings(appJSON)}
	safe, _, err := appdefaults.Apply(spread, appdefaults.Safe)
	return maps.Equal(declaredEndpoints(appJSON), a.Endpoints) ||
		err == nil && maps.Equal(declaredEndpoints(safe.Metadata), a.Endpoints)
}

func loadPresent(ctx context.Context, service *client.Client) (*appmanifest.Manifest, error) {
	changed, err := (&Code{App: &App{}}).fetchTables(ctx, service)
	if err != nil {
		return nil, err
	}
	endpoints, modules := changed[0], changed[1]
	return appmanifest.FromRows(modules.old, endpoints.old).Load(ctx)
}
