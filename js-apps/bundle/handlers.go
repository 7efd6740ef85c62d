package bundle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"unicode"

	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger/kv"
)

// CheckHandlers loads the modules as a node does for a first request, and looks for the function of
// each endpoint. A missing one is an error: the endpoint would answer 500. Code that is probably a
// mistake gives a warning. CCF deploys both, and so does a node.
func (b *Bundle) CheckHandlers(ctx context.Context) (warnings []string, err error) {
	return b.checkHandlers(ctx, false)
}

// CheckDeployable is CheckHandlers for a proposal, in which a module that cannot load is an error.
func (b *Bundle) CheckDeployable(ctx context.Context) (warnings []string, err error) {
	return b.checkHandlers(ctx, true)
}

func (b *Bundle) checkHandlers(ctx context.Context, mustLoad bool) (warnings []string, err error) {
	var metadata struct {
		Endpoints map[string]map[string]handlerRef `json:"endpoints"`
	}
	if err := json.Unmarshal(b.Metadata, &metadata); err != nil {
		return nil, withFileName(metadataFile, err)
	}
	if slices.ContainsFunc(b.Modules, func(m Module) bool { return runtime.Refuses(m.Module) }) {
		return warnings, runtime.ErrForeign
	}
	l := newLoader(b)
	defer l.close()
	searchedForLocales := map[string]bool{}
	for _, route := range slices.Sorted(maps.Keys(metadata.Endpoints)) {
		for _, verb := range slices.Sorted(maps.Keys(metadata.Endpoints[route])) {
			h := metadata.Endpoints[route][verb]
			exports, ok, err := l.loadExports(ctx, h)
			warnings, l.warnings = append(warnings, l.warnings...), nil
			where := fmt.Sprintf("%s: endpoint %s %q", metadataFile, strings.ToUpper(verb), route)
			if advice := l.adviseWebGlobals(h); advice != "" {
				warnings = append(warnings, where+": "+advice)
			}
			warnings = append(warnings, l.adviseLocales(h, searchedForLocales)...)
			if err != nil && (mustLoad || !errors.Is(err, api.ErrNotLoaded)) {
				return warnings, errors.New(replaceUnprintable(h.Module + ": " + err.Error()))
			}
			if !ok {
				continue
			}
			warning, err := h.checkExported(exports)
			if err != nil {
				return warnings, fmt.Errorf("%s: %w", where, err)
			}
			if warning != "" {
				warnings = append(warnings, where+": "+warning)
			}
		}
	}
	return warnings, nil
}

// handlerRef is an endpoint's function, as app.json names it.
type handlerRef struct {
	Module   string `json:"js_module"`
	Function string `json:"js_function"`
	Await    bool   `json:"await_promise"`
	// WebGlobals is nil if the endpoint does not say.
	WebGlobals *bool `json:"web_globals"`
	// ServeEvents implies Await if it is switched on.
	ServeEvents json.RawMessage `json:"serve_events"`
	Indexed     json.RawMessage `json:"indexed_maps"`
	Models      json.RawMessage `json:"models"`
}

func (h *handlerRef) storedName() string { return "/" + strings.TrimPrefix(h.Module, "/") }

// entryModule is a module, and the globals with which it is loaded.
type entryModule struct {
	name                      string
	webGlobals, index, models bool
}

// checkExported checks the function against the exports of its module.
func (h *handlerRef) checkExported(exports map[string]api.Export) (warning string, err error) {
	module := replaceUnprintable(h.Module)
	kind, ok := exports[h.Function]
	switch {
	case !ok && len(exports) == 0:
		return "", fmt.Errorf("%s exports nothing, and js_function is %q", module, h.Function)
	case !ok:
		return "", fmt.Errorf("%s does not export js_function %q: its exports are %s", module,
			h.Function, replaceUnprintable(strings.Join(slices.Sorted(maps.Keys(exports)), ", ")))
	case kind == api.NoFunction:
		return "", fmt.Errorf("js_function %q of %s is not a function", h.Function, module)
	case kind == api.AsyncFunction && !h.Await && !switchesEventsOn(h.ServeEvents):
		return fmt.Sprintf(`js_function %q of %s is async, and the endpoint does not wait for it: the answer is empty, and what follows its first await never runs. Add "await_promise": true`, h.Function, module), nil
	}
	return "", nil
}

// replaceUnprintable replaces control characters, so that an application from elsewhere cannot send
// commands to the terminal.
func replaceUnprintable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

// exportLoader loads modules on empty tables. It implements api.ModuleSource.
type exportLoader struct {
	modules     map[string]string
	exportCache map[entryModule]map[string]api.Export // nil for a module whose exports are unknown
	store       *kv.Store
	warnings    []string // about modules that threw while loading

	loading  string              // the entry module
	imports  map[string][]string // all modules that an entry module loads
	searched map[string]bool     // for web globals
}

// collectWarning collects a node's log lines about a module that threw. Its functions are still
// called, and fail far from the cause. It also collects the options that a top level passes in
// vain, since no request may run that again.
func (l *exportLoader) collectWarning(level slog.Level, tag, text string) {
	if what, ok := strings.CutPrefix(text, api.IgnoredPrefix); ok {
		l.warnings = append(l.warnings, replaceUnprintable(l.loading[1:]+": the engine ignores "+what))
	}
	if tag == "js" && level >= slog.LevelWarn {
		text, _, _ = strings.Cut(text, "\n")
		l.warnings = append(l.warnings, replaceUnprintable(text))
	}
}

func newLoader(b *Bundle) *exportLoader {
	l := &exportLoader{
		modules: map[string]string{}, exportCache: map[entryModule]map[string]api.Export{},
		store: kv.NewMemory(), imports: map[string][]string{}, searched: map[string]bool{},
	}
	for _, m := range b.Modules {
		l.modules["/"+strings.TrimPrefix(m.Name, "/")] = m.Module
	}
	return l
}

func (l *exportLoader) close() { _ = l.store.Close() } // in memory

// Version implements api.ModuleSource.
func (l *exportLoader) Version() string { return "" }

// Module implements api.ModuleSource.
func (l *exportLoader) Module(name string) ([]byte, bool) {
	l.imports[l.loading] = append(l.imports[l.loading], name)
	text, ok := l.modules[name]
	return []byte(text), ok
}

func (l *exportLoader) loadExports(ctx context.Context,
	h handlerRef) (exports map[string]api.Export,
	ok bool, err error) {
	entry := entryModule{
		name: h.storedName(), webGlobals: h.WebGlobals != nil && *h.WebGlobals,
		index: h.Indexed != nil, models: ParseModels(h.Models) != nil,
	}
	if exports, done := l.exportCache[entry]; done {
		return exports, exports != nil, nil
	}
	tx := l.store.Begin()
	defer tx.Release()
	l.loading = entry.name
	host := &api.Host{
		Tx: tx, Access: api.AppRW, Log: l.collectWarning, WebGlobals: entry.webGlobals,
		WarnsOfIgnored: true,
	}
	if entry.index {
		host.Index = api.Offline{}
	}
	if entry.models {
		host.Models = api.Offline{}
	}
	exports, ok, err = api.Exports(ctx, entry.name, l, host)
	if !ok {
		exports = nil
	}
	l.exportCache[entry] = exports
	return exports, ok, err
}
