package whatwg_test

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const july = `const d = new Date("2026-07-01T14:00Z"), zurich = {timeZone: "Europe/Zurich"}`

func TestTimesInAZone(t *testing.T) {
	r := newRig(t)
	for _, c := range [][2]string{
		{`d.toLocaleTimeString("en-GB", zurich)`, "16:00:00"},
		{`d.toLocaleString(undefined, Object.create(zurich))`, "7/1/2026, 4:00:00 PM"},
		{`d.toLocaleTimeString("de-CH", zurich)`, "4:00:00 PM"},
		{`d.toLocaleTimeString("en-GB", {timeZone: "-0330"})`, "10:30:00"},
		{`d.toLocaleString()`, "07/01/2026, 02:00:00 PM"},
		{`d.toLocaleDateString("de-CH")`, "07/01/2026"},
		{`d.toLocaleString("en", {timeZone: "Zurich"})`, "RangeError"},
		{`d.toLocaleString("en", {timeZone: null})`, "RangeError"},
		{`d.toLocaleString.call({}, "en")`, "TypeError"},
		{`new Date(NaN).toLocaleString("en", zurich)`, "Invalid Date"},
		{`new Date("0000-06-01").toLocaleDateString("en", {era: "short"})`, "6/1/1 BC"},
		{`new Intl.DateTimeFormat().format(NaN)`, "RangeError"},
		{`[d].map(Intl.DateTimeFormat("en-gb").format)`, "01/07/2026"},
		{`Intl.DateTimeFormat([], {timeZone: "europe/zurich"}).resolvedOptions().timeZone`, "Europe/Zurich"},
	} {
		r.expect(july, "return "+c[0], c[1])
	}
	fixture.SlicesEqual(t, r.printed, nil, "outside development")
	r.host.WebGlobals = false
	r.expect(july, `return d.toLocaleTimeString("en-GB", zurich)`, "02:00:00 PM")
	r.expect("", `return Intl.DateTimeFormat`, "ReferenceError")
}

func TestADeveloperIsWarnedOfEachIgnoredOption(t *testing.T) {
	for call, want := range map[string]string{
		`d.toLocaleString("de-CH", zurich)`:             "the locale de-CH",
		`d.toLocaleString("en", {timezone: "UTC"})`:     "the option timezone",
		`Intl.DateTimeFormat("en", {calendar: "roc"})`:  "the option calendar: roc",
		`1e6.toLocaleString("en-US")`:                   "Number's toLocaleString",
		`1n.toLocaleString(undefined, {})`:              "BigInt's toLocaleString",
		`[d].toLocaleString("en", zurich)`:              "Array's toLocaleString",
		`"a".localeCompare("b", "en", {numeric: true})`: "String's localeCompare",
		`"i".toLocaleUpperCase("tr")`:                   "String's toLocaleUpperCase",

		`d.toLocaleString("en-GB", zurich) + "a".localeCompare("b") + 1n.toLocaleString()`: "",
	} {
		r := newRig(t)
		r.host.WarnsOfIgnored = true
		r.expect(july, call+";"+call, "undefined")
		fixture.Contains(t, strings.Join(r.printed, ""), want)
		fixture.Equal(t, len(r.printed), min(len(want), 1), call)
	}
}

func TestAnAppThatDidWithoutIntlGoesOn(t *testing.T) {
	r := newRig(t)
	for _, c := range [][2]string{
		{`typeof Intl < "u" ? new Intl.NumberFormat().format(1) : "own"`, "own"},
		{`globalThis.Intl ? new Intl.Collator() : "own"`, "own"},
		{`(globalThis.Intl ??= {DateTimeFormat: "own"}).DateTimeFormat`, "own"},
		{`typeof Intl === "object" && typeof Intl.DateTimeFormat`, "function"},

		// These name DateTimeFormat, and take any Intl for a whole one.
		{`typeof Intl < "u" ? [new Intl.DateTimeFormat(), new Intl.NumberFormat()] : "own"`, "own"},
		{`typeof Intl < "u" && Intl.DateTimeFormat ? new Intl.PluralRules() : "own"`, "own"},
		{`typeof Intl < "u" && Intl.NumberFormat ().format(1) || "own" /* DateTimeFormat */`, "own"},
		{`"Intl" in globalThis ? (({DateTimeFormat, Locale}) => new Locale("de"))(Intl) : "own"`, "own"},
		{`globalThis.Intl ? ["DateTimeFormat", "Collator"].map((n) => new Intl[n]()) : "own"`, "own"},
		{`typeof Intl < "u" && !!Intl.Locale || (typeof Intl < "u" ? Intl.Collator() : "no DateTimeFormat")`, "no DateTimeFormat"},

		// These ask for the missing part itself, or name none, and so keep their time zones.
		{`typeof Intl !== "undefined" && !!Intl.RelativeTimeFormat || typeof Intl.DateTimeFormat`, "function"},
		{`"undefined"!=typeof Intl&&Intl.Locale?new Intl.Locale("de"):typeof Intl.DateTimeFormat`, "function"},
		{`typeof Intl < "u" && new Date(0).toLocaleString() && typeof Intl.DateTimeFormat`, "function"},
	} {
		for range 2 {
			r.expect("", "return "+c[0], c[1])
		}
	}
}
