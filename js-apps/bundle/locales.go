package bundle

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
)

// localeArguments matches the beginning of a call with a locale or options.
var localeArguments = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\.(?:(toLocale(?:(?:Date|Time)?String|(?:Lower|Upper)Case))\(\s*[^\s)]|` +
		`(localeCompare)\((?:[^(),]|\([^()]*\))*,\s*[^\s)])`)
})

// findLocaleCall returns a method to which a module seems to give a locale or options; "" for none.
func findLocaleCall(source string) string {
	const maxCallBytes = 128
	for _, word := range []string{".toLocale", ".localeCompare"} {
		_, rest, found := strings.Cut(source, word)
		for ; found; _, rest, found = strings.Cut(rest, word) {
			call := word + rest[:min(len(rest), maxCallBytes)]
			if match := localeArguments().FindStringSubmatch(call); match != nil {
				return match[1] + match[2]
			}
		}
	}
	return ""
}

// adviseLocales returns a warning for each module that an endpoint without web globals loads, and
// that passes a locale or options. With them, the call itself warns of what it ignores.
func (l *exportLoader) adviseLocales(h handlerRef, searched map[string]bool) (warnings []string) {
	if h.WebGlobals != nil && *h.WebGlobals {
		return nil
	}
	for _, name := range l.imports[h.storedName()] {
		if searched[name] {
			continue
		}
		searched[name] = true
		if method := findLocaleCall(l.modules[name]); method != "" {
			warnings = append(warnings, fmt.Sprintf(`%s gives %s a locale or options, which the engine ignores. With "web_globals": true, dates honour timeZone and their fields`,
				replaceUnprintable(name[1:]), method))
		}
	}
	return warnings
}
