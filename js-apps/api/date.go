package api

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"

	"concordat/js-apps/runtime"
)

// The local time of every script is UTC. The engine takes its time zone from the host, so each
// function that would use it is replaced here. A call with a Record also takes its time from that.

// Positions in the list dateFunctionsIndex. The UTC twins of dateFields follow.
const (
	engineUTC = iota
	engineParse
	engineGetTime
	engineGetFullYear
	engineSetFullYear
)

// dateFields are the methods of local time that have a twin for UTC, with their lengths.
var dateFields = []struct {
	name string
	args int
}{
	{"getFullYear", 0}, {"setFullYear", 3}, {"getMonth", 0}, {"setMonth", 2}, {"getDate", 0},
	{"setDate", 1}, {"getHours", 0}, {"setHours", 4}, {"getMinutes", 0}, {"setMinutes", 3},
	{"getSeconds", 0}, {"setSeconds", 2}, {"getMilliseconds", 0}, {"setMilliseconds", 1},
	{"getDay", 0},
}

// Layouts of the engine's texts. The year is filled in apart, since it may have a sign.
const (
	layoutDate       = "Mon Jan 02 YEAR"
	layoutTime       = "15:04:05 GMT-0700"
	layoutLocaleDate = "01/02/YEAR"
	layoutLocaleTime = "03:04:05 PM"
)

var (
	utcDateFunction = runtime.Register(newUTCDate)
	utcDateStatics  = []hostFunction{
		newHostFunction("now", 0, func(i *runtime.Isolate, _ runtime.Value,
			_ []runtime.Value) runtime.Value {
			return runtime.Int64(readClock(i).UnixMilli())
		}),
		newHostFunction("parse", 1, func(i *runtime.Isolate, _ runtime.Value,
			args []runtime.Value) runtime.Value {
			return parseUTC(i, firstArgument(args))
		}),
	}
	utcDateMethods = append(fieldMethods(),
		newHostFunction("getYear", 0, markLocalTime(getYear)),
		newHostFunction("setYear", 1, markLocalTime(setYear)),
		newHostFunction("getTimezoneOffset", 0, markLocalTime(timezoneOffset)),
		newHostFunction("toString", 0, dateFormatter(layoutDate+" "+layoutTime)),
		newHostFunction("toDateString", 0, dateFormatter(layoutDate)),
		newHostFunction("toTimeString", 0, dateFormatter(layoutTime)),
		newHostFunction("toLocaleString", 0, dateFormatter(layoutLocaleDate+", "+layoutLocaleTime)),
		newHostFunction("toLocaleDateString", 0, dateFormatter(layoutLocaleDate)),
		newHostFunction("toLocaleTimeString", 0, dateFormatter(layoutLocaleTime)),
	)
)

func fieldMethods() (methods []hostFunction) {
	for k, f := range dateFields {
		methods = append(methods,
			newHostFunction(f.name, f.args, markLocalTime(func(i *runtime.Isolate,
				this runtime.Value, args []runtime.Value) runtime.Value {
				return callEngineDate(i, engineGetFullYear+k, this, args...)
			})))
	}
	return methods
}

// installUTCDate replaces the engine's Date.
func installUTCDate(i *runtime.Isolate, global runtime.Value) bool {
	const hidden = runtime.Writable | runtime.Configurable
	original := i.Get(global, nameDate)
	proto := i.Get(original, nameProto)
	defer i.Free(proto)
	list := i.NewArray()
	ok := i.Retain(engineDateIndex, original) && i.Retain(dateFunctionsIndex, list) &&
		i.Append(list, engineUTC, i.Get(original, nameUTC)) &&
		i.Append(list, engineParse, i.Get(original, nameParse)) &&
		i.Append(list, engineGetTime, i.GetText(proto, "getTime"))
	for k, f := range dateFields {
		twin := f.name[:3] + "UTC" + f.name[3:]
		ok = ok && i.Append(list, engineGetFullYear+k, i.GetText(proto, twin))
	}
	for _, f := range utcDateMethods {
		ok = ok && i.Define(proto, f.name, i.NewFunction(f.id, f.name, f.args), hidden)
	}
	wrapped := i.NewConstructor(utcDateFunction, nameDate, 7)
	ok = ok && i.Define(wrapped, nameProto, i.Dup(proto), 0)
	for _, f := range utcDateStatics {
		ok = ok && i.Define(wrapped, f.name, i.NewFunction(f.id, f.name, f.args), hidden)
	}
	return ok && i.Define(wrapped, nameUTC, i.Get(original, nameUTC), hidden) &&
		i.Define(proto, nameCtor, i.Dup(wrapped), hidden) &&
		i.Define(global, nameDate, wrapped, hidden)
}

// callEngineDate calls one of the engine's own functions.
func callEngineDate(i *runtime.Isolate, position int, this runtime.Value,
	args ...runtime.Value) runtime.Value {
	f := i.Index(i.Retained(dateFunctionsIndex), position)
	defer i.Free(f)
	return i.Call(f, this, args...)
}

func firstArgument(args []runtime.Value) runtime.Value {
	if len(args) == 0 {
		return runtime.Undefined
	}
	return args[0]
}

func readClock(i *runtime.Isolate) time.Time {
	owningInterpreter(i).impure = true
	return scriptTime(i)
}

// noteLocalTime tells a replay that an earlier release may have got another result. Applications
// are not replayed, so their modules stay pure.
func noteLocalTime(i *runtime.Isolate) {
	it := owningInterpreter(i)
	if !it.call.gov {
		return
	}
	it.impure = true
	if r := it.call.host.Record; r != nil {
		r.Usage.LocalTime = true
	}
}

func markLocalTime(f runtime.HostFunc) runtime.HostFunc {
	return func(i *runtime.Isolate, this runtime.Value, args []runtime.Value) runtime.Value {
		noteLocalTime(i)
		return f(i, this, args)
	}
}

// newUTCDate implements Date(…) and new Date(…).
func newUTCDate(i *runtime.Isolate, target runtime.Value, args []runtime.Value) runtime.Value {
	if target.IsUndefined() {
		return i.String(formatDate(readClock(i), layoutDate+" "+layoutTime))
	}
	v := timeValue(i, args)
	if v.IsException() {
		return v
	}
	defer i.Free(v)
	return i.Construct(i.Retained(engineDateIndex), target, []runtime.Value{v})
}

// timeValue reduces the arguments of the constructor to one that needs no clock and no time zone.
func timeValue(i *runtime.Isolate, args []runtime.Value) runtime.Value {
	switch {
	case len(args) == 0:
		return runtime.Int64(readClock(i).UnixMilli())
	case len(args) > 1:
		noteLocalTime(i)
		return callEngineDate(i, engineUTC, runtime.Undefined, args...)
	case i.IsDate(args[0]):
		return i.Dup(args[0])
	}
	v := i.ToPrimitive(args[0])
	if !v.IsString() {
		return v
	}
	defer i.Free(v)
	return parseUTC(i, v)
}

// parseUTC implements Date.parse.
func parseUTC(i *runtime.Isolate, v runtime.Value) runtime.Value {
	text, ok := i.Text(v)
	if !ok {
		return runtime.Exception
	}
	text, _, _ = strings.Cut(text, "\x00") // the engine reads no further
	zoned := withZone(text)
	if zoned != text {
		noteLocalTime(i)
	}
	s := i.String(zoned)
	if s.IsException() {
		return s
	}
	defer i.Free(s)
	return callEngineDate(i, engineParse, runtime.Undefined, s)
}

// Forms of ISO 8601 as the engine reads them. A date alone is in UTC.
const (
	isoYear   = `^(\d{4}|[+-]\d{6})`
	isoField  = `-(0[1-9]|[1-9]\d)`
	isoOffset = `([01]\d|2[0-3]):?[0-5]\d`
	// maxDateText leaves space for a zone in the 127 characters that the engine reads.
	maxDateText = 125
)

var (
	isoDate = regexp.MustCompile(isoYear + `((` + isoField + `){0,2}(Z|\+` + isoOffset + `)?|(` +
		isoField + `){2}-` + isoOffset + `)$`)
	isoDateTime = regexp.MustCompile(isoYear + `(` + isoField + `){0,2}T`)
	isoZone     = regexp.MustCompile(`(Z|[+-]\d\d:?\d\d)$`)
)

// withZone returns a text that the engine reads as it would read this one in UTC.
func withZone(text string) string {
	if len(text) > maxDateText {
		text = fmt.Sprintf("%.*s", maxDateText, text) // characters, not bytes
	}
	text = strings.ReplaceAll(text, "\u2212", "-")
	switch {
	case strings.HasPrefix(text, "-000000"): // no year of ISO 8601
	case strings.HasSuffix(text, "Z") && isoDateTime.MatchString(text): // the usual form, cheaply
		return text
	case isoDate.MatchString(text), isoDateTime.MatchString(text) && isoZone.MatchString(text):
		return text
	case isoDateTime.MatchString(text):
		return text + "Z"
	}
	return "Z " + text // in other forms the last zone counts
}

// callEngineDateGetter calls a getter of the engine; !ok means that an exception is pending.
func callEngineDateGetter(i *runtime.Isolate, position int,
	this runtime.Value) (f float64, ok bool) {
	v := callEngineDate(i, position, this)
	if v.IsException() {
		return 0, false
	}
	return i.ToFloat(v)
}

func getYear(i *runtime.Isolate, this runtime.Value, _ []runtime.Value) runtime.Value {
	year, ok := callEngineDateGetter(i, engineGetFullYear, this)
	if !ok {
		return runtime.Exception
	}
	return runtime.Float(year - 1900)
}

func setYear(i *runtime.Isolate, this runtime.Value, args []runtime.Value) runtime.Value {
	year, ok := i.ToFloat(firstArgument(args))
	if !ok {
		return runtime.Exception
	}
	if year = math.Trunc(year); year >= 0 && year < 100 {
		year += 1900
	}
	return callEngineDate(i, engineSetFullYear, this, runtime.Float(year))
}

func timezoneOffset(i *runtime.Isolate, this runtime.Value, _ []runtime.Value) runtime.Value {
	ms, ok := callEngineDateGetter(i, engineGetTime, this)
	switch {
	case !ok:
		return runtime.Exception
	case math.IsNaN(ms):
		return runtime.Float(ms)
	}
	return runtime.Int(0)
}

func dateFormatter(layout string) runtime.HostFunc {
	return markLocalTime(func(i *runtime.Isolate, this runtime.Value,
		_ []runtime.Value) runtime.Value {
		ms, ok := callEngineDateGetter(i, engineGetTime, this)
		switch {
		case !ok:
			return runtime.Exception
		case math.IsNaN(ms):
			return i.String("Invalid Date")
		}
		return i.String(formatDate(time.UnixMilli(int64(ms)), layout))
	})
}

func formatDate(t time.Time, layout string) string {
	t = t.UTC()
	return strings.Replace(t.Format(layout), "YEAR", fmt.Sprintf("%.4d", t.Year()), 1)
}
