package api

import (
	"bytes"
	"encoding/json"
	"math"

	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// Names of ccf.rpc, ccf.consensus and their results.
var (
	nameRPC       = runtime.NewName("rpc")
	nameConsensus = runtime.NewName("consensus")
	nameView      = runtime.NewName("view")
	nameSeqno     = runtime.NewName("seqno")
)

var rpcFunctions = []hostFunction{
	newHostFunction("setApplyWrites", 1, requireRPCArg(markImpure(setApplyWrites))),
	newHostFunction("setClaimsDigest", 1, requireRPCArg(markImpure(setClaimsDigest))),
}

// requireRPCArg is for ccf.rpc, whose message has no comma, unlike every other object's.
func requireRPCArg(f runtime.HostFunc) runtime.HostFunc {
	return func(i *runtime.Isolate, this runtime.Value, args []runtime.Value) runtime.Value {
		if len(args) != 1 {
			return i.Throw(runtime.TypeError, "Passed "+itoa(len(args))+" arguments but expected 1")
		}
		return f(i, this, args)
	}
}

func setApplyWrites(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	apply := i.ToBool(args[0])
	c := owningInterpreter(i).call
	c.applyWrites = &apply
	if c.host.OnApplyWrites != nil {
		c.host.OnApplyWrites(apply)
	}
	return runtime.Undefined
}

func setClaimsDigest(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	b, ok := i.Buffer(args[0])
	switch {
	case !ok:
		return i.Throw(runtime.TypeError, wantBuffer)
	case len(b) != len(ledger.Digest{}):
		return i.Throw(runtime.TypeError,
			wantBuffer+" of the right size: "+itoa(len(ledger.Digest{})))
	}
	d := ledger.Digest(b)
	owningInterpreter(i).call.claims = &d
	return runtime.Undefined
}

var consensusFunctions = []hostFunction{
	newHostFunction("getLastCommittedTxId", 0,
		requireArgs(0, withConsensusView("", lastCommitted))),
	newHostFunction("getStatusForTxId", 2,
		requireArgs(2, withConsensusView("Invalid view or seqno: cannot be negative",
			statusForTxID))),
	newHostFunction("getViewForSeqno", 1,
		requireArgs(1, withConsensusView("Invalid seqno: cannot be negative", viewForSeqno))),
}

func withConsensusView(negative string, f func(*runtime.Isolate, ConsensusView,
	[]uint64) runtime.Value) runtime.HostFunc {
	return withHostView(negative, "No consensus available", func(h *Host) ConsensusView {
		return h.Consensus
	}, f)
}

// withHostView serves functions of integers that use a part of the host. The part may be missing.
func withHostView[V any](negative, missing string, part func(*Host) V,
	f func(*runtime.Isolate, V, []uint64) runtime.Value) runtime.HostFunc {
	return markImpure(func(i *runtime.Isolate, _ runtime.Value,
		args []runtime.Value) runtime.Value {
		n, ok := toUnsignedArgs(i, args, negative)
		if !ok {
			return runtime.Exception
		}
		v := part(owningInterpreter(i).call.host)
		if any(v) == nil {
			return i.Throw(runtime.InternalError, missing)
		}
		return f(i, v, n)
	})
}

func lastCommitted(i *runtime.Isolate, c ConsensusView, _ []uint64) runtime.Value {
	id := c.LastCommitted()
	b := buildObject(i)
	b.set(nameView, runtime.Int64(int64(id.View)))
	b.set(nameSeqno, runtime.Int64(int64(id.Seqno)))
	return b.obj
}

// toUnsignedArgs converts all arguments before it checks their signs.
func toUnsignedArgs(i *runtime.Isolate, args []runtime.Value, negative string) ([]uint64, bool) {
	out := make([]uint64, len(args))
	bad := false
	for k, a := range args {
		n, ok := i.ToInt64(a)
		if !ok {
			return nil, false
		}
		bad = bad || n < 0
		out[k] = uint64(n)
	}
	if bad {
		i.Throw(runtime.RangeError, negative)
		return nil, false
	}
	return out, true
}

func statusForTxID(i *runtime.Isolate, c ConsensusView, n []uint64) runtime.Value {
	status, err := c.Status(ledger.TxID{View: n[0], Seqno: n[1]})
	if err != nil {
		return i.Throw(runtime.InternalError, "Failed to get status for txid: "+err.Error())
	}
	return i.String(status)
}

func viewForSeqno(_ *runtime.Isolate, c ConsensusView, n []uint64) runtime.Value {
	view, ok := c.ViewAt(n[0])
	if !ok {
		return runtime.Null
	}
	return runtime.Int64(int64(view))
}

// Names of concordat.index and its results.
var (
	nameConcordat = runtime.NewName("concordat")
	nameIndex     = runtime.NewName("index")
	nameSeqnos    = runtime.NewName("seqnos")
	nameThrough   = runtime.NewName("through")
)

var indexFunctions = []hostFunction{
	newHostFunction("getSeqnos", 4, requireArgsBetween(4, 5, withIndexedKey(getSeqnos))),
	newHostFunction("getLastSeqno", 3, requireArgs(3, withIndexedKey(getLastSeqno))),
}

// concordatFeatures are the optional parts of the global concordat, and the web globals. CCF has
// none of them.
type concordatFeatures struct{ index, models, web bool }

func (h *Host) concordatFeatures() concordatFeatures {
	return concordatFeatures{h.Index != nil, h.Models != nil, h.WebGlobals}
}

// installConcordatGlobal adds the global concordat of applications.
func (it *interpreter) installConcordatGlobal(features concordatFeatures) bool {
	i := it.iso
	global, concordat := i.Global(), i.NewObject()
	defer i.Free(global)
	if !features.index && !features.models {
		i.Retain(yieldingGlobalIndex, i.Dup(concordat))
	}
	return (!features.index || i.Set(concordat, nameIndex, newFunctionObject(i, indexFunctions))) &&
		(!features.models || i.Set(concordat, nameModels, newFunctionObject(i, modelsFunctions))) &&
		i.Set(concordat, nameErasure, newFunctionObject(i, erasureFunctions)) &&
		i.Set(concordat, nameEvents, newFunctionObject(i, eventFunctions)) &&
		i.Set(concordat, nameJobs, newFunctionObject(i, jobFunctions)) &&
		i.Set(concordat, nameKV, newFunctionObject(i, rangeFunctions)) &&
		i.Set(concordat, nameNode, newFunctionObject(i, selfFunctions)) &&
		installFunctions(i, concordat, timeFunctions) &&
		installFunctions(i, concordat, paddingFunctions) &&
		i.Set(global, nameConcordat, concordat)
}

// indexLookup is a function of concordat.index. Its arguments are a map, a key and numbers.
type indexLookup func(i *runtime.Isolate, index IndexView, name string, key []byte,
	n []uint64) (runtime.Value, error)

// withIndexedKey converts the arguments of a lookup, and checks that the script may read the map.
func withIndexedKey(f indexLookup) runtime.HostFunc {
	return markImpure(func(i *runtime.Isolate, _ runtime.Value,
		args []runtime.Value) runtime.Value {
		name, ok := i.Text(args[0])
		if !ok {
			return runtime.Exception
		}
		key, ok := i.Buffer(args[1])
		if !ok {
			return i.Throw(runtime.TypeError, wantBuffer)
		}
		key = bytes.Clone(key) // converting the others may run scripts, which may detach it
		n, ok := toUnsignedArgs(i, args[2:], "Invalid seqno: cannot be negative")
		if !ok {
			return runtime.Exception
		}
		h := owningInterpreter(i).call.host
		if r := h.historicalRights(name); !r.read {
			return i.Throw(runtime.TypeError, "Cannot look up "+name+" in the index. "+r.explanation)
		}
		if h.Index == nil {
			return i.Throw(runtime.InternalError, "No index available")
		}
		v, err := f(i, h.Index, name, key, n)
		if err != nil {
			h.HistoryErr = err
			return i.Throw(runtime.InternalError, "Failed to look up the index: "+err.Error())
		}
		return v
	})
}

// getSeqnos implements concordat.index.getSeqnos(map, key, first, last, limit).
func getSeqnos(i *runtime.Isolate, index IndexView, name string, key []byte,
	n []uint64) (runtime.Value, error) {
	limit := 0
	if len(n) > 2 {
		limit = int(min(n[2], math.MaxInt32))
	}
	list, through, err := index.Find(name, key, n[0], n[1], limit)
	if err != nil {
		return runtime.Null, err
	}
	return seqnosObject(i, list, through), nil
}

// getLastSeqno implements concordat.index.getLastSeqno(map, key, last).
func getLastSeqno(_ *runtime.Isolate, index IndexView, name string, key []byte,
	n []uint64) (runtime.Value, error) {
	seqno, complete, err := index.FindLast(name, key, n[0])
	if !complete {
		return runtime.Null, err
	}
	return runtime.Int64(int64(seqno)), err
}

func seqnosObject(i *runtime.Isolate, list []ledger.Seqno, through ledger.Seqno) runtime.Value {
	b := buildObject(i)
	b.set(nameSeqnos, buildArray(i, len(list), func(k int) runtime.Value {
		return runtime.Int64(int64(list[k]))
	}))
	b.set(nameThrough, runtime.Int64(int64(through)))
	return b.obj
}

// Globals are the objects of a compiled-in application that scripts find beside ccf, by name.
type Globals map[string]Global

// Global has the functions of one object.
type Global struct {
	Texts     map[string]string
	Functions map[string]Native
}

// Native is a function of the application. It gets its arguments as texts, and its result is
// converted by JSON. An error is thrown.
type Native func(tx *kv.Tx, args []string) (any, error)

// nativeDispatcher calls every Native: scripts get a closure with its name.
var nativeDispatcher = newHostFunction("call", 2, markImpure(callNative))

const bindNativeSource = "(call, object, name) => (...args) => call(object, name, ...args)"

// installAppGlobals adds the globals of the application.
func (it *interpreter) installAppGlobals() bool {
	if len(it.appGlobals) == 0 {
		return true
	}
	i := it.iso
	global, call, bind := i.Global(),
		i.NewFunction(nativeDispatcher.id, nativeDispatcher.name, nativeDispatcher.args),
		i.Eval("own", bindNativeSource)
	defer func() { i.Free(global); i.Free(call); i.Free(bind) }()
	for name, o := range it.appGlobals {
		object := i.NewObject()
		ok := !object.IsException()
		for member, text := range o.Texts {
			ok = ok && i.SetText(object, member, i.String(text))
		}
		for member := range o.Functions {
			of, called := i.String(name), i.String(member)
			ok = ok && i.SetText(object, member, i.Call(bind, runtime.Undefined, call, of, called))
			i.Free(of)
			i.Free(called)
		}
		if !i.SetText(global, name, object) || !ok {
			return false
		}
	}
	return true
}

func callNative(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	texts := make([]string, len(args))
	for k, a := range args {
		var ok bool
		if texts[k], ok = i.Text(a); !ok {
			return runtime.Exception
		}
	}
	it := owningInterpreter(i)
	if len(texts) < 2 {
		return i.Throw(runtime.TypeError, "No such function")
	}
	f := it.appGlobals[texts[0]].Functions[texts[1]]
	if f == nil {
		return i.Throw(runtime.TypeError, "No such function")
	}
	result, err := f(it.call.host.Tx, texts[2:])
	if err != nil {
		return i.Throw(runtime.InternalError, err.Error())
	}
	b, err := json.Marshal(result)
	if err != nil {
		return i.Throw(runtime.InternalError, err.Error())
	}
	return i.ParseJSON(b, texts[1])
}
