package api

import (
	"bytes"
	"errors"
	"strconv"
	"strings"

	"concordat/js-apps/jscrypto"
	"concordat/js-apps/runtime"
)

func itoa(n int) string { return strconv.Itoa(n) }

// Texts of the errors every converter shares.
const (
	wantString  = "Argument must be a string"
	wantBuffer  = "Argument must be an ArrayBuffer"
	wantBuffers = "Arguments must be ArrayBuffers"
)

// jsonName is the file name in a SyntaxError of bufToJsonCompatible.
const jsonName = "<json>"

var convertFunctions = []hostFunction{
	newHostFunction("strToBuf", 1, requireArgs(1, strToBuf)),
	newHostFunction("bufToStr", 1, requireArgs(1, bufToStr)),
	newHostFunction("jsonCompatibleToBuf", 1, requireArgs(1, jsonCompatibleToBuf)),
	newHostFunction("bufToJsonCompatible", 1, requireArgs(1, bufToJSONCompatible)),
	newHostFunction("enableUntrustedDateTime", 1, requireArgs(1, enableUntrustedDateTime)),
	newHostFunction("enableMetricsLogging", 1, requireArgs(1, markImpure(enableMetricsLogging))),
	newHostFunction("pemToId", 1, requireArgs(1, pemToID)),
	newHostFunction("tcbHexToPolicy", 2, requireArgs(2, tcbHexToPolicy)),
}

// toText returns ToString(v); !ok means that an exception is pending.
func toText(i *runtime.Isolate, v runtime.Value) (string, bool) {
	s, ok := i.Text(v)
	return cutLegacyNUL(i, s), ok
}

// cutLegacyNUL cuts a text at its first NUL if the script uses legacy values. Otherwise it returns
// the whole text.
func cutLegacyNUL(i *runtime.Isolate, s string) string {
	if k := strings.IndexByte(s, 0); k >= 0 && usesLegacyValues(i) {
		return s[:k]
	}
	return s
}

// toPEM returns a key or a certificate. An object is refused: as a text, every buffer is the same.
func toPEM(i *runtime.Isolate, v runtime.Value) (string, bool) {
	if v.IsObject() && !usesLegacyValues(i) {
		i.Throw(runtime.TypeError, wantString)
		return "", false
	}
	return toText(i, v)
}

// argReader reads the arguments of a call in turn. After the first error, whose exception is then
// pending, it reads no more.
type argReader struct {
	i      *runtime.Isolate
	values []runtime.Value
	failed bool
}

// readArg converts argument n, unless an earlier one has failed.
func readArg[T any](a *argReader, n int, read func(*runtime.Isolate,
	runtime.Value) (T, bool)) (out T) {
	if a.failed {
		return out
	}
	out, ok := read(a.i, a.values[n])
	a.failed = !ok
	return out
}

func (a *argReader) readText(n int) string  { return readArg(a, n, toText) }
func (a *argReader) readPEM(n int) string   { return readArg(a, n, toPEM) }
func (a *argReader) readBytes(n int) []byte { return readArg(a, n, toBytes) }
func (a *argReader) readJSON(n int) []byte  { return readArg(a, n, toJSON) }
func (a *argReader) readDays(n int) uint64  { return readArg(a, n, toDays) }

// isGiven reports whether an optional argument is present and not undefined.
func (a *argReader) isGiven(n int) bool { return n < len(a.values) && !a.values[n].IsUndefined() }

func strToBuf(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	if !args[0].IsString() {
		return i.Throw(runtime.TypeError, wantString)
	}
	return textBuffer(i, args[0])
}

// textBuffer returns the UTF-8 of a string as an ArrayBuffer.
func textBuffer(i *runtime.Isolate, v runtime.Value) runtime.Value {
	var small [256]byte
	b, ok := i.AppendText(small[:0], v)
	if !ok {
		return runtime.Exception
	}
	if k := bytes.IndexByte(b, 0); k >= 0 && usesLegacyValues(i) {
		b = b[:k]
	}
	return i.NewBuffer(b)
}

func bufToStr(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	b, ok := i.Buffer(args[0])
	if !ok {
		return i.Throw(runtime.TypeError, wantBuffer)
	}
	return i.StringFromBytes(b)
}

func jsonCompatibleToBuf(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	s := stringifyJSON(i, args[0])
	defer i.Free(s)
	switch {
	case s.IsException():
		return s
	case !s.IsString():
		return i.Throw(runtime.TypeError, wantString)
	}
	return textBuffer(i, s)
}

func bufToJSONCompatible(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	b, ok := i.Buffer(args[0])
	if !ok {
		return i.Throw(runtime.TypeError, wantBuffer)
	}
	return parseJSON(i, b, jsonName)
}

// ccfJSONMessages replaces texts of JSON errors by those of CCF's engine release, in errors that
// host functions pass on.
var ccfJSONMessages = map[string]string{
	"Unexpected end of JSON input":            "unexpected end of input",
	"Bad UTF-8 sequence":                      "invalid UTF-8 sequence",
	"Bad control character in string literal": "invalid character in a JSON string",
	"Unexpected number":                       "unexpected token: '0'",
	"Do not know how to serialize a BigInt":   "bigint are forbidden in JSON.stringify",
}

var nameMessage = runtime.NewName("message")

// rethrowWithCCFMessage changes the message of the pending exception.
func rethrowWithCCFMessage(i *runtime.Isolate) runtime.Value {
	e := i.Exception()
	if i.IsError(e) {
		m := i.Get(e, nameMessage)
		defer i.Free(m)
		if text, ok := i.Text(m); ok && m.IsString() && ccfJSONMessages[text] != "" &&
			!i.Define(e, nameMessage, i.String(ccfJSONMessages[text]),
				runtime.Writable|runtime.Configurable) {
			i.Free(e)
			return runtime.Exception
		}
	}
	return i.ThrowValue(e)
}

func parseJSON(i *runtime.Isolate, text []byte, name string) runtime.Value {
	v := i.ParseJSONWith(tryParseJSON, text, name)
	if v.IsException() {
		return rethrowWithCCFMessage(i)
	}
	return v
}

func stringifyJSON(i *runtime.Isolate, v runtime.Value) runtime.Value {
	s := i.Stringify(v)
	if s.IsException() && !i.TimedOut() {
		return rethrowWithCCFMessage(i)
	}
	return s
}

// enableUntrustedDateTime has no effect since CCF 7: Date always shows real time.
func enableUntrustedDateTime(i *runtime.Isolate, _ runtime.Value,
	args []runtime.Value) runtime.Value {
	return runtime.Bool(i.ToBool(args[0]))
}

// enableMetricsLogging returns the previous setting.
func enableMetricsLogging(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	if !args[0].IsBool() {
		return i.Throw(runtime.TypeError, "First argument must be a boolean")
	}
	it := owningInterpreter(i)
	was := it.logMetrics
	it.logMetrics = args[0].BoolValue()
	return runtime.Bool(was)
}

func pemToID(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	text, ok := toPEM(i, args[0])
	if !ok {
		return runtime.Exception
	}
	id, err := jscrypto.PEMToID(text)
	if err != nil {
		return throwCrypto(i, err)
	}
	return i.String(id)
}

// Members of a TCB policy.
var (
	nameHexstring  = runtime.NewName("hexstring")
	nameMicrocode  = runtime.NewName("microcode")
	nameSNPVersion = runtime.NewName("snp")
	nameTEE        = runtime.NewName("tee")
	nameBootLoader = runtime.NewName("boot_loader")
	nameFMC        = runtime.NewName("fmc")
)

func tcbHexToPolicy(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	in := argReader{i: i, values: args}
	cpuid, tcb := in.readText(0), in.readText(1)
	if in.failed {
		return runtime.Exception
	}
	p, err := jscrypto.SplitTCB(cpuid, tcb)
	if err != nil {
		return throwCrypto(i, err)
	}
	object := buildObject(i)
	object.set(nameHexstring, i.String(p.Hexstring))
	for _, m := range []struct {
		name  runtime.Name
		value *uint8
	}{
		{nameMicrocode, p.Microcode}, {nameSNPVersion, p.SNP}, {nameTEE, p.TEE},
		{nameBootLoader, p.BootLoader}, {nameFMC, p.FMC},
	} {
		if m.value != nil {
			object.set(m.name, runtime.Int(int32(*m.value)))
		}
	}
	return object.obj
}

// throwCrypto throws an error of package jscrypto.
func throwCrypto(i *runtime.Isolate, err error) runtime.Value {
	var e *jscrypto.Error
	if !errors.As(err, &e) {
		return i.Throw(runtime.InternalError, err.Error())
	}
	switch e.Kind {
	case jscrypto.HostError:
		return owningInterpreter(i).throwHostError(e.Message)
	case jscrypto.TypeError:
		return i.Throw(runtime.TypeError, e.Message)
	case jscrypto.RangeError:
		return i.Throw(runtime.RangeError, e.Message)
	}
	return i.Throw(runtime.InternalError, e.Message)
}
