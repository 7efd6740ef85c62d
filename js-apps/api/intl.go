package api

import (
	"bytes"
	"log/slog"
	"regexp"
	"slices"
	"strings"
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

	missingPartName = regexp.MustCompile(`\W(` + missingIntlParts + `)\W`)
	// missingPartProbe matches as in `typeof Intl !== "undefined" && !!Intl.Locale`, which is false
	// with our Intl as without it. Luxon asks so, and needs ours for time zones.
	missingPartProbe = regexp.MustCompile(
		`Intl\s*([!=<]+\s*["']\w+["']\s*)?&&\s*(!!)?Intl\.(` + missingIntlParts + `)\s*[&|?;,)}]`)
)

// missingIntlParts are the members of ECMA-402's Intl that ours lacks.
const missingIntlParts = "Collator|DisplayNames|DurationFormat|ListFormat|Locale|NumberFormat|" +
	"PluralRules|RelativeTimeFormat|Segmenter|getCanonicalLocales|supportedValuesOf"

// expectsNoIntl reports whether a text assigns Intl, or asks for it and either has no use for ours,
// or would take ours for a whole one.
func expectsNoIntl(source []byte) bool {
	switch {
	case matchesNear(source, "Intl", intlAssignment):
		return true
	case !matchesNear(source, "Intl", intlProbe):
		return false
	case !bytes.Contains(source, []byte("DateTimeFormat")):
		return true
	}
	return namesMissingIntlPart(source) &&
		matchesNear(missingPartProbe.ReplaceAllLiteral(source, nil), "Intl", intlProbe)
}

// namesMissingIntlPart looks for the names alone, since a text may reach Intl by another name.
func namesMissingIntlPart(source []byte) bool {
	for part := range strings.SplitSeq(missingIntlParts, "|") {
		if matchesNear(source, part, missingPartName) {
			return true
		}
	}
	return false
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
