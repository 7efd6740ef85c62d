package api

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"concordat/js-apps/runtime"
	"concordat/ledger/base/clock"
)

// Endpoint names the handler of a request.
type Endpoint struct {
	// Module is the stored name, with its leading slash; Function is one of its exports.
	Module, Function string
	// Method and Route are for the log line after the request.
	Method, Route string
	// ReuseKey, when set, keeps the interpreter for the next request with the same key and access.
	ReuseKey *string
	// Await waits for a promise that the handler returns, and responds with its result. Without it
	// no job ever runs, as in CCF.
	Await bool
}

// ModuleSource is the deployed application, as seen by one transaction.
type ModuleSource interface {
	// Version changes with the application. It includes the view: after a rollback, another
	// application can have the same seqno. Interpreters of another version are never used.
	Version() string
	// Module returns the source of a module, by its stored name ("/dir/file.js").
	Module(name string) ([]byte, bool)
}

// Limits bound one call.
type Limits struct {
	HeapBytes  uint64
	StackBytes uint64
	Time       time.Duration
	// TotalTime, if set, bounds the whole time of a governance script, loading included. It may be
	// below the floor of Time, since other requests wait for the script.
	TotalTime time.Duration
	// Steps, if set, bounds the loading and the call of a governance script, each. Unlike the
	// limits of time it ends a script at the same point on every machine.
	Steps uint64
}

func (l Limits) toRuntime() runtime.Limits {
	return runtime.Limits{
		HeapBytes: l.HeapBytes, StackBytes: l.StackBytes, Time: l.Time, Steps: l.Steps,
	}
}

// atLeast raises each limit to that of floor.
func (l Limits) atLeast(floor Limits) Limits {
	return Limits{
		max(l.HeapBytes, floor.HeapBytes), max(l.StackBytes, floor.StackBytes),
		max(l.Time, floor.Time), l.TotalTime, l.Steps,
	}
}

// DefaultLimits are in force until set_js_runtime_options changes them. They are also the least
// limits of governance scripts and of loading modules.
var DefaultLimits = Limits{
	HeapBytes:  100 << 20,
	StackBytes: 1 << 20,
	Time:       5 * time.Second,
}

// describeTimeout bounds the formatting of an exception, also after the time limit.
const describeTimeout = 50 * time.Millisecond

// Options is the content of the table js_runtime_options.
type Options struct {
	Limits
	// LogDetails and ReturnDetails are for the caller that sends the response.
	LogDetails, ReturnDetails bool
	// CachedInterpreters bounds the interpreters kept for Endpoint.ReuseKey.
	CachedInterpreters int
}

// DefaultCachedInterpreters is the default of Options.CachedInterpreters.
const DefaultCachedInterpreters = 10

// DefaultOptions returns those in force until set_js_runtime_options changes them.
func DefaultOptions() Options {
	return Options{Limits: DefaultLimits, CachedInterpreters: DefaultCachedInterpreters}
}

// Texts of failures without an exception.
const (
	messageThrown   = "Exception thrown while executing."
	messageTimedOut = "Operation took too long to complete."
	messageNoReuse  = "Cache failed to produce interpreter"
	messageCrashed  = "The JavaScript engine failed."
	messagePending  = "The promise that the endpoint function returned can never be settled: there is nothing left to run."
	outOfMemory     = "InternalError: out of memory"
)

// Call runs one request. The error is about the call itself (context ended, no memory). Errors of
// the script are in Response.Error.
func (a *Apps) Call(ctx context.Context, e Endpoint, m ModuleSource, o Options, req *Request,
	h *Host) (*Response, error) {
	start := clock.Recent()
	c := &callState{ctx: ctx, host: h, req: req}
	out, logMetrics, err := a.callOnLease(c, e, m, o)
	if out == nil {
		return nil, err
	}
	out.Duration = clock.Recent() - start
	if logMetrics && !h.OmitRequestLines {
		c.writeLog(slog.LevelInfo, "js",
			"JS execution complete: Method="+e.Method+", Path="+e.Route+", Status="+
				itoa(out.Status)+", ExecMilliseconds="+itoa(int(out.Duration.Milliseconds())))
	}
	return out, err
}

// callOnLease runs a request on an interpreter, and reports whether its metrics are to be logged.
func (a *Apps) callOnLease(c *callState, e Endpoint, m ModuleSource,
	o Options) (*Response, bool, error) {
	l, failure, err := a.acquire(e, m, o, c)
	if err != nil || failure != nil {
		return &Response{Error: failure}, false, err
	}
	out := &Response{}
	err = l.it.serveMetered(c, e, m, o, out)
	metrics := l.it.logMetrics
	if l.entry != nil && c.touchedSubject() {
		a.endReuse(l, e)
	}
	a.release(l, o)
	switch {
	case errors.Is(err, runtime.ErrOverdue):
		out = &Response{Error: &Failure{HTTPMessage: messageTimedOut, TimedOut: true}}
	case isMemoryLimit(err):
		out = &Response{Error: &Failure{
			HTTPMessage: messageThrown, Details: &Details{Reason: limitReason(err)},
		}}
	case errors.Is(err, runtime.ErrCrashed):
		c.writeLog(slog.LevelError, "js", err.Error())
		return &Response{Error: &Failure{HTTPMessage: messageCrashed, DropWrites: true}}, false, nil
	case err != nil:
		return nil, false, err
	}
	out.ApplyWrites, out.Claims = c.applyWrites, c.claims
	if out.Error != nil && out.Error.Details != nil && o.LogDetails {
		c.writeLog(slog.LevelError, "app", c.detailsForLog(out.Error.Details))
	}
	return out, metrics && out.Error == nil, nil
}

// isMemoryLimit reports whether the limit of heap or stack has ended an interpreter. Callers are
// told the same as for an exception that the script did not catch.
func isMemoryLimit(err error) bool {
	return errors.Is(err, runtime.ErrOutOfHeap) || errors.Is(err, runtime.ErrOutOfStack)
}

// limitReason returns the text of the exception for an error that isMemoryLimit accepts.
func limitReason(err error) string { return "InternalError: " + err.Error() }

// serveMetered serves a call within the memory that its host grants.
func (it *interpreter) serveMetered(c *callState, e Endpoint, m ModuleSource, o Options,
	out *Response) error {
	defer it.iso.SetMeter(nil)
	if !it.iso.SetMeter(c.host.Meter) {
		return runtime.ErrOverBudget
	}
	resettable := it.hasBaseline
	err := it.loadAndCall(c, e, m, o, out)
	if it.iso.OverBudget() && !resettable {
		it.close() // it was stopped in the middle of something
	}
	return err
}

// loadAndCall loads the endpoint's module if necessary and calls the handler.
func (it *interpreter) loadAndCall(c *callState, e Endpoint, m ModuleSource, o Options,
	out *Response) error {
	it.call = c
	defer func() { it.call = nil }()
	_, loaded := it.modules[e.Module]
	if !loaded || it.globalsOnly {
		if err := it.loadEndpoint(c, e, m, o, out); err != nil || out.Error != nil {
			return err
		}
	}
	err := it.iso.Run(c.ctx, o.Limits.toRuntime(), func() error {
		if loaded && it.reused && !it.iso.HeapFull() && it.prepareGlobals(c) != nil {
			it.iso.DropException()
			out.Error = &Failure{HTTPMessage: messageThrown, Details: &Details{Reason: outOfMemory}}
			return nil
		}
		it.setModules(m) // jobs may import
		defer it.dropModules()
		it.callHandler(e, o, out)
		return nil
	})
	if err == nil && it.iso.Canceled() {
		return c.ctx.Err()
	}
	return err
}

// loadEndpoint makes the globals of the request and loads the module. Its limits are never below
// the default ones: CCF has none at all here.
func (it *interpreter) loadEndpoint(c *callState, e Endpoint, m ModuleSource, o Options,
	out *Response) error {
	return it.iso.Run(c.ctx, o.Limits.atLeast(DefaultLimits).toRuntime(), func() error {
		if err := it.prepareGlobals(c); err != nil {
			return err
		}
		if _, ok := it.modules[e.Module]; ok {
			return nil
		}
		it.setModules(m)
		defer it.dropModules()
		it.code.faults.Delete(e.Module)
		module, errText := it.loadModule(e.Module, o)
		if errText == "" && it.wantsBaseline() {
			it.preloadWebGlobals()
		}
		it.loadInterrupted = it.loadInterrupted || it.iso.Canceled() || it.iso.TimedOut()
		switch {
		case it.iso.Canceled(): // what ran of the top level is of no use to anybody
			return c.ctx.Err()
		case c.hostError != "":
			out.Error = &Failure{HTTPMessage: c.hostError, DropWrites: true}
			return nil
		case it.iso.TimedOut():
			out.Error = &Failure{HTTPMessage: messageTimedOut, TimedOut: true}
			it.code.faults.Store(e.Module, messageTimedOut)
			return nil
		case errText != "":
			out.Error = &Failure{HTTPMessage: errText}
			it.code.faults.Store(e.Module, errText)
			return nil
		}
		it.modules[e.Module] = module
		if !it.wantsBaseline() {
			return nil
		}
		return it.saveBaseline()
	})
}

// wantsBaseline reports whether a module that has just loaded is the start of later requests. It is
// not if each request must load it again, or if the interpreter needs no new baseline.
func (it *interpreter) wantsBaseline() bool { return !it.impure && !it.hasBaseline && !it.reused }

// prepareGlobals makes the globals of the request. The first time, a globalsOnly interpreter saves
// them as its baseline, without the historical state.
func (it *interpreter) prepareGlobals(c *callState) error {
	if it.globalsOnly && it.hasBaseline {
		return it.installHistoricalState(c)
	}
	if !it.installRequestGlobals(c) {
		return runtime.ErrNoMemory
	}
	if it.globalsOnly {
		if err := it.saveBaseline(); err != nil {
			return err
		}
	}
	return it.installHistoricalState(c)
}

func (it *interpreter) installHistoricalState(c *callState) error {
	s := c.host.HistoricalState
	if s == nil || it.iso.Set(it.ccf, nameHistoricalState, it.stateObject(s)) {
		return nil
	}
	return runtime.ErrNoMemory
}

// saveBaseline makes the present state the start of all later requests.
func (it *interpreter) saveBaseline() error {
	if err := it.iso.SaveBaseline(); err != nil {
		return err
	}
	it.hasBaseline = true
	return nil
}

// loadModule compiles and evaluates a module. If its top level throws, the handler is still called,
// as in CCF. The exception is logged, since the handler then fails because of a missing
// initialisation, far from the cause.
func (it *interpreter) loadModule(name string, o Options) (m runtime.Value, errText string) {
	i := it.iso
	m, ok := i.LoadModule(name)
	switch {
	case !ok:
		return m, "Module '" + name + "' could not be loaded"
	case m.IsException():
		return m, "Failed to compile module '" + name + "': " +
			it.describeException(i.Exception()).Reason
	}
	it.ranScript = true
	result := i.Evaluate(m)
	defer i.Free(result)
	if result.IsException() {
		return m, "Failed to execute " + name + ": " + it.describeException(i.Exception()).Reason
	}
	if i.PromiseState(result) == runtime.Rejected && it.call.hostError == "" &&
		!i.TimedOut() && !i.Canceled() && !i.OverBudget() {
		it.logTopLevel(name, i.PromiseResult(result), o)
	}
	prepareExports(i, m)
	return m, ""
}

// prepareExports makes a module's object of exports part of the baseline. The engine makes it at
// first use, and keeps it. A failure is reported at each call.
func prepareExports(i *runtime.Isolate, m runtime.Value) {
	if ns := i.Namespace(m); ns.IsException() {
		i.DropException()
	} else {
		i.Free(ns)
	}
}

// logTopLevel logs that loading a module threw, and the exception if exceptions may be logged. It
// takes the value over.
func (it *interpreter) logTopLevel(name string, thrown runtime.Value, o Options) {
	what := "log_exception_details would show what"
	d := it.describeException(thrown)
	if o.LogDetails {
		what = it.call.detailsForLog(d)
	}
	// A module that has asked the service may only lack an answer, but none gives it a global.
	if !it.askedService || strings.HasPrefix(d.Reason, "ReferenceError") {
		it.code.faults.Store(name, d.Reason)
	}
	it.call.writeLog(slog.LevelWarn, "js",
		"the top level of "+name+", or of a module it imports, threw, and the rest of it did not run: "+what)
}

// findExportedFunction finds a function among the exports of a module.
func findExportedFunction(i *runtime.Isolate, m runtime.Value,
	module, name string) (f runtime.Value, errText string) {
	ns := i.Namespace(m)
	defer i.Free(ns)
	f = i.GetText(ns, name)
	switch {
	case f.IsException():
		i.DropException()
	case f.IsUndefined() && !i.HasText(ns, name):
		return f, "Failed to find export '" + name + "' in module '" + module + "'"
	case i.IsFunction(f):
		return f, ""
	}
	i.Free(f)
	return f, "Export '" + name + "' of module '" + module + "' is not a function"
}

// callHandler calls the handler and turns its result into out.
func (it *interpreter) callHandler(e Endpoint, o Options, out *Response) {
	i := it.iso
	if i.HeapFull() {
		out.Error = &Failure{HTTPMessage: messageThrown, Details: &Details{Reason: outOfMemory}}
		return
	}
	f, errText := findExportedFunction(i, it.modules[e.Module], e.Module, e.Function)
	if errText != "" {
		out.Error = &Failure{HTTPMessage: errText}
		return
	}
	defer it.freeUnlessReset(f)
	result := requestObject(i, it.call.req)
	if !result.IsException() {
		request := result
		result = i.Call(f, runtime.Undefined, request)
		i.Free(request)
	}
	if e.Await {
		result, errText = it.awaitPromise(result, o)
	} else {
		out.Promise = i.PromiseState(result) != runtime.NoPromise
	}
	switch {
	case errText != "":
		out.Error = &Failure{HTTPMessage: errText}
	case result.IsException():
		out.Error = it.exceptionFailure()
	default:
		it.buildResponse(result, o, out)
		it.freeUnlessReset(result)
	}
	it.finalizeResponse(o, out)
}

// freeUnlessReset frees a value at the end of a call, unless the following reset frees it.
func (it *interpreter) freeUnlessReset(v runtime.Value) {
	if !it.hasBaseline {
		it.iso.Free(v)
	}
}

// engineBlockBytes is the size of the blocks from which the engine takes small objects.
const engineBlockBytes = 8 << 10

// awaitPromise runs jobs until a promise is settled, and no longer, under the limits of the call.
// It takes the promise over and returns its result: for a rejection an exception. A value that is
// not a promise is its own result.
//
// When the memory is full while the engine passes a result on to the next promise, the engine drops
// that job and all that depended on it. Without a check here, the missing memory would not be
// reported.
func (it *interpreter) awaitPromise(v runtime.Value,
	o Options) (result runtime.Value, errText string) {
	i := it.iso
	if i.PromiseState(v) == runtime.NoPromise {
		return v, ""
	}
	defer i.Free(v)
	for heap := uint64(0); ; {
		heap = max(heap, i.HeapBytes())
		switch {
		case it.call.hostError != "":
			return i.Throw(runtime.InternalError, it.call.hostError), ""
		case i.PromiseState(v) == runtime.Fulfilled:
			return i.PromiseResult(v), ""
		case i.PromiseState(v) == runtime.Rejected:
			return i.ThrowValue(i.PromiseResult(v)), ""
		}
		ran, ok := i.RunJob()
		switch {
		case !ok:
			return runtime.Exception, ""
		case !ran && heap+engineBlockBytes > o.HeapBytes:
			return i.ThrowOutOfMemory(), ""
		case !ran:
			return runtime.Undefined, messagePending
		}
	}
}

// exceptionFailure returns the failure for the pending exception.
func (it *interpreter) exceptionFailure() *Failure {
	f := &Failure{HTTPMessage: messageThrown, TimedOut: it.iso.TimedOut()}
	f.Details, f.Constructor = it.takeException()
	if f.TimedOut {
		f.HTTPMessage = messageTimedOut
	}
	return f
}

// finalizeResponse decides the final response: an error that ended the whole call replaces all
// other errors.
func (it *interpreter) finalizeResponse(o Options, out *Response) {
	f := out.Error
	switch {
	case it.call.hostError != "":
		out.Error = &Failure{HTTPMessage: it.call.hostError, DropWrites: true}
	case f == nil && it.iso.TimedOut(): // a stopped async function also returns a promise
		out.Error = &Failure{HTTPMessage: messageTimedOut, TimedOut: true}
	case f == nil:
	case it.iso.TimedOut() && !f.TimedOut:
		f.HTTPMessage, f.TimedOut = messageTimedOut, true
	case f.Details != nil && f.HTTPMessage != messageThrown && !f.TimedOut && !o.ReturnDetails:
		f.HTTPMessage += "." // CCF's text depends on the option
	}
	if out.Error != nil {
		out.Status, out.Headers, out.Body, out.HasBody = 0, nil, nil, false
	}
}
