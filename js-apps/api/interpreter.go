package api

import (
	"context"
	"sync/atomic"
	"time"

	"concordat/js-apps/erasure"
	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// interpreter is an isolate with the globals of this package. One call at a time owns it; between
// calls it belongs to the pool of Apps or Scripts, under their lock.
//
// States and transitions:
//
//	new        -> resettable  saveBaseline: a module has loaded without anything impure,
//	                          or, with globalsOnly, the globals are installed
//	resettable -> resettable  reset after each call, before it returns to the pool
//	new        -> closed      its call ended without a baseline: an impure or failed load
//	new        -> reused      an endpoint has a ReuseKey; it is never reset
//	resettable -> reused      the same, and its baseline is dropped
//	any        -> closed      a fault in the engine, eviction, or the end of its generation
//
// Invariant: a call sees what an earlier call changed only in a reused interpreter.
type interpreter struct {
	iso *runtime.Isolate
	// logMetrics is the last value given to enableMetricsLogging. It lives as long as the
	// interpreter.
	logMetrics bool
	// modules are the entry modules already loaded, by name.
	modules map[string]runtime.Value
	// ccf is the global object of that name. Each request adds members.
	ccf        runtime.Value
	appGlobals Globals
	// preloadWeb is a function of the web's globals; nil without them.
	preloadWeb *runtime.Value
	// call is the present call; host functions find it here.
	call *callState
	// askedService means that code ran whose result only a service knows.
	askedService bool
	// impure means that code ran which must run again for each request.
	impure      bool
	hasBaseline bool
	// loadInterrupted means that the top level of a module was stopped half-way, which no later
	// call can repair: the engine runs each once.
	loadInterrupted bool
	// globalsOnly means that the baseline has the globals and no module. A reused interpreter has
	// no baseline.
	globalsOnly, reused bool
	// runsBallots means that scripts of different members take turns in the interpreter.
	runsBallots bool
	// ranScript means that code of the application has run. A reset does not clear it.
	ranScript bool
	// code is shared by the interpreters of one application.
	code *codeCache
	// loader has the source of the present call's modules.
	loader moduleLoader
	// idleBytes is what an idle interpreter has added to poolIdleBytes.
	idleBytes     int64
	poolIdleBytes *atomic.Int64
	// buf is for values between a table and the script.
	buf [valueBufferBytes]byte
}

// callState is one use of an interpreter.
type callState struct {
	ctx  context.Context
	host *Host
	req  *Request // nil for scripts
	gov  bool
	// noTables: the script has no ccf.kv.
	noTables bool
	// cursor is the position in the inputs of host.Record.
	cursor inputCursor

	applyWrites *bool
	claims      *ledger.Digest
	// hostError is set by errors that are C++ exceptions in CCF: the script cannot catch them, and
	// nothing of the call is kept.
	hostError    string
	tables       []openTable
	writtenBytes int // bytes of keys and values
	memory       hostMemory
	// bytes that console printed, or would have printed once the limit was reached
	loggedBytes int
	// ignored has the warnings about options that were logged so far.
	ignored []string
	// inferDeadline is when the inferences of the call must have ended; zero before the first.
	inferDeadline time.Time
	// erasure is nil until the script uses erasable data.
	erasure *erasure.Session
	// lastHistorical is the historical state that was used last.
	lastHistorical struct {
		state *State
		tx    *kv.Tx
	}
}

// openTable is an open table, kept during the call.
type openTable struct {
	name   string
	m      *kv.Map
	rights tableRights
}

// newInterpreter makes an interpreter with everything that does not depend on the request.
// appGlobals has the globals of the compiled-in application.
func newInterpreter(gov bool, features concordatFeatures,
	appGlobals Globals) (*interpreter, error) {
	if !gov && !runtime.HasRoomForApp() {
		return nil, runtime.ErrNoMemory
	}
	iso, err := runtime.New()
	if err != nil {
		return nil, err
	}
	it := &interpreter{
		iso: iso, logMetrics: true, appGlobals: appGlobals, modules: map[string]runtime.Value{},
	}
	iso.State, iso.Clock = it, readClock
	err = iso.Run(context.Background(), DefaultLimits.toRuntime(), func() error {
		if !it.installGlobals(gov) || !gov && !it.installConcordatGlobal(features) ||
			features.web && !it.installWebGlobals() || !it.installAppGlobals() {
			return runtime.ErrNoMemory
		}
		return nil
	})
	if err != nil {
		iso.Close()
		return nil, err
	}
	return it, nil
}

// owningInterpreter returns the interpreter that called a host function.
func owningInterpreter(i *runtime.Isolate) *interpreter { return i.State.(*interpreter) }

func (it *interpreter) close() {
	it.unaccountIdle()
	it.iso.Close()
}

// reset restores an interpreter's baseline.
func (it *interpreter) reset() {
	if it.runsBallots {
		it.iso.ResetAll()
	} else {
		it.iso.Reset()
	}
	it.logMetrics, it.impure, it.askedService, it.loadInterrupted = true, false, false, false
	if it.globalsOnly {
		clear(it.modules)
	}
}

// throwHostError ends the script as a C++ exception ends CCF's.
func (it *interpreter) throwHostError(message string) runtime.Value {
	it.call.hostError = message
	return it.iso.ThrowUncatchable(message)
}

// valueBufferBytes bounds the values that are read without an allocation.
const valueBufferBytes = 1 << 10

// Request is one HTTP request, as a handler sees it.
type Request struct {
	Method string
	// Path is the requested path, Route the matched template below /app, URL the path with "?" and
	// the query if there is one. Query is as sent, or percent-decoded as a whole.
	Path, Route, URL, Query string
	// RawQuery is the query as sent. Handlers only get it when it differs from Query.
	RawQuery string
	// SearchParams are the parameters of the query in their order, each decoded.
	SearchParams []Param
	// Hostname is the Host header, nil without one.
	Hostname *string
	// Headers have lower-case names in ascending order.
	Headers []Header
	// Params are the path parameters in ascending order of name.
	Params []Param
	Body   []byte
	// Caller is nil for an endpoint that declares no policy.
	Caller *Caller
	// PeerDER is the TLS certificate of the client, nil for none.
	PeerDER []byte `json:",omitempty"`
}

// Header is one header field.
type Header struct{ Name, Value string }

// Param is one parameter of path or query.
type Param struct{ Name, Value string }

// Caller is the identity that a policy found, or several for an all_of list.
type Caller struct {
	// Policy is the name of the policy that admitted the caller.
	Policy string
	// ID, Data and Cert are set by the certificate and COSE policies. Data is JSON text; nil means
	// null.
	ID   string
	Data []byte
	Cert string
	// Account outlasts the credential; "" for none. An all_of list has one too.
	Account string
	// Organisation and Subject are set by org_cert, and by an all_of list with it.
	Organisation, Subject string
	// COSEContent is the payload of a user_cose_sign1 envelope.
	COSEContent []byte
	// JWT is set by the jwt policy.
	JWT *JWT
	// AllOf holds one caller for each policy of an all_of list, in ascending
	// order of policy; the other fields are then empty.
	AllOf []*Caller
}

// JWT is a validated token; Header and Payload are JSON text.
type JWT struct {
	KeyIssuer       string
	Header, Payload []byte
}

// Response is the result of a call. Either Error is set, or Status and the rest.
type Response struct {
	Status  int
	Headers []Header // lower-case names, ascending, content-type included
	Body    []byte
	HasBody bool
	// Promise means that the handler returned a promise and the endpoint does not wait for it: no
	// code after the first await ran.
	Promise bool
	// Error is set when the response must be an error.
	Error *Failure
	// ApplyWrites is the handler's choice through ccf.rpc.setApplyWrites; nil means the usual rule
	// (writes are kept for a 2xx status only). It also applies to a Failure, unless its DropWrites
	// is set.
	ApplyWrites *bool
	// Claims is the digest given to ccf.rpc.setClaimsDigest.
	Claims *ledger.Digest
	// Duration is how long the call took.
	Duration time.Duration
}

// Failure is a request that ends in a 500 InternalError.
type Failure struct {
	// HTTPMessage is the text of the error body.
	HTTPMessage string
	// Details, if present, is for the log and, if the service's options say so, for the error body:
	// {"code":"JSException","message":Reason,"trace":Trace}.
	Details *Details
	// Constructor names the class of a thrown Error. A script can set it to any text.
	Constructor string `json:"-"`
	// TimedOut means that the time limit ended the call.
	TimedOut bool
	// DropWrites overrides ApplyWrites: no write of the call may be kept.
	DropWrites bool
}

// Details describes an exception. Trace is nil for values that are not an Error.
type Details struct {
	Reason string
	Trace  *string
}

// String returns the log line for the exception.
func (d *Details) String() string {
	if d.Trace == nil {
		return d.Reason + ": <no trace>"
	}
	return d.Reason + ": " + *d.Trace
}
