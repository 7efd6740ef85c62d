package runtime

import lib "modernc.org/libquickjs"

// IsDate reports whether v is a Date object.
func (i *Isolate) IsDate(v Value) bool {
	return v.IsObject() &&
		lib.XJS_GetClassID(i.tls, lib.TJSValue(v)) == lib.TJSClassID(lib.EJS_CLASS_DATE)
}

// ToFloat converts to a number; !ok means that an exception is pending.
func (i *Isolate) ToFloat(v Value) (f float64, ok bool) {
	p := i.pushResults()
	defer i.popResults(p)
	ok = lib.XJS_ToFloat64(i.tls, i.ctx, p, lib.TJSValue(v)) == 0
	return *ptrAt[float64](i, p), ok
}

// ToPrimitive is ECMAScript's conversion without a hint, which the engine does not export. v stays
// the caller's.
func (i *Isolate) ToPrimitive(v Value) Value {
	if !v.IsObject() {
		return i.Dup(v)
	}
	exotic := Value(lib.XJS_GetPropertyInternal(i.tls, i.ctx, lib.TJSValue(v),
		lib.TJSAtom(lib.EJS_ATOM_Symbol_toPrimitive), lib.TJSValue(v), 0))
	if exotic.IsException() {
		return exotic
	}
	defer i.Free(exotic)
	if exotic.IsUndefined() || exotic.IsNull() {
		return i.ordinaryToPrimitive(v)
	}
	hint := i.String("default")
	if hint.IsException() {
		return hint
	}
	defer i.Free(hint)
	result := i.Call(exotic, v, hint)
	if !result.IsObject() {
		return result
	}
	i.Free(result)
	return i.Throw(TypeError, "toPrimitive")
}

func (i *Isolate) ordinaryToPrimitive(v Value) Value {
	for _, name := range []string{"valueOf", "toString"} {
		method := i.GetText(v, name)
		if method.IsException() {
			return method
		}
		if i.IsFunction(method) {
			result := i.Call(method, v)
			if !result.IsObject() {
				i.Free(method)
				return result
			}
			i.Free(result)
		}
		i.Free(method)
	}
	return i.Throw(TypeError, "toPrimitive")
}
