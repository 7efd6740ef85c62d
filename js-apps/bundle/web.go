package bundle

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
)

// webGlobalUse finds code that needs a web global. Libraries often catch the ReferenceError, as zod
// does for URL, so the mistake would not show when the code runs.
var webGlobalUse = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?:^|[^\w$.]|globalThis\.)(?:` +
		`new (URL|URLSearchParams|TextEncoder|TextDecoder|DOMException)\b|` +
		`(atob|btoa|structuredClone|URL\.(?:canParse|parse))\(|` +
		`(crypto\.(?:getRandomValues|randomUUID)|` +
		`console\.(?:assert|count|debug|dir|group|table|time|trace))\b)`)
})

// findWebGlobal returns a web global that a module seems to use; "" for none.
func findWebGlobal(source string) string {
	const around = 32 // the expression would be slow on a whole module
	for _, word := range []string{
		"URL", "new Text", "new DOM", "atob", "btoa", "Clone(", "crypto.", "console.",
	} {
		for at := 0; ; at += len(word) {
			next := strings.Index(source[at:], word)
			if next < 0 {
				break
			}
			at += next
			near := source[max(at-around, 0):min(at+around, len(source))]
			if match := webGlobalUse().FindStringSubmatch(near); match != nil {
				return strings.Join(match[1:], "")
			}
		}
	}
	return ""
}

// adviseWebGlobals returns a warning if an endpoint loads a module that uses a web global, and
// does not say whether it wants them. Each module is searched once.
func (l *exportLoader) adviseWebGlobals(h handlerRef) string {
	if h.WebGlobals != nil {
		return ""
	}
	for _, name := range l.imports[h.storedName()] {
		if l.searched[name] {
			continue
		}
		l.searched[name] = true
		if global := findWebGlobal(l.modules[name]); global != "" {
			for _, other := range l.imports[h.storedName()] {
				l.searched[other] = true
			}
			return fmt.Sprintf(`%s uses %s, which this endpoint lacks. Add "web_globals": true at the top of app.json, or false if the app brings its own`,
				replaceUnprintable(name[1:]), global)
		}
	}
	return ""
}
