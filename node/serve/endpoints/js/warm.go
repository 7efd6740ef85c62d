package js

import (
	"context"
	"fmt"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// maxPreloadedModules bounds the modules that are loaded before a request needs them. Each is an
// idle interpreter, and an application with more entry modules may never use most of them.
const maxPreloadedModules = 16

// reloadInterval is the time after which an application that failed to load is tried again, since
// the load may only have lacked time.
const reloadInterval = 10 * time.Second

// NotifyApplied reports that another application can be called. It never blocks.
func (a *App) NotifyApplied() {
	select {
	case a.applied <- struct{}{}:
	default: // an earlier call is still unhandled
	}
}

// RunPreloader prepares each newly deployed application until ctx ends. Otherwise its first request
// would have to compile and load it.
func (a *App) RunPreloader(ctx context.Context, begin func() *kv.Tx) {
	for {
		tx := begin()
		broken := a.preloadModules(ctx, tx)
		tx.Release()
		a.brokenPart.Store(broken)
		var again <-chan time.Time
		if broken != "" {
			again = time.After(reloadInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-a.applied:
		case <-again:
		}
	}
}

// BrokenPart names an endpoint or a module of the application that cannot load, "" for none.
func (a *App) BrokenPart() string {
	part, _ := a.brokenPart.Load().(string)
	return part
}

// preloadModules loads what the requests of an application share, and names a part that fails. Only
// the requests that meet the error report its text.
func (a *App) preloadModules(ctx context.Context, tx *kv.Tx) (broken string) {
	o := a.loadOptions(tx)
	if a.cfg.Overrides == nil {
		a.loadRoutes(tx, func() []frontend.Endpoint { return nil })
	}
	a.forEachEntryModule(tx, func(module string, h *api.Host) {
		if ctx.Err() == nil {
			_ = a.cfg.Apps.Prepare(ctx, module, deployedModules{tx, a}, o, h)
		}
		if a.cfg.Apps.FailedToLoad(module, deployedModules{tx, a}, o) {
			broken = fmt.Sprintf("the app's module %.100q", module)
		}
	})
	a.cfg.Apps.Unstage()
	tx.Map(a.cfg.Tables.Endpoints).ForEach(func(k, v []byte) bool {
		if e, ok := a.parseEndpoint(string(k), v); ok && e.Broken != nil {
			broken = fmt.Sprintf("the app's endpoint %.100q", k)
		}
		return broken == ""
	})
	return broken
}

// Stage loads the application that a transaction deploys before that is sequenced, for RunPreloader
// or the first request to use. For other transactions it does nothing. Without it, the first
// request to a large application would wait for a load that began only with the commit.
func (a *App) Stage(ctx context.Context, tx *kv.Tx) {
	if _, deploys := tx.WriteSet().Map(a.cfg.Tables.Endpoints); !deploys {
		return
	}
	// not cached: only this transaction sees the state
	o, _ := readOptions(tx.Map(a.cfg.Tables.Options))
	a.forEachEntryModule(tx, func(module string, h *api.Host) {
		if ctx.Err() == nil {
			_ = a.cfg.Apps.Stage(ctx, module, deployedModules{tx, a}, o, h)
		}
	})
}

// forEachEntryModule calls f once for each pair of a module that endpoints use and the host for its
// top level.
func (a *App) forEachEntryModule(tx *kv.Tx, f func(module string, h *api.Host)) {
	var hosts []api.Host
	var names []string
	tx.Map(a.cfg.Tables.Endpoints).ForEach(func(k, v []byte) bool {
		e, ok := a.parseEndpoint(string(k), v)
		if !ok || e.Broken != nil {
			return true
		}
		m := e.Data.(*endpointMetadata)
		h := api.Host{Tx: tx, Access: modeAccess(e.Mode)}
		a.provideForEndpoint(&h, m, nil)
		for i := range names {
			if names[i] == m.Module && hosts[i].Access == h.Access &&
				hosts[i].WebGlobals == h.WebGlobals &&
				(hosts[i].Index == nil) == (h.Index == nil) &&
				(hosts[i].Models == nil) == (h.Models == nil) {
				return true
			}
		}
		names, hosts = append(names, m.Module), append(hosts, h)
		return len(names) < maxPreloadedModules
	})
	for i, name := range names {
		f(name, &hosts[i])
	}
}
