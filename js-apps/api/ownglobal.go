package api

import (
	"bytes"
	"regexp"

	"concordat/js-apps/runtime"
)

// Earlier releases had no global concordat for most endpoints, so a deployed application may have
// its own, or take it for a sign that there is an index. One that writes `globalThis.concordat ??=
// …` or `typeof concordat` would find ours. So ours is removed before such a module runs.

// yieldingLoader is the moduleLoader of an interpreter, which gives up the global for such modules.
type yieldingLoader struct{ it *interpreter }

// Get implements runtime.Bytecode. Each load of a module begins with it.
func (y yieldingLoader) Get(name string) ([]byte, bool) {
	y.it.loader.loaded = append(y.it.loader.loaded, name)
	code, ok := y.it.findCode(name)
	// Bytecode has its names as text. That spares most modules the read of their source.
	if !ok || bytes.Contains(code, []byte("concordat")) {
		if source, _ := y.it.loader.readSource(name); assignsConcordat(source) ||
			probesConcordat(source) {
			removeConcordatGlobal(y.it.iso)
		}
	}
	if y.it.call != nil && y.it.call.host.WebGlobals &&
		(!ok || bytes.Contains(code, []byte("Intl"))) {
		if source, _ := y.it.loader.readSource(name); expectsNoIntl(source) {
			removeIntl(y.it.iso)
		}
	}
	return code, ok
}

// Put implements runtime.Bytecode.
func (y yieldingLoader) Put(name string, code []byte) { y.it.shareCode(name, code) }

// assignsConcordat reports whether a text has an assignment to globalThis.concordat.
func assignsConcordat(source []byte) bool {
	for _, target := range []string{".concordat", `["concordat"]`, "['concordat']"} {
		target := []byte("globalThis" + target)
		_, rest, found := bytes.Cut(source, target)
		for ; found; _, rest, found = bytes.Cut(rest, target) {
			operator := bytes.TrimLeft(rest, " \t\r\n?|")
			if bytes.HasPrefix(operator, []byte("=")) && !bytes.HasPrefix(operator, []byte("==")) {
				return true
			}
		}
	}
	return false
}

var globalProbe = regexp.MustCompile(
	`(typeof[\s(]+|globalThis\.)concordat\s*([^\s\w$.?]|\?[^.])|["']concordat["']\s*in\b`)

// probesConcordat reports whether a text asks if the global exists, and names no common part.
func probesConcordat(source []byte) bool {
	for _, use := range []string{
		"concordat.kv", "concordat?.kv", ".kv.range(", "concordat.node", "concordat?.node",
		"concordat.events", "concordat?.events", "concordat.jobs.", "concordat?.jobs.",
		"concordat.now(", "concordat?.now(", "concordat.schedule(", "concordat?.schedule(",
		"concordat.erasure", "concordat?.erasure",
	} {
		if bytes.Contains(source, []byte(use)) {
			return false
		}
	}
	return matchesNear(source, "concordat", globalProbe)
}

// matchesNear tries an expression around each use of a name. It would be slow on a whole module.
func matchesNear(source []byte, name string, expression *regexp.Regexp) bool {
	const around = 24
	for at := 0; ; at += len(name) {
		next := bytes.Index(source[at:], []byte(name))
		if next < 0 {
			return false
		}
		at += next
		if expression.Match(source[max(at-around, 0):min(at+len(name)+around, len(source))]) {
			return true
		}
	}
}

// removeConcordatGlobal removes the global if it is still ours, and has no optional part.
func removeConcordatGlobal(i *runtime.Isolate) {
	global := i.Global()
	defer i.Free(global)
	present := i.Get(global, nameConcordat)
	defer i.Free(present)
	if present.IsException() {
		i.DropException()
	} else if present.IsObject() && present == i.Retained(yieldingGlobalIndex) {
		i.Delete(global, nameConcordat)
	}
}
