package api

import (
	"bytes"
	"log/slog"
	"regexp"
	"slices"
	"time"

	"concordat/js-apps/runtime"
	"concordat/js-apps/zones"
	"concordat/ledger/base/escape"
)

// lookUpZone returns the spelling of a zone's name and its offset at a time, or null.
func lookUpZone(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	name, ok := i.Text(args[0])
	if !ok {
		return runtime.Exception
	}
	millis, ok := i.ToFloat(args[1])
	if !ok {
		return runtime.Exception
	}
	zone, err := zones.Load(name)
	if err != nil {
		return runtime.Null
	}
	_, offset := time.UnixMilli(int64(millis)).In(zone).Zone()
	return arrayArgument(i, []any{zone.String(), offset})
}

// IgnoredPrefix begins each line of Host.WarnsOfIgnored.
const IgnoredPrefix = "warning: the engine ignores "

// Limits of the warnings of one call about ignored options.
const maxIgnored, maxIgnoredBytes = 8, 200

// warnOfIgnored tells a developer of an argument that has no effect, once in a call.
func warnOfIgnored(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	call := owningInterpreter(i).call
	host := call.host
	if !host.WarnsOfIgnored || host.Log == nil {
		return runtime.Undefined
	}
	what, ok := i.Text(args[0])
	if !ok {
		return runtime.Exception
	}
	line := IgnoredPrefix + escape.Line(escape.Truncate(what, maxIgnoredBytes))
	if len(call.ignored) < maxIgnored && !slices.Contains(call.ignored, line) {
		call.ignored = append(call.ignored, line)
		host.Log(slog.LevelWarn, "app", line)
	}
	return runtime.Undefined
}

// The web globals of 0.4.0 had no Intl, and ours has only DateTimeFormat. A module that asks for
// Intl before it uses another part, or that brings its own, must go on finding none.

var (
	nameIntl = runtime.NewName("Intl")

	intlAssignment = regexp.MustCompile(`(\.Intl|["']Intl["']\])\s*(\?\?|\|\|)?=[^=]`)
	intlProbe      = regexp.MustCompile(`(typeof[\s(]+|\.)Intl\s*[^\s\w$.]|["']Intl["']\s*in\b`)
)

// expectsNoIntl reports whether a text assigns Intl, or asks for it and has no use for ours.
func expectsNoIntl(source []byte) bool {
	return matchesNear(source, "Intl", intlAssignment) ||
		!bytes.Contains(source, []byte("DateTimeFormat")) && matchesNear(source, "Intl", intlProbe)
}

// removeIntl removes the global if it is still ours.
func removeIntl(i *runtime.Isolate) {
	global := i.Global()
	defer i.Free(global)
	v := i.Get(global, nameIntl)
	defer i.Free(v)
	if v.IsObject() {
		mark := i.GetText(v, "concordat:own")
		defer i.Free(mark)
		if v = mark; mark.IsBool() {
			i.Delete(global, nameIntl)
		}
	}
	if v.IsException() {
		i.DropException()
	}
}
