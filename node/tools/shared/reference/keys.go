// Package reference describes the keys of a node's configuration, for `concordat help config` and
// docs/REFERENCE.md. Names and most defaults come from package config. The descriptions are here,
// so that the node-only program does not carry them.
//
// The test of this package generates docs/REFERENCE.md and docs/LIMITS.md:
//
//	go test ./node/tools/shared/reference -update
package reference

import (
	"cmp"
	_ "embed"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"concordat/node/host/config"
	"concordat/node/host/docref"
)

// descriptions has a line "key | class | default | meaning" for each key with an effect. The
// default is given only where package config has no value for it.
//
//go:embed keys.txt
var descriptions string

// Syntax says how values are written, in Markdown.
const Syntax = "The file is JSON, or the same in YAML. A size is a number with `B`, `KB`, `MB`, `GB`, `TB` or `PB`\n" +
	"(factor 1024; a bare number is bytes). A duration is a number with `us`, `ms`, `s`, `min` or `h` (a\n" +
	"bare number is microseconds). `null` is the same as leaving a key out. An unknown key is an error.\n" +
	"The log of a start and `--check` name each key that has no effect on that node, such as one for\n" +
	"another `command.type` or platform.\n" +
	"`NAME` is your name for an interface, and `WHERE` is `to_primary` or `to_backup`.\n\n" +
	"Environment variables override the file, and `--set KEY=VALUE` overrides both. In a variable the key\n" +
	"is in upper case, with two underscores between levels: `CONCORDAT_LEDGER__CHUNK_SIZE=1MB`. A value\n" +
	"that is JSON is read as JSON, anything else as text. Lists are given whole. Names of interfaces keep\n" +
	"their case only with `--set`. Variables that Kubernetes sets for a service called `concordat`, such\n" +
	"as `CONCORDAT_PORT`, are ignored.\n\n" +
	"A key affects only its node, or the service. The latter kind binds all while its node is the primary,\n" +
	"so give it the same value everywhere. A node whose value does more harm than that of a majority does\n" +
	"not lead, and `concordat status` names the key. A key that affects the service once is written to the\n" +
	"ledger at a founding or a recovery, and all nodes then use that value.\n"

// Key is a key of the configuration that has no keys inside. Its texts are Markdown.
type Key struct {
	Path    string
	Default string // "" if there is none
	Meaning string
	// Affects is "node", "service" or "service, once": see Syntax.
	Affects string
	// Ignored is the reason why a key of CCF has no effect here, "" if it has one.
	Ignored string
}

// Keys returns all keys, in the order of package config.
func Keys() []Key {
	keys := collectKeys(reflect.ValueOf(config.Default()), Key{})
	for line := range strings.Lines(descriptions) {
		path, rest, _ := strings.Cut(line, " |")
		class, rest, _ := strings.Cut(rest, " |")
		fallback, meaning, _ := strings.Cut(rest, "| ")
		if i := slices.IndexFunc(keys, func(k Key) bool { return k.Path == path }); i >= 0 {
			keys[i].Default = cmp.Or(strings.TrimSpace(fallback), keys[i].Default)
			keys[i].Affects, keys[i].Meaning = strings.TrimSpace(class), strings.TrimSpace(meaning)
		}
	}
	return keys
}

// collectKeys returns the keys at and below a value that holds defaults.
func collectKeys(v reflect.Value, at Key) (keys []Key) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer && !v.IsNil():
		return collectKeys(v.Elem(), at)
	case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map:
		if !isSection(v.Type().Elem()) {
			return []Key{at}
		}
		at.Path += elementName(v.Type())
		return collectKeys(defaultElement(v.Type().Elem()), at)
	case !isSection(v.Type()):
		at.Default = cmp.Or(formatDefault(v), at.Default)
		return []Key{at}
	}
	for field, value := range v.Fields() {
		tag := strings.Split(field.Tag.Get("key"), ",")
		if strings.HasPrefix(tag[0], "-") {
			continue
		}
		inner := Key{
			Path:    strings.TrimPrefix(at.Path+"."+tag[0], "."),
			Ignored: cmp.Or(field.Tag.Get("why"), at.Ignored),
		}
		if slices.Contains(tag[1:], "required") {
			inner.Default = "required"
		}
		keys = append(keys, collectKeys(value, inner)...)
	}
	return keys
}

func isSection(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t != reflect.TypeFor[config.Size]() &&
		t != reflect.TypeFor[config.Duration]()
}

// elementName returns what stands in a path for the elements of a list or a map.
func elementName(t reflect.Type) string {
	switch {
	case t.Kind() == reflect.Pointer:
		return ""
	case t.Kind() == reflect.Slice:
		return "[]"
	case t.Elem() == reflect.TypeFor[config.Redirect]():
		return ".WHERE"
	}
	return ".NAME"
}

func defaultElement(t reflect.Type) reflect.Value {
	if t != reflect.TypeFor[config.Interface]() {
		return reflect.Zero(t)
	}
	return reflect.ValueOf(config.Interface{
		HTTP:    config.DefaultHTTP(),
		SoftCap: new(uint64(config.DefaultSoftCap)),
		HardCap: new(uint64(config.DefaultHardCap)),
	})
}

// formatDefault writes a value as a file has it, or "" if it is not set.
func formatDefault(v reflect.Value) string {
	if v.IsZero() && v.Kind() != reflect.Bool {
		return ""
	}
	switch value := v.Interface().(type) {
	case config.Size:
		return value.Text
	case config.Duration:
		return formatDuration(value.Duration)
	case string:
		return "`" + value + "`"
	default:
		return fmt.Sprint(value)
	}
}

func formatDuration(d time.Duration) string {
	switch {
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%dmin", d/time.Minute)
	case d%time.Second == 0:
		return fmt.Sprintf("%ds", d/time.Second)
	}
	return fmt.Sprintf("%dms", d.Milliseconds())
}

// WriteKeys prints all keys for a terminal.
func WriteKeys(w io.Writer) {
	link := regexp.MustCompile(`\[([^]]+)\]\(([^)]+)\)`)
	var ignored strings.Builder
	fmt.Fprintf(w, "%s\n", Syntax)
	for _, k := range Keys() {
		if k.Ignored != "" {
			fmt.Fprintf(&ignored, "%s\n    %s\n", k.Path, k.Ignored)
			continue
		}
		heading := k.Path
		if strings.HasPrefix(k.Default, "required") {
			heading += " (" + k.Default + ")"
		} else if k.Default != "" {
			heading += " (default: " + k.Default + ")"
		}
		meaning := link.ReplaceAllString(k.Meaning, "$1 ["+docref.Cite("$2")+"]")
		fmt.Fprintf(w, "%s\n    %s.\n", heading, meaning)
		if k.Affects != "node" {
			fmt.Fprintf(w, "    It affects the %s.\n", k.Affects)
		}
	}
	fmt.Fprintf(w, "\nThese keys of CCF 2 to 7 are accepted, and have no effect:\n\n%s", &ignored)
}
