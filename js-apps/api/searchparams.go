package api

import "concordat/js-apps/runtime"

var nameSearchParams = runtime.NewName("searchParams")

// searchFunctions are the reading methods of URLSearchParams, for the query of the present request.
var searchFunctions = []hostFunction{
	newHostFunction("get", 1, byParamName(func(i *runtime.Isolate, values []any) runtime.Value {
		if len(values) == 0 {
			return runtime.Null
		}
		return toScriptValue(i, values[0])
	})),
	newHostFunction("getAll", 1, byParamName(arrayArgument)),
	newHostFunction("has", 1, byParamName(func(_ *runtime.Isolate, values []any) runtime.Value {
		return runtime.Bool(len(values) > 0)
	})),
	newHostFunction("entries", 0, requireNoArgs(markImpure(searchEntries))),
}

func searchParams(i *runtime.Isolate) []Param {
	if r := owningInterpreter(i).call.req; r != nil {
		return r.SearchParams
	}
	return nil
}

// byParamName serves a method whose result comes from the values of one parameter.
func byParamName(result func(i *runtime.Isolate, values []any) runtime.Value) runtime.HostFunc {
	return requireArgs(1, markImpure(func(i *runtime.Isolate, _ runtime.Value,
		args []runtime.Value) runtime.Value {
		if !args[0].IsString() {
			return i.Throw(runtime.TypeError, wantString)
		}
		name, ok := i.Text(args[0])
		if !ok {
			return runtime.Exception
		}
		var values []any
		for _, p := range searchParams(i) {
			if p.Name == name {
				values = append(values, p.Value)
			}
		}
		return result(i, values)
	}))
}

// searchEntries returns an array of [name, value].
func searchEntries(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	var pairs []any
	for _, p := range searchParams(i) {
		pairs = append(pairs, []any{p.Name, p.Value})
	}
	return arrayArgument(i, pairs)
}
