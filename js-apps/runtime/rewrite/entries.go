package main

import "strings"

// entries are the functions that package runtime calls. All that they cannot reach is dropped, and
// with it QuickJS's modules std and os.
var entries = strings.Fields(`
	XFreeValue XJS_AddIntrinsicBaseObjects XJS_AddIntrinsicDate XJS_AddIntrinsicEval
	XJS_AddIntrinsicJSON XJS_AddIntrinsicMapSet XJS_AddIntrinsicPromise XJS_AddIntrinsicProxy
	XJS_AddIntrinsicRegExp XJS_AddIntrinsicStringNormalize XJS_AddIntrinsicTypedArrays
	XJS_AtomToString XJS_Call XJS_CallConstructor2 XJS_DefinePropertyGetSet
	XJS_DefinePropertyValue XJS_DefinePropertyValueUint32 XJS_DeleteProperty XJS_Eval
	XJS_EvalFunction XJS_ExecutePendingJob XJS_FreeAtom XJS_FreeCString XJS_FreePropertyEnum
	XJS_GetArrayBuffer XJS_GetClassID XJS_GetException XJS_GetGlobalObject XJS_GetModuleNamespace
	XJS_GetOwnPropertyNames XJS_GetPropertyInternal XJS_GetPropertyUint32 XJS_HasProperty
	XJS_IsError XJS_IsFunction XJS_IsJobPending XJS_JSONStringify XJS_NewArray XJS_NewArrayBuffer
	XJS_NewAtomLen XJS_NewCFunction2 XJS_NewClass XJS_NewContextRaw XJS_NewObject
	XJS_NewObjectProtoClass XJS_NewRuntime2 XJS_NewStringLen XJS_ParseJSON XJS_PromiseResult
	XJS_PromiseState XJS_ReadObject XJS_ResolveModule XJS_RunGC XJS_SetGCThreshold
	XJS_SetInterruptHandler XJS_SetMemoryLimit XJS_SetModuleLoaderFunc XJS_SetPropertyFunctionList
	XJS_SetStripInfo XJS_SetUncatchableException XJS_Throw XJS_ThrowInternalError
	XJS_ThrowOutOfMemory XJS_ThrowRangeError XJS_ThrowReferenceError XJS_ThrowSyntaxError
	XJS_ThrowTypeError XJS_ToBool XJS_ToCStringLen2 XJS_ToFloat64 XJS_ToInt32 XJS_ToInt64
	XJS_ToString XJS_ValueToAtom XJS_WriteObject XSetProperty Xjs_free Xjs_free_rt Xjs_malloc
	Xjs_malloc_rt Xjs_malloc_usable_size_rt

	XJS_NewBigUint64 XJS_ToInt64Ext
	XPlantedRead XPlantedWrite XPlantedCopy XPlantedCall XPlantedRecursion`)

// plantedFaults stand for the worst that a defect of the engine can give to a script. They are
// confined like the rest. Only programs with the build tag planted refer to them, and the linker
// leaves them out of all others.
const plantedFaults = `
func XPlantedRead(tls *libc.TLS, p uintptr) uint64 { return *(*uint64)(unsafe.Pointer(p)) }

func XPlantedWrite(tls *libc.TLS, p uintptr, v uint64) { *(*uint64)(unsafe.Pointer(p)) = v }

func XPlantedCopy(tls *libc.TLS, to, from uintptr, n uint64) { libc.Xmemcpy(tls, to, from, n) }

func XPlantedCall(tls *libc.TLS, f, ctx, p uintptr) {
	(*(*func(*libc.TLS, uintptr, uintptr))(unsafe.Pointer(&struct{ uintptr }{f})))(tls, ctx, p)
}

func XPlantedRecursion(tls *libc.TLS, n uint64) uint64 { return XPlantedRecursion(tls, n+1) + 1 }
`
