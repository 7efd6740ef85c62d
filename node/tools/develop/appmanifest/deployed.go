// deployed.go compares an app with the one that a service runs.

package appmanifest

import (
	"context"
	"strings"

	"concordat/node/client"
)

// FromRows returns the app that has these rows on the ledger.
func FromRows(modules, endpoints map[string]string) App {
	a := App{map[string]string{}, endpoints}
	for name, source := range modules {
		a.Modules[strings.TrimPrefix(name, "/")] = source
	}
	return a
}

// CheckDeployment is CheckUpdate for the app of a service. A node that does not show its app gets
// only a warning, so that no flood of reads can hold up a repair.
func CheckDeployment(ctx context.Context, service *client.Client, next App) (warnings []string,
	err error) {
	rows, err := service.Endpoints(ctx)
	endpoints := map[string]string{}
	for key, row := range rows {
		endpoints[key] = string(row)
	}
	if next.Entry() == "" && (App{Endpoints: endpoints}).Entry() == "" {
		return nil, nil
	}
	var modules map[string]string
	if err == nil {
		modules, err = service.Modules(ctx)
	}
	if err != nil && !client.NotThere(err) {
		return []string{notCompared + err.Error()}, nil
	}
	return CheckUpdate(ctx, FromRows(modules, endpoints), next)
}
