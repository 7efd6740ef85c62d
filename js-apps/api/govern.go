package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"concordat/js-apps/api/internal/codecache"
	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/ledger/base/escape"
)

// Names that only governance scripts see.
var (
	nameGov     = runtime.NewName("gov")
	nameNode    = runtime.NewName("node")
	nameNetwork = runtime.NewName("network")
	nameLength  = runtime.NewName("length")
)

var govFunctions = []hostFunction{
	// it runs the constitution, which can read the clock
	newHostFunction("validateConstitution", 1, requireArgs(1, markImpure(validateConstitution))),
}

// applyFunctions are the members of ccf that only apply sees.
var applyFunctions = []hostFunction{
	newHostFunction("refreshAppBytecodeCache", 0, requireArgs(0, refreshBytecode)),
	newHostFunction("setJwtPublicSigningKeys", 3, withNodeActions(3, setJWTKeys)),
	newHostFunction("removeJwtPublicSigningKeys", 1, withNodeActions(1, removeJWTKeys)),
}

var nodeFunctions = []hostFunction{
	newHostFunction("triggerLedgerRekey", 0, nodeTrigger("Failed to trigger ledger rekey",
		NodeActions.TriggerLedgerRekey, runtime.True)),
	newHostFunction("transitionServiceToOpen", 2, withNodeActions(2, transitionServiceToOpen)),
	newHostFunction("triggerRecoverySharesRefresh", 0,
		nodeTrigger("Failed to trigger recovery shares refresh",
			NodeActions.TriggerRecoverySharesRefresh, runtime.Undefined)),
	newHostFunction("triggerLedgerChunk", 0, nodeTrigger("Failed to trigger ledger chunk",
		NodeActions.TriggerLedgerChunk, runtime.Undefined)),
	newHostFunction("triggerSnapshot", 0, nodeTrigger("Failed to trigger snapshot",
		NodeActions.TriggerSnapshot, runtime.Undefined)),
}

var networkFunctions = []hostFunction{
	newHostFunction("getLatestLedgerSecretSeqno", 0, withNodeActions(0, latestLedgerSecret)),
	newHostFunction("generateEndorsedCertificate", 3, withNodeActions(3, endorsedCertificate)),
	newHostFunction("generateNetworkCertificate", 2, withNodeActions(2, networkCertificate)),
}

// withNodeActions wraps a function that acts on the node and takes count arguments. Only apply may
// call them.
func withNodeActions(count int, f func(i *runtime.Isolate, n NodeActions,
	in *argReader) runtime.Value) runtime.HostFunc {
	return requireArgs(count, func(i *runtime.Isolate, _ runtime.Value,
		args []runtime.Value) runtime.Value {
		n := owningInterpreter(i).call.host.Node
		if n == nil {
			return i.Throw(runtime.InternalError, "Node state is not available")
		}
		return f(i, n, &argReader{i: i, values: args})
	})
}

// nodeTrigger serves the functions without arguments and results.
func nodeTrigger(failure string, do func(NodeActions) error,
	result runtime.Value) runtime.HostFunc {
	return withNodeActions(0, func(i *runtime.Isolate, n NodeActions, _ *argReader) runtime.Value {
		if err := do(n); err != nil {
			return i.Throw(runtime.InternalError, failure+": "+err.Error())
		}
		return result
	})
}

// transitionServiceToOpen takes the previous identity (or undefined) and the
// next one, each as an ArrayBuffer of PEM text.
func transitionServiceToOpen(i *runtime.Isolate, n NodeActions, in *argReader) runtime.Value {
	var previous []byte
	if in.isGiven(0) {
		b, ok := i.Buffer(in.values[0])
		if !ok {
			return i.Throw(runtime.TypeError,
				"Previous service identity argument is not an array buffer")
		}
		previous = append([]byte{}, b...)
	}
	next, ok := i.Buffer(in.values[1])
	if !ok {
		return i.Throw(runtime.TypeError, "Next service identity argument is not an array buffer")
	}
	if err := n.TransitionServiceToOpen(previous, append([]byte{}, next...)); err != nil {
		return i.Throw(runtime.InternalError, "Unable to open service: "+err.Error())
	}
	return runtime.Undefined
}

func latestLedgerSecret(i *runtime.Isolate, n NodeActions, _ *argReader) runtime.Value {
	seqno, err := n.LatestLedgerSecretSeqno()
	if err != nil {
		return i.Throw(runtime.InternalError,
			"Failed to get latest ledger secret seqno: "+err.Error())
	}
	return runtime.Int64(int64(seqno))
}

// toDays reads a number of days; !ok means that an exception is pending.
func toDays(i *runtime.Isolate, v runtime.Value) (uint64, bool) {
	n, ok := i.ToInt64(v)
	if !ok {
		return 0, false
	}
	if n < 0 {
		i.Throw(runtime.RangeError, "Invalid validity period: cannot be negative")
		return 0, false
	}
	return uint64(n), true
}

func endorsedCertificate(i *runtime.Isolate, n NodeActions, in *argReader) runtime.Value {
	csr, from, period := in.readText(0), in.readText(1), in.readDays(2)
	if in.failed {
		return runtime.Exception
	}
	return textOrThrow(i, "Failed to create endorsed cert: ")(
		n.EndorsedCertificate(csr, from, period))
}

func networkCertificate(i *runtime.Isolate, n NodeActions, in *argReader) runtime.Value {
	from, period := in.readText(0), in.readDays(1)
	if in.failed {
		return runtime.Exception
	}
	return textOrThrow(i, "Unable to generate network certificate: ")(
		n.NetworkCertificate(from, period))
}

func textOrThrow(i *runtime.Isolate, failure string) func(string, error) runtime.Value {
	return func(text string, err error) runtime.Value {
		if err != nil {
			return i.Throw(runtime.InternalError, failure+err.Error())
		}
		return i.String(text)
	}
}

func setJWTKeys(i *runtime.Isolate, n NodeActions, in *argReader) runtime.Value {
	issuer, metadata, jwks := in.readText(0), in.readJSON(1), in.readJSON(2)
	if in.failed {
		return runtime.Exception
	}
	if err := n.SetJWTPublicSigningKeys(issuer, metadata, jwks); err != nil {
		// members only see that it failed, as in CCF
		owningInterpreter(i).call.writeLog(slog.LevelError, "gov", err.Error())
		return i.Throw(runtime.InternalError, "set_jwt_public_signing_keys() failed")
	}
	return runtime.Undefined
}

func removeJWTKeys(i *runtime.Isolate, n NodeActions, in *argReader) runtime.Value {
	issuer := in.readText(0)
	if in.failed {
		return runtime.Exception
	}
	if err := n.RemoveJWTPublicSigningKeys(issuer); err != nil {
		return i.Throw(runtime.InternalError, err.Error())
	}
	return runtime.Undefined
}

// Tables of the deployed application (docs/spec/javascript.md, app.json).
const (
	tableModules         = "public:ccf.gov.modules"
	tableBytecode        = "public:ccf.gov.modules_quickjs_bytecode"
	tableBytecodeVersion = "public:ccf.gov.modules_quickjs_version"
)

// EngineVersion marks the bytecode table. Bytecode from there is never executed, whatever its mark:
// the engine does not verify it.
const EngineVersion = "2026-06-04-concordat"

// refreshBytecode compiles every module and replaces the bytecode table. Its purpose is the check
// that all modules compile and find their imports.
func refreshBytecode(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	if err := compileAll(i, owningInterpreter(i).call); err != nil {
		return i.Throw(runtime.InternalError, "Failed to refresh bytecode: "+err.Error())
	}
	return runtime.Undefined
}

type compileError struct {
	module, reason, location string
	inherited                bool // from a module that it imports
}

func (e *compileError) Error() string {
	return "Unable to serialize bytecode for JS module '" + e.module + "'"
}

// compileTimePerByte is the compile time allowed for each byte, added to the time of scripts. It is
// six times what an idle core takes.
const compileTimePerByte = time.Microsecond

// skipsCheck reports whether a replay takes the node's word that a source compiles, because this
// process may not compile it. The replay still compares all other effects of the proposal.
func (c *callState) skipsCheck(source []byte) bool {
	return c.host.Record != nil && c.host.Record.Replay && runtime.Refuses(source)
}

// compileAll compiles in an interpreter of its own, without other globals.
func compileAll(caller *runtime.Isolate, c *callState) error {
	var names []string
	sources, extraTime := map[string][]byte{}, time.Duration(0)
	c.host.Tx.Map(tableModules).ForEach(func(k, v []byte) bool {
		names = append(names, string(k))
		sources[string(k)] = v
		extraTime += time.Duration(len(v)) * compileTimePerByte
		return true
	})
	if slices.ContainsFunc(names, func(name string) bool { return c.skipsCheck(sources[name]) }) {
		return nil
	}
	var compiled map[string][]byte
	err := caller.WithClockPaused(func() error {
		return runInNestedIsolate(caller, extraTime, func(i *runtime.Isolate) (err error) {
			compiled, err = compileModules(i, names, sources)
			return err
		})
	})
	if err != nil {
		return err
	}
	table := c.host.Tx.Map(tableBytecode)
	table.Clear()
	for _, name := range names {
		table.Put([]byte(name), compiled[name])
	}
	c.host.Tx.Map(tableBytecodeVersion).Put([]byte(ledger.SingleKey), []byte(EngineVersion))
	return nil
}

// compileSet has the modules of an application that is compiled as a check. Each module is compiled
// once, however many import it, and not at all if this process has compiled these sources before.
type compileSet struct {
	sources, compiled map[string][]byte
	origin            *codecache.Origin
	shared            *codecache.Reader
}

// moduleSource implements runtime.Source.
func (c compileSet) moduleSource(name string) ([]byte, bool) {
	s, ok := c.sources[name]
	return s, ok
}

// Get implements runtime.Bytecode.
func (c compileSet) Get(name string) ([]byte, bool) {
	code, ok := c.compiled[name]
	if !ok {
		if code, ok = c.shared.Get(name); ok {
			c.compiled[name] = code
		}
	}
	return code, ok
}

// Put implements runtime.Bytecode.
func (c compileSet) Put(name string, code []byte) {
	c.compiled[name] = code
	compiledModules.Put(c.origin, name, code)
}

// compileModules compiles modules by their stored names, in this order. The isolate must have run
// no script.
func compileModules(i *runtime.Isolate, names []string,
	sources map[string][]byte) (map[string][]byte, error) {
	c := compileSet{
		sources: sources, compiled: map[string][]byte{}, origin: codecache.NewOrigin(sources),
	}
	c.shared = compiledModules.NewReader(c.moduleSource)
	i.SetModules(c.moduleSource, c)
	for _, name := range names {
		if i.TimeLeft() == 0 {
			i.AddUsage(runtime.Usage{Aborted: true})
			return nil, errors.New("compiling takes longer than it may: try again when this machine has less to do")
		}
		if c.compiled[name] != nil {
			continue // another module imports it
		}
		if v, _ := i.LoadModule(name); v.IsException() {
			return nil, takeCompileError(i, name)
		}
		if c.compiled[name] == nil {
			return nil, &compileError{module: name}
		}
	}
	return c.compiled, nil
}

// takeCompileError returns the reason why a module does not compile.
func takeCompileError(i *runtime.Isolate, name string) *compileError {
	d := (&interpreter{iso: i}).describeException(i.Exception())
	bad := &compileError{module: name, reason: d.Reason}
	if d.Trace != nil {
		bad.location = strings.TrimSpace(*d.Trace)
	}
	if d.Reason == "null" { // the module loader throws no exception of its own
		bad.inherited, bad.reason = true,
			"a module that it imports, directly or not, is missing or does not compile"
	}
	return bad
}

// Compile makes the bytecode of an application that is installed without governance, by the
// modules' stored names. Its limits are never below the default ones. An error names the module
// that does not compile, or whose imports are missing, and the reason.
func Compile(ctx context.Context, sources map[string][]byte,
	l Limits) (compiled map[string][]byte, err error) {
	i, err := runtime.New()
	if err != nil {
		return nil, err
	}
	defer i.Close()
	err = i.Run(ctx, l.atLeast(DefaultLimits).toRuntime(), func() (err error) {
		compiled, err = compileModules(i, slices.Sorted(maps.Keys(sources)), sources)
		return err
	})
	var bad *compileError
	switch {
	case errors.As(err, &bad):
		if bad.inherited {
			bad = findBrokenImport(ctx, sources, l, bad)
		}
		return nil, fmt.Errorf("module '%s' does not compile: %s", bad.module,
			strings.TrimSpace(bad.reason+" "+bad.location))
	case err == nil && i.Canceled():
		return nil, ctx.Err()
	}
	return compiled, err
}

// findBrokenImport finds the module that does not compile by itself, and whose importers do not
// compile either.
func findBrokenImport(ctx context.Context, sources map[string][]byte, l Limits,
	found *compileError) *compileError {
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		i, err := runtime.New()
		if err != nil {
			return found
		}
		missing := ""
		_ = i.Run(ctx, l.atLeast(DefaultLimits).toRuntime(), func() error {
			i.SetModules(func(name string) ([]byte, bool) {
				s, ok := sources[name]
				if !ok {
					missing = name
				}
				return s, ok
			}, nil)
			if v := i.CompileModule(name, sources[name]); v.IsException() {
				found = takeCompileError(i, name)
			}
			if found.inherited && missing != "" {
				found = &compileError{
					module: name, reason: "it imports, directly or not, '" + missing +
						"', which is not there", inherited: true,
				}
			}
			return nil
		})
		i.Close()
		if !found.inherited {
			return found
		}
	}
	return found
}

// runInNestedIsolate runs f for a governance script in an interpreter without ccf. It gets the
// script's memory limit again, its inputs, its remaining steps and time, and extraTime.
func runInNestedIsolate(caller *runtime.Isolate, extraTime time.Duration,
	f func(i *runtime.Isolate) error) error {
	c := owningInterpreter(caller).call
	i, err := runtime.New()
	if err != nil {
		caller.AddUsage(runtime.Usage{Aborted: true})
		return err
	}
	defer i.Close()
	meter := nestedMeter{caller: caller}
	defer meter.charge(0)
	if !i.SetMeter(meter.charge) {
		return runtime.ErrOverBudget
	}
	i.State = &interpreter{iso: i, call: c}
	limits := DefaultLimits.toRuntime()
	// the rest is for the calling script, to report the error
	limits.Time = caller.TimeLeft()*9/10 + extraTime
	limits.Steps = caller.StepsLeft() - caller.StepsLeft()/10
	err = i.Run(c.ctx, limits, func() error {
		global := i.Global()
		defer i.Free(global)
		if !installEntropy(i, global) || !installUTCDate(i, global) {
			return runtime.ErrNoMemory
		}
		return f(i)
	})
	caller.AddUsage(i.Usage())
	return err
}

// exportSignature has the requirements of validateConstitution for one export.
type exportSignature struct {
	name             string
	minArgs, maxArgs int32
	expected         string
}

var constitutionExports = []exportSignature{
	{"apply", 2, 2, "2 args (proposal, proposal_id)"},
	{"resolve", 3, 4, "between 3 and 4 args (proposal, proposer_id, votes[, proposal_id])"},
	{"validate", 1, 1, "1 arg (input)"},
}

// constitutionName is the module's name in messages.
const constitutionName = "proposed constitution"

func validateConstitution(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	if !args[0].IsString() {
		return i.Throw(runtime.TypeError, "constitution is not a string")
	}
	text, ok := toText(i, args[0])
	if !ok {
		return runtime.Exception
	}
	if text == "" {
		return i.Throw(runtime.TypeError, "constitution is empty")
	}
	if owningInterpreter(i).call.skipsCheck([]byte(text)) {
		return runtime.True
	}
	errText := ""
	err := runInNestedIsolate(i, 0, func(b *runtime.Isolate) error {
		errText = checkConstitution(b, text)
		return nil
	})
	switch {
	case err != nil:
		return i.Throw(runtime.InternalError, err.Error())
	case errText != "":
		return i.Throw(runtime.TypeError, errText)
	}
	return runtime.True
}

// checkConstitution evaluates a constitution and returns the text of its first error. Exceptions of
// its top level are ignored, as in CCF.
func checkConstitution(i *runtime.Isolate, text string) string {
	missing := func(name, why string) string {
		return "proposed constitution does not export a function named " + name + ": " + why
	}
	m := i.CompileModule(constitutionName, []byte(text))
	if m.IsException() {
		return missing(constitutionExports[0].name, "Failed to compile "+constitutionName)
	}
	if i.Evaluate(m).IsException() {
		return missing(constitutionExports[0].name, "Failed to execute "+constitutionName)
	}
	if i.TimedOut() { // it could never be replaced: every proposal would have to load it first
		return "proposed constitution does not finish while it is loaded: " +
			messageTimedOut
	}
	for _, s := range constitutionExports {
		f, why := findExportedFunction(i, m, constitutionName, s.name)
		if why != "" {
			return missing(s.name, why)
		}
		n, _ := i.ToInt32(i.Get(f, nameLength))
		if n < s.minArgs || n > s.maxArgs {
			return "proposed constitution exports function " + s.name + " with " +
				formatArgCount(n) + ", expected " + s.expected
		}
	}
	return ""
}

func formatArgCount(n int32) string { return escape.Plural(int(n), "arg", "args") }
