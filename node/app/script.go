package app

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"concordat/js-apps/api"
)

// Script is a function in JavaScript that the application runs, such as a policy that members voted
// in. It has no tables and no imports, and nothing of one run remains for the next.
type Script struct {
	// Name appears in errors.
	Name string
	// Source is a module, and Function the name of a function that it exports.
	Source, Function string
	// HeapBytes bounds the memory of a run, with its arguments. The default is 10 MiB.
	HeapBytes uint64
	// Timeout bounds the time of a run, with the loading of the module. The default is a second.
	Timeout time.Duration
}

// Defaults of a Script's limits.
const (
	defaultScriptHeapBytes = 10 << 20
	defaultScriptTimeout   = time.Second
)

// ScriptResult is what a Script returned.
type ScriptResult struct {
	// Type is the value's typeof, and "null" for null.
	Type string
	// Text is String(value), "" if that throws.
	Text string
}

// IsTrue reports whether the value is exactly true.
func (r ScriptResult) IsTrue() bool { return r.Type == "boolean" && r.Text == "true" }

// ScriptError means that a Script threw, reached a limit, or could not be loaded.
type ScriptError struct {
	Reason string
	// Load: the function never ran, because the module fails or does not export it.
	Load bool
}

func (e *ScriptError) Error() string { return e.Reason }

// scriptRunner keeps the interpreters of the scripts that ran last.
type scriptRunner struct {
	scripts *api.Scripts
	// slots bounds the runs at one time. More would only take memory and each other's time.
	slots chan struct{}
}

var sharedScriptRunner = sync.OnceValue(func() scriptRunner {
	return scriptRunner{api.NewBareScripts(), make(chan struct{}, runtime.GOMAXPROCS(0))}
})

// Run calls the function. An argument is nil, a bool, int, int64, uint64, float64 or string, a
// []byte (which becomes an ArrayBuffer), or a []any or map[string]any of these. The error is a
// *ScriptError if the script is at fault. At most one script runs for each core; others wait.
func (s Script) Run(ctx context.Context, args ...any) (ScriptResult, error) {
	runner := sharedScriptRunner()
	select {
	case runner.slots <- struct{}{}:
		defer func() { <-runner.slots }()
	case <-ctx.Done():
		return ScriptResult{}, ctx.Err()
	}
	return s.runIn(ctx, runner.scripts, s.export(), args)
}

// loading bounds the memory that members can take with the scripts in their proposals.
var loading sync.Mutex

// load runs the module's top level and finds the function, as Run does. It has an interpreter of
// its own, so that a vote does not wait behind the runs of the script that it replaces.
func (s Script) load() error {
	loading.Lock()
	defer loading.Unlock()
	scripts := api.NewBareScripts()
	defer scripts.Close()
	export := s.export()
	export.LoadOnly = true
	_, err := s.runIn(context.Background(), scripts, export, nil)
	return err
}

func (s Script) export() api.Script {
	return api.Script{Name: cmp.Or(s.Name, "script"), Source: s.Source, Export: s.Function}
}

func (s Script) runIn(ctx context.Context, scripts *api.Scripts, export api.Script,
	args []any) (ScriptResult, error) {
	timeout := cmp.Or(s.Timeout, defaultScriptTimeout)
	v, err := scripts.Run(ctx, export,
		scriptArguments(args), &api.Host{Access: api.GovRO}, api.Limits{
			HeapBytes:  cmp.Or(s.HeapBytes, defaultScriptHeapBytes),
			StackBytes: api.DefaultLimits.StackBytes, Time: timeout, TotalTime: timeout,
		})
	if ctx.Err() != nil {
		return ScriptResult{}, ctx.Err()
	}
	if e, ok := errors.AsType[*api.ScriptError](err); ok {
		return ScriptResult{}, &ScriptError{Reason: e.Reason, Load: e.Load}
	}
	if err != nil {
		return ScriptResult{}, err
	}
	return ScriptResult{Type: v.Kind, Text: v.Text}, nil
}

func scriptArguments(values []any) []any {
	converted := make([]any, len(values))
	for i, v := range values {
		converted[i] = scriptArgument(v)
	}
	return converted
}

// scriptArgument turns maps into objects, whose members are in the order of their names.
func scriptArgument(value any) any {
	switch v := value.(type) {
	case []any:
		return scriptArguments(v)
	case map[string]any:
		object := make(api.Object, 0, len(v))
		for _, name := range slices.Sorted(maps.Keys(v)) {
			object = append(object, api.Member{Name: name, Value: scriptArgument(v[name])})
		}
		return object
	}
	return value
}
